//! Generates each kind of value that 0.11.0 stores. The digests depend on the order of all draws.

use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use hyper::ext::ReasonPhrase;
use oncegate_core::domain::{
    Annex, AttemptLimit, BodyPlace, Cause, ClientRequest, FencingToken, Fingerprint, Forwarded,
    Intent, KeyForm, Link, NextHop, Origin, Outline, Record, ReplacedKey, ResendMark, Retention,
    Sighting, StoredBody, StoredResponse, TracePoint,
};

use super::{
    Random,
    constructors::{self, EarlyNotes},
};
use crate::codec::Stored;

pub(super) fn open_key(random: &mut Random) -> Stored {
    Stored::Intent { intent: intent(random), ended_at: random.maybe(Random::time) }
}

pub(super) fn completed_key(random: &mut Random) -> Stored {
    Stored::Completed(record(random))
}

pub(super) fn changed_record(random: &mut Random) -> Stored {
    let changes = [constructors::tombstone, constructors::erased, constructors::for_alias];
    let change: fn(Record) -> Record = random.pick(&changes);
    Stored::Completed(change(record(random)))
}

fn intent(random: &mut Random) -> Intent {
    let request = random.maybe(request);
    let annex = if random.one_in(4) { Annex::default() } else { annex(random, request.is_some()) };
    intent_with(random, request, annex)
}

pub(super) fn intent_with(
    random: &mut Random,
    request: Option<ClientRequest>,
    annex: Annex,
) -> Intent {
    let (id, source) = (random.attempt_id(), (fingerprint(random), origin(random)));
    Intent {
        attempt: random.below(300),
        token: FencingToken::new(random.number()),
        may_have_run: random.one_in(2),
        retention: Retention {
            completed: random.duration(),
            unknown: random.maybe(Random::duration),
        },
        settles_within: random.maybe(Random::duration),
        begun_at: random.time(),
        cause: random.maybe(cause),
        ..constructors::intent(id, source, request, annex)
    }
}

fn cause(random: &mut Random) -> Cause {
    let status = random.below(1000);
    random.pick(&[
        Cause::Interrupted,
        Cause::TimedOut,
        Cause::Status(status),
        Cause::SessionLost,
        Cause::Stopped,
        Cause::HolderGone,
        Cause::InUse,
    ])
}

pub(super) fn request(random: &mut Random) -> ClientRequest {
    ClientRequest { method: method(random), path: path(random), key: random.stored_key() }
}

fn method(random: &mut Random) -> Box<str> {
    random.pick(&["POST", "PUT", "A&B"]).into()
}

/// A name keeps only the start of a long path, which can end within a character.
fn path(random: &mut Random) -> Box<str> {
    let length = if random.one_in(20) { 1020 } else { 1 };
    ("/".repeat(length) + &random.text()).into()
}

fn annex(random: &mut Random, has_key: bool) -> Annex {
    let unseen = Sighting::Unseen(random.text().into());
    let keeps_name = random.one_in(2);
    let mut annex = Annex { keeps_name, ..Annex::default() };
    annex.sighting = random.maybe(|random| random.pick(&[unseen, Sighting::Seen]));
    annex.resend = random.maybe(mark);
    annex.replaced = random.maybe(|it| ReplacedKey { uuid: it.uuid(), attempts: it.below(20) });
    annex.references = random.maybe(Random::stored_key);
    annex.is_client_key = random.one_in(2);
    annex.target = (keeps_name && !has_key).then(|| (method(random), path(random)));
    annex
}

fn mark(random: &mut Random) -> ResendMark {
    let form = random.pick(&[KeyForm::Bare, KeyForm::Quoted, KeyForm::NoHeader]);
    let key = Forwarded::Key { to: random.text().into(), form };
    ResendMark {
        since: random.time(),
        length: random.duration(),
        forwarded: random.pick(&[Forwarded::Receipt, key]),
        limit: random.maybe(|it| AttemptLimit { max: it.below(20), unsent: it.below(20) }),
    }
}

fn origin(random: &mut Random) -> Origin {
    let link = random.maybe(|random| match random.below(3) {
        0_u8 => Link::Alias(random.key_id()),
        1 => Link::AliasOf(vec![random.key_id()]),
        _ => Link::AliasOf(vec![random.key_id(), random.key_id()]),
    });
    // What only looks like a link is a part of the gateway's name.
    let lookalike = random.pick(&["", "", "", " alias=7", " alias-of=", " alias-of=7,8"]);
    let names = [random.text(), random.text() + lookalike, random.text()];
    let trace = random.maybe(|it| TracePoint { trace_id: it.array(), span_id: it.array() });
    constructors::origin(names, trace, link)
}

fn fingerprint(random: &mut Random) -> Fingerprint {
    let version = 1 + random.below::<u8>(5);
    let mode = random.pick(&["raw", "json", "form", "multipart", "none"]);
    let pointers = random.list(2, |random| format!("/{}", random.text()));
    let field = |it: &mut Random| it.pick(&["query:", "form:"]).to_owned() + &it.text();
    let mut fields = random.list(if version < 4 { 0 } else { 2 }, field);
    if version == 4 {
        fields.push(field(random));
    }
    let head = (random.list(2, header_name), random.one_in(2));
    Fingerprint {
        recipe: Arc::new(constructors::recipe(version, mode, (pointers, fields), head)),
        digest: random.array(),
        outline: random.maybe(|random| Outline::from_bytes(random.array())),
    }
}

fn header_name(random: &mut Random) -> HeaderName {
    HeaderName::from_static(random.pick(&["location", "content-type", "x-a", "oncegate-other"]))
}

fn record(random: &mut Random) -> Record {
    if random.one_in(10) {
        let intent = intent_with(random, None, Annex::default());
        let response = response(random, EarlyNotes::default());
        return constructors::watched(intent.complete(response, random.time()), &random.text());
    }
    // A response comes either from an operator or from the API.
    let notes = if random.one_in(4) {
        EarlyNotes { decided_by: Some(random.text()), ..EarlyNotes::default() }
    } else {
        EarlyNotes {
            next_hop: random.maybe(|it| NextHop { digest: it.array(), retention: it.duration() }),
            cookie: random.maybe(|random| ("session=7; Secure", random.time())),
            decided_by: None,
        }
    };
    let mut response = response(random, notes);
    if random.one_in(3) {
        response = constructors::sealed(response, &random.array::<60>());
    }
    intent(random).complete(response, random.time())
}

fn response(random: &mut Random, mut notes: EarlyNotes) -> StoredResponse {
    let status = StatusCode::from_u16(random.pick(&[201, 307, 308, 402, 500, 599])).unwrap();
    notes.next_hop = notes.next_hop.filter(|_| status.is_redirection());
    if let Some(next_hop) = notes.next_hop.as_mut().filter(|_| random.one_in(4)) {
        next_hop.retention = NextHop::max_life(None);
    }
    let reason = random.maybe(|random| ReasonPhrase::try_from(random.text().into_bytes()).unwrap());
    let line =
        |it: &mut Random| (header_name(it), HeaderValue::from_bytes(it.text().as_bytes()).unwrap());
    let headers: HeaderMap = random.list(5, line).into_iter().collect();
    let body = match random.below(4) {
        0_u8 => StoredBody::Dropped,
        1 => {
            StoredBody::Apart(BodyPlace { id: random.attempt_id(), length: random.below(1 << 24) })
        }
        _ => StoredBody::Kept(random.bytes(200).into()),
    };
    constructors::response((status, reason), headers, body, notes)
}
