"""Tests the list of the payments that charged although their client saw an error."""

from script import charged
from written import WithList, at


class Charged(WithList):
    def test_a_charge_that_only_the_provider_has_is_listed(self) -> None:
        self.key("0300", 2, status=500)
        self.key("never", 3, status=500)
        self.compare("shop")
        self.row("0200")
        self.row("0300", 2, "pending")
        self.compare("provider")
        self.assertEqual(
            self.listed("shop", "provider"), {"0100": "yes", "0200": "yes", "0300": "maybe"}
        )
        row = charged(self.folder, "shop", "provider").files["charged"][1]
        self.assertEqual(
            (row["key_id"], row["error"], row["shop"], row["provider"]),
            (self.absent, "timed-out", "no payment", "'p0200 (paid)"),
        )

    def test_a_retry_with_a_new_key_explains_only_its_own_payment(self) -> None:
        for order in ("once", "twice", "one-id", "soft-decline"):
            self.key(order, 10, status=500)
            self.key(order, 15, status=200)
            self.row(order, 15, "declined" if order == "soft-decline" else "paid")
        self.row("twice", 10, payment="first")
        self.row("one-id", 10)
        self.row("soft-decline", 10, payment="charged")
        self.compare()
        self.assertEqual(
            self.listed(), dict.fromkeys(("0100", "twice", "one-id", "soft-decline"), "yes")
        )

    def test_the_fee_or_conversion_of_a_retry_is_no_certain_charge(self) -> None:
        # The seconds of the retry's key, of its payment, and of its further rows.
        retries = {"quick": (11, 10, 11), "slow": (35, 20, 34), "late-fee": (14, 13, 25)}
        for order, (done, paid, further) in (retries | {"twice": (20, 19, 19)}).items():
            self.key(order, 10, status=500)
            self.key(order, done, status=201)
            self.row(order, paid)
            for currency in ("USD", "EUR"):
                self.row(order, further, payment=f"{order}-{currency}")
        self.row("twice", 9, payment="first")
        self.key("stalled", 10)
        self.row("stalled", 30, payment="stall")
        self.key("stalled", 200, status=201)
        self.row("stalled", 200)
        self.compare()
        certain = dict.fromkeys(("0100", "twice", "stalled"), "yes")
        self.assertEqual(self.listed(), certain | dict.fromkeys(retries, "maybe"))

    def test_another_step_of_the_order_explains_no_payment(self) -> None:
        self.key("created", 8, status=201)
        self.key("cancelled", 12, status=200, request={"method": "POST", "path": "/cancel"})
        for order in ("created", "cancelled"):
            self.key(order, 10, status=500)
            self.row(order, 8)
        self.compare()
        self.assertEqual(self.listed(), dict.fromkeys(("0100", "created", "cancelled"), "yes"))

    def test_only_a_key_that_the_export_clears_stays_off_the_list(self) -> None:
        self.key("declined")
        self.row("declined", 1, "declined")
        self.key("awaits", awaits_retry_until=at(9000))
        self.key("awaits-paid", awaits_retry_until=at(9000))
        self.row("awaits-paid")
        self.key("")
        self.key("resent", earlier_attempt_may_have_run=True)
        self.key("hangs", state="in_progress", cause=None)
        self.key("outside", 2000)
        self.key("late")
        self.row("late", 200)
        self.compare(until=at(3000))
        self.assertEqual(
            self.listed(),
            {"0100": "yes", "awaits-paid": "yes"}
            | dict.fromkeys(("", "resent", "hangs", "outside", "late"), "maybe"),
        )

    def test_one_odd_row_concerns_the_keys_near_it_and_a_wrong_count_all(self) -> None:
        for second in (*range(4700, 4705), *range(5300, 5305)):
            self.key(f"c{second}", second, status=201)
            self.row(f"c{second}", second)
        self.key("distant", 5000)
        self.compare(rows="99")
        self.assertEqual(self.listed(), {"0100": "yes", "0200": "maybe", "distant": "maybe"})
        self.row("stray", 20)
        self.compare()
        self.assertEqual(self.listed(), {"0100": "yes", "0200": "maybe"})
        self.rows = [row for row in self.rows if row[1] != "stray"]
        self.key("missing", 5010, status=201)
        self.compare()
        self.assertEqual(self.listed(), {"0100": "yes", "distant": "maybe"})

    def test_a_missing_or_different_run_gives_no_list(self) -> None:
        self.compare("shop")
        self.assertEqual(self.listed("shop"), {"0100": "yes"})
        self.key("newer", 5)
        self.compare("provider")
        for other, reason in (("provider", "different keys"), ("nothing", "no whole result")):
            result = charged(self.folder, "shop", other)
            self.assertEqual((result.code, result.files), (1, {}))
            self.assertIn(reason, result.output)

    def test_slow_payments_do_not_extend_the_export_beyond_its_rows(self) -> None:
        for n in range(5):
            self.key(f"early{n}", -700 + n, status=201)
            self.row(f"early{n}", -700 + n)
            self.key(f"slow{n}", 700 + n, status=201)
            self.row(f"slow{n}", 310 + n)
        self.compare(**{"request-timeout": "600"})
        self.assertEqual(self.listed(), {"0100": "yes", "0200": "maybe"})

    def test_a_slow_payment_makes_no_402_after_the_export_look_filtered(self) -> None:
        for n in range(5):
            self.key(f"later{n}", 700 + n, status=201)
            self.row(f"later{n}", 700 + n)
        self.key("slow", 1100, status=201)
        self.row("slow", 690)
        self.key("refused", 900, status=402)
        self.compare(**{"request-timeout": "600"})
        self.assertEqual(self.listed(), {"0100": "yes"})
