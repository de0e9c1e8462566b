//! The breaker tells the proxy which server has failed, so that payments can avoid that server.

use super::*;
use crate::call::{Delivery, FailedCall, Server};

/// Counts the failures that it is blamed for.
#[derive(Debug, Default)]
struct Blamed(AtomicU32);

impl Server for Blamed {
    fn count_failure(&self, _call: &FailedCall) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_first_failure_each_further_one_is_blamed_on_its_server() {
    let shop = Shop::new();
    shop.fail(1, &["a"], 500).await;

    for (key, status, failures) in [("paid", 201, 0), ("declined", 402, 0), ("failed", 500, 1)] {
        let server = Arc::new(Blamed::default());
        let chosen = Arc::clone(&server);
        let proxy = move |request: Request<Full<Bytes>>| {
            if let Some(delivery) = request.extensions().get::<Arc<Delivery>>() {
                delivery.set_server(|| Arc::clone(&chosen) as _);
            }
            Ok(Response::builder().status(status).body(Full::default()).unwrap())
        };

        shop.world.send_to(keyed(key, ""), proxy).await;

        assert_eq!(server.0.load(Ordering::SeqCst), failures, "{key}");
    }
}
