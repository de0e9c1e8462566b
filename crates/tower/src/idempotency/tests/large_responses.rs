//! A response that is too large to store passes unstored. It waits for the end of its request, and no longer.

use oncegate_core::domain::Receipt;
use parking_lot::Mutex;

use super::{
    pieces::{Piece, Pieces},
    *,
};
use crate::call::{Sending, UpstreamError};

/// More than `max_stored_body`.
const LARGE: usize = 100_000;

fn large() -> Piece {
    Piece::Data(vec![b'r'; LARGE].into())
}

/// Sends a payment to an API that responds with 201 before it has read the request. `script` gets the piece
/// with which the request ends.
async fn pay<const N: usize>(
    world: &World,
    script: impl FnOnce(Piece) -> [Piece; N],
) -> Response<ResponseBody<Pieces>> {
    let (sending, still_sends) = Sending::new();
    let body = Pieces::new(script(Piece::EndOfRequest(still_sends)));
    let response = Response::builder().status(201).extension(sending).body(body).unwrap();
    let response = Arc::new(Mutex::new(Some(response)));
    let api = service_fn(move |request: Request<Full<Bytes>>| {
        let mut response = response.lock().take();
        if let Some((response, receipt)) =
            response.as_mut().zip(request.headers().get(Receipt::HEADER))
        {
            response.headers_mut().insert(Receipt::HEADER, receipt.clone());
        }
        std::future::ready(response.ok_or("the API was called twice"))
    });
    let layer = ProtectLayer::new(world.shared.clone(), world.settings.clone());
    layer.layer(api).oneshot(keyed("k", "")).await.unwrap()
}

/// What the error of a retry says about the payment.
async fn outcome_of_retry(world: &World) -> Value {
    problem(world.send(keyed("k", "")).await).await.1["outcome"].take()
}

#[tokio::test(start_paused = true)]
async fn the_client_gets_all_bytes_from_before_and_after_the_end_of_its_request() {
    let world = World::new();
    let data = |text: &'static str| Piece::Data(text.into());

    let response =
        pay(&world, |end| [data("a"), large(), Piece::Pause, data("b"), end, data("c"), data("d")])
            .await;

    let body = response.into_body().collect().await.unwrap().to_bytes();
    assert!(body == format!("a{}bcd", "r".repeat(LARGE)), "{} bytes", body.len());
}

#[tokio::test(start_paused = true)]
async fn a_body_that_stalls_makes_its_key_unknown_only_while_the_request_is_still_sent() {
    let (before, after) = (World::new(), World::new());
    let timeout = || Piece::Error(UpstreamError::TimedOut);

    let early = pay(&before, |end| [large(), Piece::Pause, timeout(), end]).await;
    let late = pay(&after, |end| [large(), end, Piece::Pause, timeout()]).await;

    assert_eq!(early.status(), StatusCode::GATEWAY_TIMEOUT);
    assert_eq!(outcome_of_retry(&before).await, "unknown");
    assert_eq!(late.status(), StatusCode::CREATED);
    assert_eq!(outcome_of_retry(&after).await, "completed");
}

#[tokio::test(start_paused = true)]
async fn a_response_of_megabytes_can_wait_for_the_end_of_its_request() {
    const LENGTH: usize = 4 << 20;
    let world = World::new();

    let response =
        pay(&world, |end| [Piece::Data(vec![b'r'; LENGTH].into()), Piece::Pause, end]).await;

    assert_eq!(response.status(), StatusCode::CREATED);
    assert_eq!(response.into_body().collect().await.unwrap().to_bytes().len(), LENGTH);
}

#[tokio::test(start_paused = true)]
async fn a_retry_with_a_receipt_is_sent_after_a_body_that_broke_while_it_waited_for_its_request() {
    let mut world = World::new();
    world.use_receipts(Guarantee::new("charges", "receipts"));
    let reset = Piece::Error(UpstreamError::Interrupted("reset".into()));
    let first = pay(&world, |end| [large(), Piece::Pause, reset, end]).await;

    let retry = pay(&world, |end| [end, Piece::Data("paid".into())]).await;

    assert_eq!([first.status(), retry.status()], [StatusCode::BAD_GATEWAY, StatusCode::CREATED]);
}

#[tokio::test(start_paused = true)]
async fn a_response_whose_request_has_left_needs_no_more_memory_than_was_reserved() {
    let mut world = World::new();
    let reserved = world.settings.max_stored_body;
    world.shared.buffered = Quota::new(reserved, reserved);

    let response = pay(&world, |end| [end, large()]).await;

    assert_eq!(response.status(), StatusCode::CREATED);
    assert_eq!(response.into_body().collect().await.unwrap().to_bytes().len(), LARGE);
}

#[tokio::test(start_paused = true)]
async fn a_request_counts_as_in_flight_while_its_large_response_is_passed_on() {
    let world = World::new();

    let response = pay(&world, |end| [end, large(), Piece::Pause, large()]).await;
    world.shared.arbiter.idle().await;

    assert_eq!(world.shared.in_flight.held(), 1);
    drop(response);
    assert_eq!(world.shared.in_flight.held(), 0);
}

/// The body of a 422 is read whole, because it may say that an earlier copy of the request still runs.
#[tokio::test(start_paused = true)]
async fn a_body_that_is_read_for_its_meaning_is_not_stored_beyond_max_stored_body() {
    const BODY: &str = r#"{"error":"amount"}"#;
    for (missing, retry_status) in [(0, 422), (1, 409)] {
        let mut world = World::new();
        world.settings.max_stored_body = BODY.len() as u64 - missing;
        let refuse = |_| Ok(Response::builder().status(422).body(Full::from(BODY)).unwrap());

        let (first, body) = read(world.send_to(keyed("k", ""), refuse).await).await;
        let retry = world.send(keyed("k", "")).await;

        assert_eq!((first.status.as_u16(), &*body), (422, BODY.as_bytes()));
        assert_eq!((retry.status().as_u16(), world.calls()), (retry_status, 1));
    }
}
