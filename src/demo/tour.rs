//! The text that the demo prints: commands to try, and what they show.

use std::{net::SocketAddr, path::Path};

use crate::app::Addresses;

/// `text` replaces the names in braces.
const TOUR: &str = r#"The oncegate demo is running on loopback. It stores everything in memory. Ctrl-C stops it.

  console     http://{admin}/
  gateway     {scheme}://{gateway}
  payment API http://{api}   (runs a charge for each POST to /v1/charges;
              GET /executions counts them)

Paste these commands into a second terminal.

1. Send a charge. It runs: 201.

   curl -si {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-1' -d '{"amount": 1999, "currency": "eur"}'

2. Send it again. The gateway replays the response (Idempotent-Replayed: true). The API has
   run one charge:

   curl -si {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-1' -d '{"amount": 1999, "currency": "eur"}'
   curl -s http://{api}/executions

3. Use the same key with another amount. The gateway refuses it: 422 key-reused.

   curl -si {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-1' -d '{"amount": 1, "currency": "eur"}'

4. Send twenty equal charges at once. One runs, and all get the same response:

   seq 20 | xargs -P 20 -I{} curl -s {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-4' -H 'X-Demo: slow' -d '{"amount": 4, "currency": "eur"}'
   curl -s http://{api}/executions

5. The client hangs up after one second and gets nothing. The charge continues, and a retry gets
   its response:

   curl -si -m 1 {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-5' -H 'X-Demo: slow' -d '{"amount": 5, "currency": "eur"}'
   curl -si {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-5' -d '{"amount": 5, "currency": "eur"}'

6. The connection breaks after the API has charged: 502 upstream-interrupted. The gateway
   can't know that, so it does not run the retry: 409 outcome-unknown. The API ran once:

   curl -si {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-6' -H 'X-Demo: cut' -d '{"amount": 6, "currency": "eur"}'
   curl -si {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-6' -d '{"amount": 6, "currency": "eur"}'
   curl -s http://{api}/v1/charges

7. The API responds that it did nothing (503 with Retry-After). The retry runs:

   curl -si {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-7' -H 'X-Demo: busy' -d '{"amount": 7, "currency": "eur"}'
   curl -si {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-7' -d '{"amount": 7, "currency": "eur"}'

8. The key from step 6 needs a decision. The console shows it: http://{admin}/
   Commands show the same (oncegate keys --help), and the metrics:

   curl -s http://{admin}/metrics | grep '^oncegate_requests_total.*charges.* [1-9]'
   curl -s 'http://{admin}/api/v1/keys?state=unknown'

9. The API can look up what is under /v1/payments. After a broken connection, the gateway asks it, and
   the retry gets the payment: 201. The API ran once:

   curl -si {url}/v1/payments -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-9' -H 'X-Demo: cut' -d '{"amount": 9, "currency": "eur"}'
   curl -si {url}/v1/payments -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-9' -d '{"amount": 9, "currency": "eur"}'
   curl -s 'http://{api}/v1/payments?idempotency_key=order-9'

10. Under /v1/transfers, the API stores a receipt with each payment. It crashes once before its commit,
   and once after it. The gateway sends both requests again, and the client only sees 201. Each ran once:

   curl -si {url}/v1/transfers -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-10' -H 'X-Demo: crash-before' -d '{"amount": 10, "currency": "eur"}'
   curl -si {url}/v1/transfers -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-11' -H 'X-Demo: crash-after' -d '{"amount": 11, "currency": "eur"}'
   curl -s http://{api}/v1/transfers

11. A buyer clicks twice, and the browser sends no key. Sent straight to the API, that makes two charges.
   Through the gateway, both clicks get the same charge. After 30 seconds, an equal request runs again:

   seq 2 | xargs -P 2 -I{} curl -s http://{api}/checkout -b 'sessionid=buyer-1' -d '{"amount": 12, "currency": "eur"}'
   seq 2 | xargs -P 2 -I{} curl -s {url}/checkout -b 'sessionid=buyer-1' -d '{"amount": 12, "currency": "eur"}'
   curl -s http://{api}/v1/charges

"#;

/// What the demo prints if it sends requests itself. Then the tour's numbers would be wrong.
const WITH_TRAFFIC: &str = "The oncegate demo is running on loopback, and sends itself payments. It stores everything in memory.
Ctrl-C stops it.

  console     http://{admin}/
  gateway     http://{gateway}
  payment API http://{api}

Open the console in a browser. Some payments need a decision, because their connection broke. To find out
whether one ran, ask the API for its key:

   curl -s 'http://{api}/v1/payments?idempotency_key=order-1016'

";

pub(super) fn with_traffic(gateway: Addresses, api: SocketAddr) -> String {
    addressed(WITH_TRAFFIC, gateway, api)
}

/// With `certificate`, the gateway speaks HTTPS, and curl must trust this file.
pub(super) fn text(gateway: Addresses, api: SocketAddr, certificate: Option<&Path>) -> String {
    let (scheme, trust) = match certificate {
        Some(file) => ("https", format!("--cacert '{}' ", file.display())),
        None => ("http", String::new()),
    };
    let tour = TOUR.replace("{url}", &format!("{trust}{scheme}://{{gateway}}"));
    addressed(&tour.replace("{scheme}", scheme), gateway, api)
}

fn addressed(text: &str, gateway: Addresses, api: SocketAddr) -> String {
    text.replace("{gateway}", &gateway.public.to_string())
        .replace("{admin}", &gateway.admin.to_string())
        .replace("{api}", &api.to_string())
}
