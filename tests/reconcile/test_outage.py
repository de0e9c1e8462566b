"""Tests examples/reconcile with the keys of an outage, and with exports that nobody has tidied."""

from script import reconcile
from written import DAY, Written


class Outage(Written):
    def test_an_outage_without_rows_needs_the_count_of_the_source(self) -> None:
        self.rows.pop()
        self.assert_withheld(self.run_script(), "with --rows")
        for wrong in ("9", "11"):
            self.assert_withheld(self.run_script(rows=wrong), f"the source has {wrong} rows")
        result = self.run_script(rows="10")
        self.assertEqual((result.code, len(result.files["absent"])), (0, 2))
        self.assertIn("A missing row proves nothing", result.output)

    def test_the_count_excuses_no_repeated_row_and_no_missing_control(self) -> None:
        self.rows.append(self.rows[0])
        self.assert_withheld(self.run_script(rows="12"), "11 different ones")
        self.key("gap", 10, status=201)
        self.assert_withheld(self.run_script(rows="11"), "controls are missing")

    def test_declines_refunds_and_totals_withhold_nothing(self) -> None:
        self.row("freed", 1, "received")
        self.row("freed", 2, "declined")
        self.row("", 3, "declined")
        self.row("older", 4, "refunded")
        self.row("oldest", 5, note="Refund")
        text = self.export().replace("Note", "Type")
        for totals in ("Total,,,,99.50\n", ",,,,99.50", "16,Total:\n", "(16 rows)\n"):
            self.assert_decided(self.run_script(text + totals, rows="16"))

    def test_a_row_that_can_be_the_payment_of_any_key_withholds_both_files(self) -> None:
        self.key("error", status=500)
        self.row("", 0, "declined")
        for order, status in (("", "pending"), ("", "refunded"), ("NULL", "paid")):
            self.row(order, 1, status)
            self.assert_withheld(self.run_script(rows="13"), "line 14 of export.csv")
            self.rows.pop()

    def test_keys_outside_the_time_of_the_export_hold_up_no_others(self) -> None:
        # The second key's call can have begun before the export's first row.
        outside = [self.key("old", -3 * DAY), self.key("slow", -280, 500), self.key("new", 990)]
        for n in range(20):
            self.key(f"then{n}", -3 * DAY + n, status=201)
        self.row("0100", 1, "received")
        for _, order, second, _, _ in self.rows[:10]:
            self.row(order, second, "received")
        self.rows.sort(key=lambda row: row[2])
        result = self.run_script(rows="22")
        self.assert_decided(result)
        self.assertEqual([row["id"] for row in result.files["check"]], outside)
        for row in result.files["check"]:
            self.assertIn("outside the export's time", row["why"])

    def test_an_export_that_ends_before_the_last_control_releases_nothing(self) -> None:
        self.key("later", 500, status=201)
        self.assert_withheld(self.run_script(rows="11"), "to 2026-05-05 13:11:30 UTC")

    def test_a_stored_5xx_is_released_only_if_its_order_has_no_payment(self) -> None:
        del self.keys[10:]
        absent = self.key("0200", status=500)
        self.key("invalid", status=400)
        self.key("again", 400 - DAY, status=201)
        reasons = {
            self.key("0100", 20, status=500): "never release",
            self.key("again", 21, status=500): "another key",
            self.key("resent", 22, status=500, earlier_attempt_may_have_run=True): "may have run",
        }
        files = self.run_script().files
        self.assertEqual(files["absent-5xx"], [{"id": absent, "fencing_token": "t7"}])
        self.assertEqual((files["ran"], files["absent"]), ([], []))
        for row, reason in zip(files["check"], reasons.values(), strict=True):
            self.assertIn(reason, row["why"])
            self.assertEqual(row["stored"], "500")
        self.assertEqual(set(reconcile(self.folder).files), {"ran", "check"})

    def test_a_doubt_about_stored_5xx_holds_up_no_unknown_key(self) -> None:
        for n in range(30):
            self.key(f"error{n}", 100 + n, status=500)
        result = self.run_script()
        self.assert_decided(result)
        self.assertNotIn("absent-5xx", result.files)
        self.assertEqual(len(self.run_script(rows="11").files["absent-5xx"]), 30)

    def test_a_refund_in_a_column_of_its_own_is_no_success(self) -> None:
        cells = ("", "0,00 €", "FALSE", "not_refunded", "19.99", "-0.01", "true", "partial")
        keys = [self.key(f"o{n}") for n in range(len(cells))]
        for n, cell in enumerate(cells):
            self.row(f"o{n}", note=cell)
        text = self.export().replace("EUR", "0")
        self.assert_decided(self.run_script(text.replace("Note", "refunded_amount")), *keys[:4])
        self.assert_decided(self.run_script(text.replace("Note", "Refundable")), *keys)

    def test_only_a_json_number_is_stored_outside_a_string(self) -> None:
        for n, cell in enumerate(("19.90", "19,90", "007", "NaN", "١", '1,"paid":false')):
            self.key(f"o{n}")
            self.row(f"o{n}", note=cell)
        files = self.run_script(answer=r'201 {"id":"\"${Payment}","amount":${Note}}').files
        self.assertEqual([row["body"] for row in files["ran"]], [r'{"id":"\"po0","amount":19.90}'])
        self.assertEqual(sum("JSON number" in row["why"] for row in files["check"]), 6)

    def test_a_reference_in_another_form_is_shown_beside_that_of_its_key(self) -> None:
        for prefix, whose in (("#", "its"), ("Order ", "its"), ("x", "a")):
            result = self.run_script(self.export().replace(",c", f",{prefix}c"))
            self.assert_refused(result, f"'{prefix}c700', and {whose} key has 'c700'")
            self.assertIn("Don't filter", result.output)

    def test_a_payment_without_a_key_does_not_pass_for_a_refund(self) -> None:
        for status, column, cell in (
            ("paid", "refunded_amount", "1.00"),
            ("pending", "refund_type", "refund"),
            ("partially_refunded", "Note", ""),
            ("refund_failed", "Note", ""),
            ("paid", "Type", "no refund"),
        ):
            self.row("shop-0200", 1, status, note=cell)
            text = self.export().replace("EUR", "").replace("Note", column)
            self.assert_withheld(self.run_script(text, rows="12"), "line 13 of")
            self.rows.pop()

    def test_what_most_controls_have_is_no_refund(self) -> None:
        self.key("back")
        self.row("back", note="Ja")
        for cell in ("available", "Nein", "NA", "1{}.99"):
            text = self.export().replace("Note", "Erstattet").replace("EUR", cell)
            result = self.run_script(text.format(*range(11)))
            self.assert_decided(result)
            self.assertIn("'erstattet'", result.output)

    def test_the_export_must_pass_the_end_of_the_whole_incident(self) -> None:
        for second in (500, 1000, 1500):
            self.key(f"o{second}", second)
        self.assert_withheld(self.run_script(rows="11"), "5 after 2026-05-05 13:25:30")
        for second in range(1600, 1605):
            self.key(f"late{second}", second, status=201)
            self.row(f"late{second}", second)
        self.assertEqual(len(self.run_script(rows="16").files["absent"]), 4)

    def test_an_occasional_500_does_not_make_an_outage_endless(self) -> None:
        for second in range(500, 5000, 500):
            self.key(f"o{second}", second, status=500)
        self.assertEqual(len(self.run_script(rows="11").files["absent"]), 1)

    def test_a_stray_at_the_last_key_can_be_the_payment_of_an_early_key(self) -> None:
        for second in (500, 1000):
            self.key(f"o{second}", second)
        for second in range(1100, 1105):
            self.key(f"late{second}", second, status=201)
            self.row(f"late{second}", second)
        self.row("", 1000)
        self.assert_withheld(self.run_script(rows="17"), "line 18 of")

    def test_twenty_strays_and_the_doubts_of_both_files_are_shown(self) -> None:
        for n in range(30):
            self.key(f"error{n}", 100 + n, status=500)
            self.row(f"stray{n}")
        result = self.run_script()
        self.assert_withheld(result, "line 32 of export.csv, and 10 more")
        self.assertIn("consecutive keys", result.output.partition("no absent-5xx.csv")[2])

    def test_a_covered_5xx_does_not_hide_that_no_unknown_key_is_covered(self) -> None:
        del self.keys[10:], self.rows[10:]
        self.key("old", -3 * DAY)
        self.key("error", status=500)
        result = self.run_script(rows="10")
        self.assertEqual((result.code, set(result.files)), (3, {"ran", "check", "absent-5xx"}))
        self.assertIn("by hand", result.output)

    def test_completed_keys_without_references_are_explained(self) -> None:
        self.key("", status=500)
        for key in self.keys[:10]:
            key["references"] = {}
        self.assert_refused(self.run_script(), "`store_key: true`")
        del self.keys[10:12]
        self.assert_refused(self.run_script(), "`store_key: true`")
