"""Tests the list of orders that may have been paid twice."""

import json
import uuid
from collections import Counter
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from gateway import CONFIG, WithGateway
from script import Result, paid_twice
from written import Written

REFUNDS = """  - name: refunds
    match: { path_prefix: /refunds }
    upstream: api
    idempotency: { scope: none, store_key: always, references: { order: /order } }
"""


def keys_by_order(result: Result) -> Counter[str]:
    return Counter(row["order"] for row in result.files["twice"])


class Api(ThreadingHTTPServer):
    """Responds with the status that the request names. Unless that is a 4xx, it charges first."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.charges: Counter[str] = Counter()


class Handler(BaseHTTPRequestHandler):
    server: Api

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/charges" and not 400 <= body["status"] < 500:
            self.server.charges[str(body["order"])] += 1
        self.send_response(body["status"])
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


class RealKeys(WithGateway):
    def setUp(self) -> None:
        super().setUp()
        self.api = self.enterContext(Api())
        self.serve(self.api, CONFIG.replace("routes:\n", "routes:\n" + REFUNDS), 60)

    def pay(self, order: object, *statuses: int, path: str = "/charges", key: str = "") -> None:
        """Sends a request for each status, by default each with a new key."""
        for status in statuses:
            connection = HTTPConnection("127.0.0.1", self.port)
            headers = {
                "Idempotency-Key": key or str(uuid.uuid4()),
                "Content-Type": "application/json",
            }
            connection.request(
                "POST", path, json.dumps({"order": order, "status": status}), headers
            )
            self.assertEqual(connection.getresponse().status, status)
            connection.close()

    def search(self, *list_options: str) -> Result:
        (self.folder / "keys.json").write_text(self.keys("list", "--json", *list_options).stdout)
        return paid_twice(self.folder)

    def assert_refused(self, result: Result, reason: str) -> None:
        self.assertIn(reason, result.output)
        self.assertEqual((result.code, result.files), (1, {}))

    def test_it_lists_the_orders_that_the_api_has_charged_twice(self) -> None:
        for first in (201, 303, 500, 504, 400, 402):
            self.pay(f"after-{first}", first, 201)
        self.pay("thrice", 504, 504, 200)
        self.pay("replayed", 201, 201, key="the-same-key")
        self.pay("refunded", 201)
        self.pay("refunded", 201, path="/refunds")
        self.pay(17, 201)
        self.pay("17", 201)
        self.pay("017", 201)

        result = self.search()
        charges = {f"'{order}": count for order, count in self.api.charges.items() if count > 1}
        self.assertEqual((result.code, keys_by_order(result)), (0, charges))
        self.assertIn("Of 12 orders, 6 may have been paid twice.", result.output)
        rows = [row for row in result.files["twice"] if row["order"] == "'after-504"]
        self.assertEqual(sorted(row["result"] for row in rows), ["201", "unknown"])

        release = self.keys("release", "--ids=twice.csv", "--reason=a mistake", "--yes")
        self.assertIn("fencing_token", release.stderr)
        self.assertEqual(self.search().files, result.files)

    def test_white_space_around_an_order_counts_as_little_as_in_the_search(self) -> None:
        self.pay("17", 201)
        self.pay("17 ", 201)
        self.assertIn("PAID 2 TIMES", self.keys("find", "17").stderr)
        self.assertEqual(keys_by_order(self.search()), {"'17": 2})

    def test_the_request_tells_a_capture_from_its_charge(self) -> None:
        self.pay("17", 201)
        self.pay("17", 200, path="/charges/ch_1/capture?token=secret")
        rows = self.search().files["twice"]
        columns = ["route", "order", "time", "result", "key_id", "request", "caller", "finding"]
        self.assertEqual(list(rows[0]), columns)
        requests = {row["result"]: row["request"] for row in rows}
        self.assertEqual(requests, {"201": "'POST /charges", "200": "'POST /charges/ch_1/capture"})

    def test_a_resolved_key_counts_as_its_response_says(self) -> None:
        for order, status in (("paid", 201), ("declined", 402)):
            self.pay(order, 504, 201)
            [key] = json.loads(self.keys("list", "--json", "--state=unknown").stdout)["keys"]
            done = self.keys("resolve", key["id"], f"--status={status}", "--reason=seen", "--yes")
            self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(keys_by_order(self.search()), {"'paid": 2})

    def test_each_order_stays_text_in_a_spreadsheet(self) -> None:
        plain = ("a,b", 'say "hi"', "=1+1", "'=1+1", "17", "'17", "@A1", "-1", "Größe 注文")
        shown = {order: f"'{order}" for order in plain} | {"a;=1+1": "'a;'=1+1"}
        for order in shown:
            self.pay(order, 201, 201)
        self.assertEqual(keys_by_order(self.search()), dict.fromkeys(shown.values(), 2))

    def test_a_list_that_is_cut_off_or_has_failed_leaves_no_result(self) -> None:
        self.pay("twice", 201, 201)
        self.assertEqual(keys_by_order(self.search()), {"'twice": 2})
        self.assert_refused(self.search("--limit=1"), "raise --limit")
        self.assertEqual(self.search().code, 0)
        self.gateway.kill()
        self.gateway.wait()
        self.assert_refused(self.search(), "list the keys again")

    def test_keys_without_an_order_never_look_like_an_empty_result(self) -> None:
        self.assert_refused(self.search(), "nothing to compare")
        self.pay(None, 201, 504, 402)
        self.assert_refused(self.search(), "`store_key: always`")
        self.pay("once", 201)
        result = self.search()
        self.assertEqual((result.code, result.files), (4, {"twice": []}))
        self.assertIn("On the route 'charges', 2 keys may have paid", result.output)


class WrittenKeys(Written):
    def search(self, *options: str, unreadable: tuple[str, ...] = ()) -> Result:
        page = {"keys": self.keys, "next": None, "unreadable": unreadable}
        (self.folder / "keys.json").write_text(json.dumps(page))
        return paid_twice(self.folder, *options)

    def test_a_key_that_is_listed_twice_is_one_payment(self) -> None:
        self.keys.append(self.keys[-1] | {"state": "completed", "response": {"status": 201}})
        result = self.search()
        self.assertEqual((result.code, result.files), (0, {"twice": []}))

    def test_a_running_request_and_an_earlier_attempt_may_have_paid(self) -> None:
        self.key("0100", state="in_progress")
        self.key("0200", status=409, earlier_attempt_may_have_run=True)
        self.assertEqual(keys_by_order(self.search()), {"'0100": 2, "'0200": 2})

    def test_only_callers_that_cannot_be_told_apart_have_paid_twice(self) -> None:
        old, other, new = "#0a0a-00000000000a", "#0a0a-00000000000b", "#1b1b-00000000000c"
        for callers, twice in (
            ([old, old], 2),
            ([old, other], 0),
            ([old, old, other], 2),
            ([old, new], 2),
            ([old, other, ""], 3),
            ([old, "north"], 2),
            (["north", "south"], 0),
            (["north", f"north {old}"], 2),
            ([f"north {old}", f"north {other}"], 0),
            ([f"north {old}", f"south {new}"], 0),
            ([f'"{old}"', f'"{new}"'], 0),
        ):
            with self.subTest(callers):
                self.keys.clear()
                for caller in callers:
                    self.key("", status=201, references={"order": "17", "caller": caller})
                result = self.search()
                findings = [row["finding"] for row in result.files["twice"]]
                rest = ["several callers"] * (len(callers) - twice)
                self.assertEqual(findings, ["may be paid twice"] * twice + rest)
                has_several = twice < len(callers) or other in callers
                self.assertEqual("several callers have this order" in result.output, has_several)

    def test_a_caller_stays_text(self) -> None:
        self.keys.clear()
        for _ in range(2):
            self.key("", status=201, references={"order": "17", "caller": '=1;@A1,"\n\u202e'})
        self.assertEqual(self.search().files["twice"][0]["caller"], "'=1;'@A1,\"  ")

    def test_a_request_stays_text_and_is_empty_if_it_is_not_stored(self) -> None:
        self.keys.clear()
        self.key("7", 1, request={"method": "=1", "path": '/a;=1,"\n'})
        self.key("7", 2, request={"method": None, "path": None})
        requests = [row["request"] for row in self.search().files["twice"]]
        self.assertEqual(requests, ["'=1 /a;'=1,\" ", ""])

    def test_one_order_and_one_key_are_named_in_the_singular(self) -> None:
        del self.keys[1:]
        self.key("")
        output = self.search().output
        self.assertIn("Of 1 order, 0 may", output)
        self.assertIn("1 key may have paid without the reference 'order'.", output)

    def test_the_order_can_have_another_name(self) -> None:
        self.keys.clear()
        for _ in range(2):
            self.key("", status=201, references={"invoice": "7\n=1"})
        self.assert_refused(self.search(), "--reference")
        self.assertEqual(keys_by_order(self.search("--reference=invoice")), {"'7 =1": 2})

    def test_bad_input_gives_no_list(self) -> None:
        self.assert_refused(self.search(unreadable=("ab",)), "could not read")
        self.assert_refused(self.search("--out=keys.json"), "would replace")
        text = (self.folder / "keys.json").read_text()
        for damaged in (text[:-1], "id,fencing_token,state\n", text.replace("references", "other")):
            (self.folder / "keys.json").write_text(damaged)
            self.assert_refused(paid_twice(self.folder), "keys list --json")
