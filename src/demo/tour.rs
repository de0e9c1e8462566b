//! The text that the demo prints: commands to try, and what they show.

use std::{net::SocketAddr, path::Path};

use crate::app::Addresses;

/// Where the demo's keys are in ZooKeeper.
#[derive(Clone, Copy)]
pub(super) struct Znodes<'a> {
    pub(super) servers: &'a str,
    pub(super) root: &'a str,
    /// The znode of the key in [`LOCK`].
    pub(super) key: &'a str,
}

/// The functions below replace the names in braces.
const TOUR: &str = r#"The oncegate demo is running on loopback. It stores everything in {store}. Ctrl-C stops it.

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
const WITH_TRAFFIC: &str = "The oncegate demo is running on loopback, and sends itself payments. It stores everything in {store}.
Ctrl-C stops it.

  console     http://{admin}/
  gateway     http://{gateway}
  payment API http://{api}

Open the console in a browser. Some payments need a decision, because their connection broke. To find out
whether one ran, ask the API for its key:

   curl -s 'http://{api}/v1/payments?idempotency_key=order-1016'

";

/// Follows either text if the demo uses ZooKeeper.
const LOCK: &str = r#"See a key's lock in ZooKeeper. The demo writes only below {root}, and deletes
that znode when it stops. The first line adds the folder in which Debian has zkCli.sh.

   PATH=$PATH:/usr/share/zookeeper/bin
   KEY={key}

Paste these two lines together. The API holds the charge for up to 25 seconds. In that time, the key
has a lock and a record: [_c_…-lock-0000000000, record]

   curl -s {url}/v1/charges -H 'X-Api-Key: shop-1' -H 'Idempotency-Key: order-lock' -H 'X-Demo: hold' -d '{"amount": 13, "currency": "eur"}' &
   sleep 1; zkCli.sh -server '{servers}' ls $KEY

Let the API respond. The lock is gone, and the record has the response:

   curl -s -X POST http://{api}/release; wait $!
   zkCli.sh -server '{servers}' ls $KEY
   zkCli.sh -server '{servers}' get $KEY/record

"#;

/// The text for [`addressed`].
pub(super) fn template(has_traffic: bool, znodes: Option<Znodes<'_>>) -> String {
    let text = if has_traffic { WITH_TRAFFIC } else { TOUR };
    let Some(Znodes { servers, root, key }) = znodes else {
        return text.replace("{store}", "memory");
    };
    let lock = LOCK.replace("{root}", root).replace("{key}", key).replace("{servers}", servers);
    text.replace("{store}", "ZooKeeper") + &lock
}

/// With `certificate`, the gateway speaks HTTPS, and curl must trust this file.
pub(super) fn addressed(
    text: &str,
    gateway: Addresses,
    api: SocketAddr,
    certificate: Option<&Path>,
) -> String {
    let (scheme, trust) = match certificate {
        Some(file) => ("https", format!("--cacert '{}' ", file.display())),
        None => ("http", String::new()),
    };
    text.replace("{url}", &format!("{trust}{scheme}://{{gateway}}"))
        .replace("{scheme}", scheme)
        .replace("{gateway}", &gateway.public.to_string())
        .replace("{admin}", &gateway.admin.to_string())
        .replace("{api}", &api.to_string())
}
