//! Generates `docs/reference/configuration.md` from the description of the file, and checks that it is current.
//!
//! `UPDATE_EXPECTED=1` writes the page again. Read the difference before you commit it.

use std::{fmt::Write, fs, path::Path};

use oncegate_core::settings::{Presence, one_of};

use super::*;

const HEAD: &str = "\
# All settings

Durations are numbers with a unit: `ms`, `s`, `m`, `h`, `d` or `w`. Sizes use `B`, `KiB`, `MiB` or
`GiB`. `${file:PATH}` inserts a file and `${NAME}` an environment variable, so that
[secrets](yaml-syntax.md#files-and-variables) stay out of the configuration. You can also write
[other forms](yaml-syntax.md), like `1h30m`, `10MB` or anchors.

A file can have up to 16 MiB. Each protected route needs about 80 kB of memory, and twice that during a reload. A shared ledger
holds the key rules of about 3,000 routes, and `oncegate check` says if yours don't fit. With Helm, `config` must be under 1 MiB.

`oncegate schema` prints the same list as a JSON Schema. Save it as `oncegate.schema.json`, and write
this line at the top of your file. Editors with a YAML language server then complete and check it:

```yaml
# yaml-language-server: $schema=./oncegate.schema.json
```

If gateways of an older release share the ledger, read [Upgrading](../operations/rollout-and-upgrades.md) before you use a newer setting.

A test generates this page from the source code.
";

const WARNINGS: &str = "
## Warnings

`oncegate check` warns about valid settings that are usually a mistake. Each warning explains the problem, and ends with its
name in brackets. If you have read it and accept it, write the name into `allow` at the top of the file:

```yaml
allow: [ledger-embedded]
```

Some settings can pay twice or leak a response, like `scope: [Authorization]`. They are errors until you cure them, or write their name into `allow`.
That name is **your guarantee** of the fact that the error describes, such as that a credential never changes.

Such a name covers one header, cookie or path, at one upstream, on any number of routes. If the file has several, each needs its own line, like `scope-authorization/api:x-auth`. The error prints that line.
";

/// A term for values that many settings have, its plural, and the text that it stands for.
const TERMS: [(&str, &str, &str); 8] = [
    ("a duration", "durations", "a duration from 1ms to 1h"),
    ("a count", "counts", "a number from 1 to 1000000"),
    (
        "an identifier",
        "identifiers",
        "up to 128 letters, digits, dots, underscores and dashes, a letter or digit first",
    ),
    ("a header name", "header names", "the name of a header, like `X-Api-Key`"),
    ("a JSON pointer", "JSON pointers", "a JSON pointer, like `/status`"),
    ("a secret", "secrets", "one line of text, preferably from `${file:PATH}`"),
    ("an ASCII secret", "ASCII secrets", "visible ASCII text, preferably from `${file:PATH}`"),
    (
        "claims",
        "claims",
        "a mapping. Each key is the name of a claim. Each value is the value that it must have",
    ),
];

/// The settings of `routes[].idempotency` that most users need.
const USUAL: [&str; 15] = [
    "mode",
    "header",
    "required",
    "scope",
    "verifier",
    "namespace",
    "key",
    "fingerprint",
    "in_progress",
    "unknown_outcome",
    "retention",
    "responses",
    "response_rules",
    "references",
    "store_key",
];

/// The path of a section, and the key and the row of each of its fields.
type Rows = (String, Vec<(&'static str, String)>);

/// Writes a section. A row that an earlier section has becomes a link to that section.
fn write_section(page: &mut String, (path, rows): &Rows, earlier: &[Rows]) {
    let title = if path.is_empty() { "The file" } else { &format!("`{path}`") };
    writeln!(page, "\n## {title}").unwrap();
    let link =
        |path: &str| format!("[`{path}`](#{})", path.replace(['.', '[', ']'], "").to_lowercase());
    if let Some((twin, _)) = earlier.iter().find(|(_, theirs)| theirs == rows) {
        writeln!(page, "\nIt has the same fields as {}.", link(twin)).unwrap();
        return;
    }
    let mut own = rows.clone();
    let mut links = String::new();
    for (other, theirs) in earlier {
        let keys: Vec<&str> =
            own.iter().filter(|row| theirs.contains(row)).map(|row| row.0).collect();
        own.retain(|row| !theirs.contains(row));
        if !keys.is_empty() {
            writeln!(links, "\nIt also has {}, as in {}.", one_of(&keys, "and"), link(other))
                .unwrap();
        }
    }
    if path == "routes[].idempotency" {
        page.push_str("\nMost routes need only these settings:\n");
        write_table(page, USUAL.map(|key| own.iter().find(|row| row.0 == key).expect(key)));
        page.push_str("\nThe other settings are:\n");
        own.retain(|row| !USUAL.contains(&row.0));
    }
    write_table(page, &own);
    page.push_str(&links);
}

fn write_table<'a>(page: &mut String, rows: impl IntoIterator<Item = &'a (&'static str, String)>) {
    page.push_str("\n| field | meaning | values | default |\n|---|---|---|---|\n");
    for (_, row) in rows {
        writeln!(page, "| {row} |").unwrap();
    }
}

fn row(Field { key, presence, shape, about, .. }: &Field) -> String {
    let default = match presence {
        Presence::Mandatory => "required".to_owned(),
        Presence::Optional | Presence::Default("{}") => "–".to_owned(),
        Presence::Default(text) => format!("`{text}`"),
    };
    let row = format!("`{key}` ¦ {about} ¦ {} ¦ {default}", values(shape));
    row.replace('|', r"\|").replace('¦', "|")
}

/// Adds the section at `path`, and each section below it.
fn add_section(all: &mut Vec<Rows>, path: &str, fields: &[Field]) {
    let built = || fields.iter().filter(|field| !field.is_planned());
    all.push((path.to_owned(), built().map(|field| (field.key, row(field))).collect()));
    for field in built() {
        let dot = if path.is_empty() { "" } else { "." };
        add_below(all, &format!("{path}{dot}{}", field.key), &field.shape);
    }
}

fn add_below(all: &mut Vec<Rows>, path: &str, shape: &Shape) {
    match shape {
        Shape::Section(fields) => add_section(all, path, fields),
        Shape::Named(fields) => add_section(all, &format!("{path}.NAME"), fields),
        Shape::List(item) | Shape::Filled(item) => add_below(all, &format!("{path}[]"), item),
        Shape::AnyOf(shapes) => shapes.iter().for_each(|shape| add_below(all, path, shape)),
        Shape::Number(..)
        | Shape::Flag
        | Shape::Text(_)
        | Shape::Secret
        | Shape::Password
        | Shape::OneOf(_)
        | Shape::Statuses(_)
        | Shape::Map(..)
        | Shape::NotBuilt(_) => {}
    }
}

/// The allowed values, for a cell of a table. A text that has a term becomes a link to it.
fn values(shape: &Shape) -> String {
    let term = |shape| TERMS.into_iter().find(|(.., text)| *text == describe(shape));
    if let Shape::List(item) | Shape::Filled(item) = shape
        && let Some((_, plural, _)) = term(item)
    {
        return format!("a list of [{plural}](#values)");
    }
    term(shape).map_or_else(|| describe(shape), |(term, ..)| format!("[{term}](#values)"))
}

fn describe(shape: &Shape) -> String {
    match shape {
        Shape::Number(measure, bounds) => {
            let kind = match measure {
                Measure::Duration => "duration",
                Measure::Size => "size",
                Measure::Count => "number",
            };
            let (least, most) = (measure.show(*bounds.start()), measure.show(*bounds.end()));
            format!("a {kind} from {least} to {most}")
        }
        Shape::Section(_) => "a section".to_owned(),
        Shape::Named(_) => "one section per name".to_owned(),
        Shape::List(Shape::Section(_)) | Shape::Filled(Shape::Section(_)) => {
            "a list of sections".to_owned()
        }
        Shape::List(item) | Shape::Filled(item) => format!("a list. Each item is {}", values(item)),
        Shape::Statuses(words) => format!(
            "a mapping. Each key is a status like `\"404\"`, or a class like `5xx`. Each value is {}",
            one_of(words, "or")
        ),
        Shape::Map(key, value) => {
            let key = key.form;
            // The meaning of the field says what such a value is compared with.
            let value = if let Shape::AnyOf([Shape::Text(_), Shape::Flag, number]) = value {
                format!("text, `true`, `false` or {}", values(number))
            } else {
                values(value)
            };
            format!("a mapping. Each key is {key}. Each value is {value}")
        }
        Shape::AnyOf([one, Shape::List(item) | Shape::Filled(item)])
            if values(one) == values(item) =>
        {
            format!("{}. It can also be a list of these", values(one))
        }
        Shape::AnyOf(shapes) => shapes.iter().map(values).collect::<Vec<_>>().join(", or "),
        Shape::Secret => "visible ASCII text, preferably from `${file:PATH}`".to_owned(),
        Shape::Flag | Shape::Text(_) | Shape::Password | Shape::OneOf(_) | Shape::NotBuilt(_) => {
            shape.wanted()
        }
    }
}

#[test]
fn the_reference_lists_every_setting_as_the_reader_knows_it() {
    let mut page = HEAD.to_owned();
    write_terms(&mut page);
    let mut sections = Vec::new();
    add_section(&mut sections, "", FILE);
    for (index, section) in sections.iter().enumerate() {
        write_section(&mut page, section, &sections[..index]);
    }
    page.push_str(WARNINGS);
    for (term, ..) in TERMS {
        assert!(page.contains(&format!("[{term}]")), "no setting has the text of {term}");
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/configuration.md");
    if std::env::var_os("UPDATE_EXPECTED").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let written = fs::read_to_string(&path).unwrap();
    assert!(written == page, "run this test with UPDATE_EXPECTED=1 and read the difference");
}

fn write_terms(page: &mut String) {
    page.push_str("\n## Values\n\n| where a table only says | you can write |\n|---|---|\n");
    for (term, _, text) in TERMS {
        writeln!(page, "| {term} | {text} |").unwrap();
    }
}
