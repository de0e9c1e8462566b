//! Writes a list of keys, an export and a `reconcile.yaml` for the tests that need no gateway.

use std::{fs, path::PathBuf};

use oncegate_core::domain::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::printed::{self, Printed};

/// 2026-05-05 13:00 UTC. On this day, no control can show whether the day or the month comes first.
const START: i64 = 1_777_986_000;
pub(crate) const DAY: i64 = 86_400;

/// The second at which the keys are listed.
pub(crate) const LISTED: i64 = 4 * 3600;

/// It begins with ten controls, a key that ran, and a key without a row. Seconds count from `START`.
pub(crate) struct Day {
    folder: TempDir,
    pub(crate) keys: Vec<Value>,
    pub(crate) rows: Vec<Payment>,
    /// `reconcile.yaml`. JSON is YAML, too.
    pub(crate) file: Value,
    pub(crate) ran: String,
    pub(crate) absent: String,
    next_id: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Payment {
    pub(crate) id: String,
    pub(crate) order: String,
    pub(crate) second: i64,
    pub(crate) status: String,
    pub(crate) note: String,
}

/// Like `2026-05-05T13:00:00.000Z`.
pub(crate) fn at(second: i64) -> String {
    Timestamp::from_millis(((START + second) * 1000).try_into().unwrap()).to_rfc3339()
}

/// Fills a form like `d.m.Y H:M:S`. `I` and `P` are for twelve hours, `y` is a short year, and `U` the Unix time.
pub(crate) fn written(form: &str, second: i64) -> String {
    let time = at(second);
    let hour: u8 = time[11..13].parse().unwrap();
    let part = |letter| match letter {
        'Y' => time[..4].to_owned(),
        'y' => time[2..4].to_owned(),
        'm' => time[5..7].to_owned(),
        'd' => time[8..10].to_owned(),
        'H' => time[11..13].to_owned(),
        'M' => time[14..16].to_owned(),
        'S' => time[17..19].to_owned(),
        'I' => ((hour + 11) % 12 + 1).to_string(),
        'P' => if hour < 12 { "AM" } else { "PM" }.to_owned(),
        'U' => (START + second).to_string(),
        other => other.to_string(),
    };
    form.chars().map(part).collect()
}

pub(crate) fn csv(rows: &[Payment], time: impl Fn(i64) -> String) -> String {
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(["Payment", "Order", "Created", "Status", "Note"]).unwrap();
    for Payment { id, order, second, status, note } in rows {
        writer.write_record([id, order, &time(*second), status, note]).unwrap();
    }
    String::from_utf8(writer.into_inner().unwrap()).unwrap()
}

pub(crate) fn layout() -> Value {
    json!({
        "reference": "Order", "id": "Payment", "time": ["Created"], "status": "Status",
        "paid": ["paid", "settled"], "failed": ["declined"],
    })
}

pub(crate) fn route() -> Value {
    json!({
        "reference": "order", "request_timeout": "30s", "exports_cover_everything": true,
        "answer": { "status": 201, "body": r#"{"id":"${Payment}"}"# },
        "exports": { "shop": layout() },
    })
}

/// Replaces members, also in nested objects.
pub(crate) fn change(value: &mut Value, changes: Value) {
    if value.is_object()
        && let Value::Object(members) = changes
    {
        for (name, member) in members {
            change(&mut value[name], member);
        }
    } else {
        *value = changes;
    }
}

// === impl Day ===

impl Day {
    pub(crate) fn new() -> Self {
        let mut day = Self::empty();
        for second in (-300..-295).chain(300..305) {
            day.sell(&format!("c{}", second + 1000), second);
        }
        (day.ran, day.absent) = (day.lost("0100", 0), day.lost("0200", 0));
        day.paid("0100", 1);
        day
    }

    pub(crate) fn empty() -> Self {
        let (folder, file) = (TempDir::new().unwrap(), json!({ "routes": { "charges": route() } }));
        let (ran, absent) = Default::default();
        Self { folder, keys: Vec::new(), rows: Vec::new(), file, ran, absent, next_id: 0 }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn save(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.path(name), contents).unwrap();
    }

    /// Adds an unknown key, and returns its id.
    pub(crate) fn lost(&mut self, order: &str, second: i64) -> String {
        self.key(order, second, 0, json!({}))
    }

    pub(crate) fn stored(&mut self, order: &str, second: i64, status: u16) -> String {
        self.key(order, second, status, json!({}))
    }

    /// With the status 0, the key is unknown.
    pub(crate) fn key(&mut self, order: &str, second: i64, status: u16, more: Value) -> String {
        let (id, is_stored) = (format!("{:064x}", self.next_id), status > 0);
        self.next_id += 1;
        let response = json!({
            "body_bytes": 0, "encrypted": false, "erased": false, "headers": [],
            "releasable": status >= 500, "replayable": true, "status": status,
        });
        let mut key = json!({
            "id": id, "state": if is_stored { "completed" } else { "unknown" }, "route": "charges",
            "attempt": 1, "fencing_token": 7, "earlier_attempt_may_have_run": false, "gateway": "g",
            "request_id": "q", "trace_id": null, "begun_at": (!is_stored).then(|| at(second)),
            "since": at(second), "age_seconds": LISTED - second, "may_still_run_seconds": 0,
            "expires_at": at(second + if is_stored { DAY } else { 7 * DAY }),
            "cause": (!is_stored).then_some("timed-out"), "awaits_retry_until": null, "not_resent": null,
            "probe": null, "release_after": null, "decided_by": null, "erased_by": null, "waiters": 0,
            "references": if order.is_empty() { json!({}) } else { json!({ "order": order }) },
            "response": is_stored.then_some(response),
            "request": {
                "compared_body": "raw", "compared_headers": [], "fingerprint": "", "key": null,
                "method": "POST", "path": "/charges",
            },
        });
        change(&mut key, more);
        self.keys.push(key);
        id
    }

    /// Adds a successful key with its row.
    pub(crate) fn sell(&mut self, order: &str, second: i64) {
        self.stored(order, second, 201);
        self.paid(order, second);
    }

    pub(crate) fn paid(&mut self, order: &str, second: i64) -> &mut Payment {
        self.row(order, second, "paid")
    }

    pub(crate) fn row(&mut self, order: &str, second: i64, status: &str) -> &mut Payment {
        self.rows.push_mut(Payment::new(order, second, status))
    }

    /// Changes the route `charges` in the file.
    pub(crate) fn set(&mut self, changes: Value) {
        change(&mut self.file["routes"]["charges"], changes);
    }

    /// Changes the layout of its export `shop`.
    pub(crate) fn set_column(&mut self, field: &str, value: impl Into<Value>) {
        self.file["routes"]["charges"]["exports"]["shop"][field] = value.into();
    }

    /// Makes this the only route of the file.
    pub(crate) fn judge_only(&mut self, name: &str) {
        self.file = json!({ "routes": { name: route() } });
    }

    pub(crate) fn export(&self) -> String {
        self.export_as("Y-m-d H:M:S", 0)
    }

    /// The zone is in minutes.
    pub(crate) fn export_as(&self, form: &str, zone: i64) -> String {
        csv(&self.rows, |second| written(form, second + 60 * zone))
    }

    /// Saves another export, and returns its options.
    pub(crate) fn options_of(&self, name: &str, rows: &[Payment]) -> [String; 2] {
        self.save(&format!("{name}.csv"), csv(rows, at));
        [format!("--export={name}={name}.csv"), format!("--rows={name}={}", rows.len())]
    }

    pub(crate) fn list(&self) -> String {
        format!(
            r#"{{"keys":{},"next":null,"unreadable":[]}}"#,
            serde_json::to_string(&self.keys).unwrap()
        )
    }

    pub(crate) fn run(&self) -> Printed {
        self.run_with(&[])
    }

    /// First sorts the rows by their times.
    pub(crate) fn compare(&mut self) -> Printed {
        self.rows.sort_by_key(|row| row.second);
        self.run()
    }

    pub(crate) fn run_with(&self, options: &[&str]) -> Printed {
        self.run_on(self.export(), self.rows.len(), options)
    }

    /// The count at the source is still that of `rows`.
    pub(crate) fn read(&self, export: impl AsRef<[u8]>) -> Printed {
        self.run_on(export, self.rows.len(), &[])
    }

    pub(crate) fn run_on(
        &self,
        export: impl AsRef<[u8]>,
        rows: usize,
        options: &[&str],
    ) -> Printed {
        self.save("export.csv", export);
        self.run_only(
            &[&["--export=shop=export.csv", &*format!("--rows=shop={rows}")], options].concat(),
        )
    }

    /// Adds no export.
    pub(crate) fn run_only(&self, options: &[&str]) -> Printed {
        self.save("keys.json", self.list());
        self.save("reconcile.yaml", self.file.to_string());
        self.command(&[&["reconcile", "--keys=keys.json"], options].concat())
    }

    /// Runs it on the files of the last run, as they are now.
    pub(crate) fn repeat(&self) -> Printed {
        let rows = format!("--rows=shop={}", self.rows.len());
        self.command(&["reconcile", "--keys=keys.json", "--export=shop=export.csv", &rows])
    }

    pub(crate) fn command(&self, words: &[&str]) -> Printed {
        printed::keys(self.folder.path(), words)
    }

    /// The first two keys are resolved and released, and nothing else but `also_ran`.
    #[track_caller]
    pub(crate) fn is_decided(&self, printed: &Printed, also_ran: &[String]) {
        let ran: Vec<_> = [&self.ran].into_iter().chain(also_ran).map(String::as_str).collect();
        let found = (printed.code, printed.ids("resolve"), printed.released());
        assert_eq!(found, (0, ran, vec![&*self.absent]), "{printed:#?}");
    }
}

// === impl Payment ===

impl Payment {
    pub(crate) fn new(order: &str, second: i64, status: &str) -> Self {
        Self {
            id: format!("p{order}"),
            order: order.into(),
            second,
            status: status.into(),
            note: "EUR".into(),
        }
    }

    pub(crate) fn id(&mut self, id: &str) -> &mut Self {
        id.clone_into(&mut self.id);
        self
    }

    pub(crate) fn note(&mut self, note: &str) {
        note.clone_into(&mut self.note);
    }
}
