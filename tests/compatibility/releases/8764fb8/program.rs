//! Uses the library as the documentation of the release teaches it, with a ledger type of its own.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use bytes::Bytes;
use http::{HeaderName, Method, Request, Response};
use http_body_util::{BodyExt, Full};
use oncegate::{
    BoxError,
    domain::ScopeRule,
    gateway::{
        IdempotencyLayer,
        idempotency::{Settings, Shared},
    },
    ledger::{
        Begin, Begun, BoxFuture, KeyRules, Ledger, LedgerError,
        embedded::{self, Embedded},
    },
};
use tower::{Layer, ServiceExt, service_fn};

/// Has only the methods that the release required.
#[derive(Debug)]
struct Wrapped(Embedded);

impl Ledger for Wrapped {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        self.0.begin(begin)
    }

    fn change_rules(&self, rules: Arc<dyn KeyRules>) -> BoxFuture<'_, Result<(), BoxError>> {
        self.0.change_rules(rules)
    }

    fn health(&self) -> Result<(), LedgerError> {
        self.0.health()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.0.close()
    }
}

#[tokio::test]
async fn a_payment_runs_once_across_a_restart() {
    static EXECUTIONS: AtomicUsize = AtomicUsize::new(0);
    let folder = tempfile::tempdir().unwrap();
    let file = embedded::Settings::file(folder.path().join("ledger.redb"));
    for is_retry in [false, true] {
        let ledger: Arc<dyn Ledger> = Arc::new(Wrapped(Embedded::open(&file).unwrap()));
        let shared = Shared { gateway: "shop".into(), ..Shared::new(Arc::clone(&ledger)) };
        let scope = ScopeRule::headers([HeaderName::from_static("x-api-key")]);
        let settings = Settings { methods: vec![Method::PUT], ..Settings::new("payments", scope) };
        let pay = service_fn(async |_: Request<Full<Bytes>>| {
            EXECUTIONS.fetch_add(1, Ordering::Relaxed);
            Ok::<_, Infallible>(Response::new(Full::<Bytes>::from("paid")))
        });
        let pay = IdempotencyLayer::new(shared.clone(), settings).layer(pay);
        let request = Request::put("/").header("x-api-key", "shop").header("idempotency-key", "k");

        let response = pay.oneshot(request.body(Full::from("5 eur")).unwrap()).await.unwrap();

        assert_eq!(response.headers().contains_key("idempotent-replayed"), is_retry);
        assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), "paid");
        shared.arbiter.idle().await;
        ledger.close().await;
    }
    assert_eq!(EXECUTIONS.load(Ordering::Relaxed), 1);
}
