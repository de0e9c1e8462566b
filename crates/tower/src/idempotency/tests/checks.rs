//! The service checks each request itself, whatever it wraps.

use oncegate_core::domain::Receipt;

use super::*;
use crate::message::RequestId;

#[tokio::test(start_paused = true)]
async fn a_misspelled_key_is_refused_and_a_forged_receipt_is_removed() {
    for opens_gate in [OpensGate::Layer, OpensGate::Service] {
        let mut world = World::new();
        world.settings.opens_gate = opens_gate;
        world.settings.required = false;
        world.use_receipts(Guarantee::new("charges", "receipts"));
        let with = |name| Request::post("/").header(name, "k").body(Full::default()).unwrap();

        let (_, refusal) = problem(world.send(with("idempotency_key")).await).await;
        assert_eq!((refusal["code"].as_str(), world.calls()), (Some("key-invalid"), 0));

        let unforged = |request: Request<_>| {
            assert!(!request.headers().contains_key(Receipt::HEADER));
            Ok(created())
        };
        world.send_to(with("idempotency-receipt"), unforged).await;
        assert_eq!(world.calls(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn protect_runs_a_key_once_with_the_given_service() {
    let world = World::new();
    let layer = ProtectLayer::new(world.shared, world.settings).layer(());
    let service = service_fn(|_| async { Ok::<_, Infallible>(created()) });
    for expected in [Outcome::Executed, Outcome::Replayed] {
        let request = keyed("k", "");
        let id = RequestId::read(request.headers());
        let handled = layer.protect(service, request, id).await;
        assert!(matches!(handled, Handled::Answered((_, outcome)) if outcome == expected));
    }
}
