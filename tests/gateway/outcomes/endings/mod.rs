//! How exchanges end. In each row of the table, a client and an API act on raw sockets, and then
//! the next request must work.

mod lengths;
mod peers;
mod scene;
mod sockets;

use std::collections::HashMap;

use tokio::task::JoinSet;

use self::{
    End::{Close, HalfClose, Reset},
    Route::{Bypassed, Protected, Unprotected, Watched},
    Step::*,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    Unprotected,
    /// The layer passes the request on.
    Bypassed,
    Watched,
    Protected,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Close,
    HalfClose,
    Reset,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// From now on, the client is a trusted proxy.
    AsProxy,
    /// The client sends the head of a payment. The text follows its target.
    Head(&'static str),
    Sends(&'static str),
    /// The client sends this many bytes before it does anything else.
    SendsBody(usize),
    /// The client sends this many bytes, and the API reads them.
    Passes(usize),
    ClientEnds(End),
    /// The client gets a whole response with this status.
    Gets(u16),
    /// The same, with exactly `Connection: close`.
    GetsLast(u16),
    GetsHead(u16),
    GetsBody(usize),
    /// The client gets nothing more than this text, and then a normal close.
    GetsRest(&'static str),
    GetsReset,
    /// A retry gets the API's 201 as a replay.
    IsReplayed,
    ApiGetsHead,
    ApiGetsBody(usize),
    ApiGetsUntil(&'static str),
    /// The API's connection ends, and nothing on it looks like the end of a chunked body.
    ApiSeesEnd,
    ApiSends(&'static str),
    ApiSendsBody(usize),
    /// The API sends this many bytes, and the client reads them.
    Returns(usize),
    /// The same, but the client first sends a body of the second size.
    ReturnsAfter(usize, usize),
    ApiEnds(End),
    /// The same, and the gateway's kernel has seen it. Before that, the gateway could send another request there.
    ApiEndsIdle(End),
    /// The call is still open after the gateway has looked for hang-ups.
    CallGoesOn,
    /// The gateway begins to stop, and serves on during its `drain_delay`.
    Stop,
}

type Row = (&'static str, &'static [Route], Vec<Step>);

const ALL: &[Route] = &[Unprotected, Watched, Protected];
const STREAMED: &[Route] = &[Unprotected, Watched];
const AWAITED: &[Route] = &[Watched, Protected];

/// More than the kernel's buffers hold.
const HUGE: usize = 8_000_000;
const LARGE: usize = 1_000_000;

const SMALL_HEAD: Step = Head("HTTP/1.1\r\nContent-Length: 2000");
const LARGE_HEAD: Step = Head("HTTP/1.1\r\nContent-Length: 1000000");
const HUGE_HEAD: Step = Head("HTTP/1.1\r\nContent-Length: 8000000");
const CHUNKED_HEAD: Step = Head("HTTP/1.1\r\nTransfer-Encoding: chunked");
const OLD_HEAD: Step = Head("HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: 0");

const CREATED: Step = ApiSends("HTTP/1.1 201 Created\r\nContent-Length: 2\r\n\r\nok");
const REFUSED: Step = ApiSends("HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\n\r\nno");
const TOO_SHORT: Step = ApiSends("HTTP/1.1 201 Created\r\nContent-Length: 3\r\n\r\nok");
const ONE_CHUNK: Step =
    ApiSends("HTTP/1.1 201 Created\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n");

/// These steps follow a small payment that the API has read.
fn paid(steps: &[Step]) -> Vec<Step> {
    [&[SMALL_HEAD, SendsBody(2000), ApiGetsHead, ApiGetsBody(2000)], steps].concat()
}

fn paid_by_proxy(steps: &[Step]) -> Vec<Step> {
    [vec![AsProxy], paid(steps)].concat()
}

#[rustfmt::skip]
fn clients_that_end() -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for end in [Close, HalfClose, Reset] {
        let end = ClientEnds(end);
        rows.extend([
            ("in the head", ALL, vec![Sends("POST /v1/charges HTTP/1.1\r\nHo"), end]),
            ("in the body", &[Protected], vec![SMALL_HEAD, SendsBody(1999), end]),
            ("in the body", STREAMED, vec![CHUNKED_HEAD, Sends("2\r\nhi\r\n"), ApiGetsHead, end, ApiSeesEnd]),
            ("when idle", ALL, paid(&[CREATED, Gets(201), end])),
        ]);
    }
    let next = Sends("GET /second HTTP/1.1\r\nHost: api.test\r\n\r\n");
    let both = [ClientEnds(HalfClose), CallGoesOn, CREATED, Gets(201), ApiGetsHead, CREATED, Gets(201)];
    rows.extend([
        ("with an invalid chunk", &[Protected][..], vec![CHUNKED_HEAD, Sends("x\r\n"), GetsLast(400)]),
        ("with an invalid chunk", STREAMED, vec![CHUNKED_HEAD, Sends("2\r\nhi\r\n"), ApiGetsHead, Sends("x\r\n"), GetsLast(400), ApiSeesEnd]),
        ("one side, after the body", ALL, paid(&[ClientEnds(HalfClose), CallGoesOn, CREATED, Gets(201)])),
        ("after the body", &[Unprotected, Bypassed], paid(&[ClientEnds(Reset), ApiSeesEnd])),
        ("after the body", &[Watched], paid(&[ClientEnds(Reset), CallGoesOn])),
        ("after the body", &[Protected], paid(&[ClientEnds(Reset), CallGoesOn, CREATED, IsReplayed])),
        ("in the response", &[Unprotected], paid(&[ONE_CHUNK, GetsHead(201), ClientEnds(Reset), ApiSeesEnd])),
        ("a proxy", &[Unprotected, Bypassed], paid_by_proxy(&[ClientEnds(Close), ApiSeesEnd])),
        ("a proxy", AWAITED, paid_by_proxy(&[ClientEnds(HalfClose), CallGoesOn, CREATED, Gets(201)])),
        ("a proxy, in the response", &[Unprotected], paid_by_proxy(&[ONE_CHUNK, GetsHead(201), GetsBody(7), ClientEnds(Close), ApiSeesEnd])),
        ("a proxy, after chunks", &[Unprotected], vec![AsProxy, CHUNKED_HEAD, Sends("2\r\nhi\r\n2\r\nho\r\n0\r\n\r\n"), ApiGetsHead, ApiGetsUntil("0\r\n\r\n"), ClientEnds(Close), ApiSeesEnd]),
        ("a proxy, in its second request", &[Unprotected], paid_by_proxy(&[CREATED, Gets(201), next, ApiGetsHead, ClientEnds(Close), ApiSeesEnd])),
        ("a proxy, after an unprotected request", &[Protected], [&[AsProxy, next, ApiGetsHead, CREATED, Gets(201)], &paid(&both[..4])[..]].concat()),
        ("a proxy, after a pipelined request", &[Unprotected], [paid_by_proxy(&[next]), both.into()].concat()),
        ("a proxy, after two requests at once", &[Unprotected], [&[AsProxy, Sends("GET /a HTTP/1.1\r\nHost: a\r\n\r\nGET /b HTTP/1.1\r\nHost: a\r\n\r\n"), ApiGetsHead], &both[..]].concat()),
    ]);
    rows
}

#[rustfmt::skip]
fn apis_that_end() -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for how in [Close, HalfClose, Reset] {
        let end = ApiEnds(how);
        rows.extend([
            ("in the body", STREAMED, vec![SMALL_HEAD, SendsBody(1000), ApiGetsHead, end, GetsLast(502), SendsBody(1000), GetsRest("")]),
            ("after the body", ALL, paid(&[end, Gets(502)])),
            ("in its head", ALL, paid(&[ApiSends("HTTP/1.1 201 Cre"), end, Gets(502)])),
            ("a byte early", STREAMED, paid(&[TOO_SHORT, end, GetsHead(201), GetsRest("ok")])),
            ("before the last chunk", STREAMED, paid(&[ONE_CHUNK, end, GetsHead(201), GetsRest("2\r\nok\r\n")])),
            ("a byte early", &[Protected], paid(&[TOO_SHORT, end, Gets(502)])),
            ("when idle", ALL, paid(&[CREATED, Gets(201), ApiEndsIdle(how)])),
        ]);
    }
    let (close, long) = (ApiEnds(Close), ApiSends("HTTP/1.1 201 Created\r\nContent-Length: 1000001\r\n\r\n"));
    rows.extend([
        ("after its head", STREAMED, paid(&[long, close, GetsHead(201), GetsRest("")])),
        ("with an invalid chunk", STREAMED, paid(&[ONE_CHUNK, ApiSends("x\r\n"), GetsHead(201), GetsRest("2\r\nok\r\n"), ApiSeesEnd])),
        ("a byte early, for a slow client", STREAMED, paid(&[long, GetsHead(201), Returns(LARGE - 30_000), ApiSendsBody(30_000), close, GetsBody(30_000), GetsRest("")])),
        ("a byte early, for HTTP/1.0", STREAMED, vec![OLD_HEAD, ApiGetsHead, TOO_SHORT, close, GetsHead(201), GetsRest("ok")]),
        ("before the last chunk, for HTTP/1.0", STREAMED, vec![OLD_HEAD, ApiGetsHead, ONE_CHUNK, close, GetsHead(201), GetsReset]),
    ]);
    rows
}

#[rustfmt::skip]
fn early_responses() -> Vec<Row> {
    let page = ApiSends("HTTP/1.1 403 Forbidden\r\nContent-Length: 8000000\r\n\r\n");
    let redirect = ApiSends("HTTP/1.1 303 See Other\r\nLocation: /paid\r\nContent-Length: 0\r\n\r\n");
    let closing = ApiSends("HTTP/1.1 201 Created\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
    vec![
        ("401", STREAMED, vec![SMALL_HEAD, SendsBody(1000), ApiGetsHead, REFUSED, GetsLast(401), SendsBody(1000), GetsRest(""), ApiSeesEnd]),
        ("401 before the last chunk", STREAMED, vec![CHUNKED_HEAD, Sends("2\r\nhi\r\n"), ApiGetsHead, REFUSED, GetsLast(401), Sends("0\r\n\r\n"), GetsRest(""), ApiSeesEnd]),
        ("401 to a client that writes first", STREAMED, vec![HUGE_HEAD, ApiGetsHead, REFUSED, SendsBody(HUGE), GetsLast(401), GetsRest(""), ApiSeesEnd]),
        ("a large 403 to a client that writes first", STREAMED, vec![HUGE_HEAD, ApiGetsHead, page, GetsHead(403), ReturnsAfter(HUGE, HUGE), GetsRest(""), ApiSeesEnd]),
        ("401", &[Protected], vec![LARGE_HEAD, SendsBody(LARGE), ApiGetsHead, REFUSED, Gets(401), ApiSeesEnd]),
        ("413", &[Protected], vec![HUGE_HEAD, SendsBody(HUGE), GetsLast(413), GetsRest("")]),
        ("201", STREAMED, vec![SMALL_HEAD, ApiGetsHead, CREATED, GetsLast(201), Passes(2000), GetsRest(""), ApiSeesEnd]),
        ("201 to a large body", STREAMED, vec![LARGE_HEAD, ApiGetsHead, CREATED, GetsLast(201), Passes(LARGE), GetsRest(""), ApiSeesEnd]),
        ("201, and the client leaves", STREAMED, vec![CHUNKED_HEAD, Sends("2\r\nhi\r\n"), ApiGetsHead, CREATED, GetsLast(201), ClientEnds(Close), ApiSeesEnd]),
        ("201 that closes", STREAMED, vec![HUGE_HEAD, ApiGetsHead, closing, GetsLast(201), ApiEnds(Close), SendsBody(HUGE), GetsRest("")]),
        ("201 that closes", &[Protected], vec![LARGE_HEAD, SendsBody(LARGE), ApiGetsHead, closing, ApiEnds(Close), Gets(201), IsReplayed]),
        ("201 that closes after the body", STREAMED, vec![LARGE_HEAD, ApiGetsHead, closing, GetsLast(201), Passes(LARGE), GetsRest(""), ApiSeesEnd]),
        ("201 that closes after the body", &[Protected], vec![LARGE_HEAD, SendsBody(LARGE), ApiGetsHead, closing, ApiGetsBody(LARGE), Gets(201), ApiSeesEnd, IsReplayed]),
        ("303", STREAMED, vec![LARGE_HEAD, ApiGetsHead, redirect, GetsLast(303), Passes(LARGE), GetsRest(""), ApiSeesEnd]),
        ("303", &[Protected], vec![LARGE_HEAD, SendsBody(LARGE), ApiGetsHead, redirect, ApiGetsBody(LARGE), Gets(303), ApiSeesEnd]),
        ("201", &[Protected], vec![LARGE_HEAD, SendsBody(LARGE), ApiGetsHead, CREATED, ApiGetsBody(LARGE), Gets(201), ApiSeesEnd, IsReplayed]),
    ]
}

#[rustfmt::skip]
fn stops() -> Vec<Row> {
    vec![
        ("HTTP/1.1", ALL, vec![Stop, SMALL_HEAD, SendsBody(2000), ApiGetsHead, ApiGetsBody(2000), CREATED, GetsLast(201), GetsRest("")]),
        ("HTTP/1.0", ALL, vec![Stop, OLD_HEAD, ApiGetsHead, CREATED, GetsLast(201), GetsRest("")]),
    ]
}

/// Plays the rows side by side, and names all that fail.
async fn play(rows: Vec<Row>) {
    let (mut playing, mut names) = (JoinSet::new(), HashMap::new());
    for (name, routes, steps) in rows {
        let name = format!("{name}: {routes:?} {steps:?}");
        names.insert(playing.spawn(scene::play(routes, steps)).id(), name);
    }
    let mut failed = Vec::new();
    while let Some(played) = playing.join_next().await {
        failed.extend(played.err().map(|error| format!("{}\n{error}", names[&error.id()])));
    }
    assert!(failed.is_empty(), "{} rows failed:\n\n{}", failed.len(), failed.join("\n\n"));
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_client_that_leaves_ends_only_an_unprotected_call() {
    play(clients_that_end()).await;
}

#[tokio::test]
async fn the_client_gets_all_that_came_from_an_api_that_breaks_off() {
    play(apis_that_end()).await;
}

#[tokio::test]
async fn an_early_response_arrives_and_never_costs_the_next_request() {
    play(early_responses()).await;
}

#[tokio::test]
async fn a_gateway_that_stops_announces_the_end_of_each_connection() {
    play(stops()).await;
}
