//! Generates requests with usual, odd and broken JSON. They are the same in every run.

use super::*;
use crate::domain::{ReferenceRules, ReferenceSource};

/// A generator of our own, because those of libraries may change their numbers in a new version.
pub(super) struct Random(u64);

const REQUESTS: usize = 2000;

/// Some are equal after decoding, some are alike, and some sort differently in UTF-8 and UTF-16.
const NAMES: [&str; 16] = [
    "order",
    "amount",
    "items",
    "order",
    "amount",
    "items",
    "Order",
    r"\u0061mount",
    "nonce",
    "a/b",
    r#"a\"b"#,
    "",
    "0",
    "é",
    "😀",
    "\u{fb33}",
];

const SCALARS: [&str; 16] = [
    "null",
    "true",
    "1250",
    "-0",
    "19.90",
    "1E30",
    "9007199254740993",
    "1e99999999999999999999",
    r#""""#,
    r#""order-1""#,
    r#""a\u0062\n\/""#,
    r#""},{\"amount\":1""#,
    r#""ends with \\""#,
    r#""\ud83d\ude00 é""#,
    r#""a&nonce=1&b""#,
    r#""A text that is longer than one block of SHA-256, which has 64 bytes.""#,
];

const SPACES: [&str; 4] = ["", "", " ", "\r\n\t"];

/// Most of these break the JSON that they are put into.
const DAMAGE: [&[u8]; 12] = [
    b"\"",
    b"\\",
    b",",
    b":",
    b"{",
    b"]",
    b"0",
    b"\0",
    b"\x0c",
    b"\xff",
    br"\ud800",
    b"\xef\xbb\xbf",
];

/// HMAC pads a key of up to 64 bytes, and hashes a longer one.
const SECRET_LENGTHS: [usize; 5] = [0, 1, 44, 64, 65];

pub(super) fn requests() -> impl Iterator<Item = Subject> {
    let mut random = Random::new();
    let secrets = SECRET_LENGTHS.map(|length| Arc::new(Secret::new(vec![7; length])));
    (0..REQUESTS).map(move |_| {
        let request = Subject {
            path: "/pay".repeat(1 + random.below(50)).into(),
            secret: secrets.get(random.below(secrets.len() + 2)).cloned(),
            ..subject(random.body())
        };
        match random.below(10) {
            0 => with(request, "content-encoding", "gzip"),
            1 => with(request, "content-encoding", "identity"),
            2..=4 => with(request, "content-type", "application/x-www-form-urlencoded"),
            _ => with(request, "content-type", "application/json"),
        }
    })
}

pub(super) fn recipes() -> Vec<Arc<Recipe>> {
    let json = |ignore: &[&str]| {
        let pointers = ignore.iter().map(|&it| it.to_owned()).collect();
        Arc::new(Recipe::new(BodyMode::Json, Vec::new(), true).ignoring(pointers))
    };
    let ignoring = |recipe: Arc<Recipe>, field: &str| {
        Arc::new(Arc::unwrap_or_clone(recipe).ignoring(vec![field.to_owned()]))
    };
    vec![
        json(&[]),
        json(&["/nonce", "/items/0", "/order/amount", "/a~1b"]),
        json(&[""]),
        ignoring(json(&[]), "form:nonce"),
        ignoring(json(&["/order"]), "query:nonce"),
        ignoring(recipe(BodyMode::Raw), "query:nonce"),
        recipe(BodyMode::None),
    ]
}

pub(super) fn reference_rules() -> ReferenceRules {
    let sources = ["/order", "/amount", "/items/0", "/order/amount", "/a~1b", "/é", "form:nonce"];
    let rule = |source: &str| (source.into(), ReferenceSource::parse(source).unwrap());
    ReferenceRules(sources.map(rule).into())
}

// === impl Random ===

impl Random {
    pub(super) fn new() -> Self {
        Self(1)
    }

    /// Takes one step of a linear congruential generator.
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from(self.0 >> 33).unwrap() % limit
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn body(&mut self) -> Vec<u8> {
        let json = if self.below(10) == 0 { self.value(3) } else { self.object(3) }.into_bytes();
        let (before, after) = json.split_at(self.below(json.len()));
        match self.below(20) {
            0 => before.to_vec(),
            1..=3 => [before, self.pick(&DAMAGE), after].concat(),
            4 => [before, &after[1..]].concat(),
            5 => ["\u{feff}".repeat(1 + self.below(2)).as_bytes(), &json].concat(),
            6 => [&json[..], b"&nonce=1"].concat(),
            7 => {
                // Around the limit of the depth.
                let depth = 126 + self.below(4);
                format!(r#"{{"order":1,"items":{}{}}}"#, "[".repeat(depth), "]".repeat(depth))
                    .into_bytes()
            }
            _ => json,
        }
    }

    fn value(&mut self, depth: usize) -> String {
        let value = match self.below(6) {
            0 if depth > 0 => self.object(depth - 1),
            1 if depth > 0 => {
                let items: Vec<_> = (0..self.below(4)).map(|_| self.value(depth - 1)).collect();
                format!("[{}]", items.join(","))
            }
            _ => self.pick(&SCALARS).to_owned(),
        };
        [self.pick(&SPACES), &value, self.pick(&SPACES)].concat()
    }

    fn object(&mut self, depth: usize) -> String {
        let members: Vec<_> = (0..self.below(6)).map(|_| self.member(depth)).collect();
        format!("{{{}}}", members.join(","))
    }

    fn member(&mut self, depth: usize) -> String {
        let (space, name) = (self.pick(&SPACES), self.pick(&NAMES));
        format!("{space}\"{name}\"{space}:{}", self.value(depth))
    }
}
