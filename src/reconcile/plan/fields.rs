//! Describes each field of `reconcile.yaml`.

use oncegate_core::settings::{
    Field, Measure, Shape, Text,
    forms::{HEADER_NAME, NAME, TIMEOUT},
};

const COLUMN: Shape = Shape::Text(Text { pattern: ".+", form: "the name of a column" });
const STATUS: Shape = Shape::Text(Text { pattern: ".+", form: "a value of the status column" });

pub(super) const PATTERN: Text = Text {
    pattern: r".*\{\}.*",
    form: "the text around the reference, with one `{}` in its place, like `'Order {}'`",
};

pub(super) const BODY: Text = Text {
    pattern: r"\s*[\[{].*",
    form: "a JSON object or array in single quotes, with each `${Column}` inside a string or in \
           place of a number",
};

const HEADERS: Shape = Shape::Map(
    &Text { pattern: HEADER_NAME, form: "names of headers" },
    &Shape::Text(Text { pattern: ".+", form: "a value in ASCII" }),
);

pub(super) const FILE: &[Field] =
    &[Field::mandatory("routes", Shape::Named(ROUTE), "The gateway's routes to judge.")];

const ROUTE: &[Field] = &[
    Field::mandatory("reference", Shape::Text(NAME), "The reference that the exports have, too."),
    Field::optional("request_timeout", TIMEOUT, "Counts if it is longer than the gateway's."),
    Field::default(
        "exports_cover_everything",
        "false",
        Shape::Flag,
        "Whether the exports cover every place where this route can move money.",
    ),
    Field::default("shop", "shop", Shape::Text(NAME), "The export from your own database."),
    Field::mandatory("answer", Shape::Section(ANSWER), "The response to a payment that ran."),
    Field::mandatory("exports", Shape::Named(EXPORT), "The exports with this route's payments."),
];

const ANSWER: &[Field] = &[
    Field::mandatory("status", Shape::Number(Measure::Count, 200..=299), "Its status."),
    Field::optional("headers", HEADERS, "Its headers."),
    Field::optional("body", Shape::Text(BODY), "Its body."),
];

const EXPORT: &[Field] = &[
    Field::mandatory("reference", COLUMN, "The column with the route's reference."),
    Field::optional("pattern", Shape::Text(PATTERN), "Finds the reference in its cell."),
    Field::mandatory("id", COLUMN, "The column that identifies a payment."),
    Field::mandatory("time", Shape::Filled(&COLUMN), "The columns with the date and the time."),
    Field::mandatory("status", COLUMN, "The column with the status."),
    Field::mandatory("paid", Shape::Filled(&STATUS), "The statuses of a successful payment."),
    Field::optional("failed", Shape::List(&STATUS), "The statuses for which no money moved."),
];
