//! Sends a little varied traffic, so that the console has something to show.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use http::{Method, Request};
use oncegate_core::BoxError;
use tokio::time::{sleep, timeout};

use crate::client;

/// What happens to an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Story {
    /// The customer pays.
    Paid,
    /// The client retries, and gets the stored answer.
    Retried,
    /// Three equal requests meet. One runs, and the others get its answer.
    Together,
    /// The customer clicks twice, and each click gets a new key. Both run.
    Twice,
    /// The key comes with another amount, and is refused.
    Reused,
    /// The API is busy and does nothing. The retry runs.
    Busy,
    /// Somebody only reads.
    Read,
    /// The connection breaks, but the gateway asks the API what happened.
    Settled,
    /// The connection breaks after the API has charged. A person must decide.
    Cut,
    /// The connection breaks before the API has charged. A person must decide.
    Lost,
}

/// One order, and where it is sent.
#[derive(Clone, Copy, Debug)]
struct Order {
    gateway: SocketAddr,
    number: u64,
    /// Follows the order's number in its key.
    suffix: &'static str,
}

/// Between two orders. The pause slowly grows to twice this length and shrinks again, so that the charts
/// have a shape.
const MIN_PAUSE: Duration = Duration::from_millis(120);

/// Orders from the longest pause to the shortest.
const HALF_WAVE: u32 = 1000;

/// For one request.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Bytes of an answer's body.
const MAX_ANSWER: usize = 16 << 20;

const CHARGES: &str = "/v1/charges";
/// The gateway can ask the API about these.
const PAYMENTS: &str = "/v1/payments";

/// Sends until its future is dropped.
pub(super) async fn run(gateway: SocketAddr) {
    for number in 1..=u64::MAX {
        // Failures are part of the traffic, and the console shows them.
        tokio::spawn(async move { Order { gateway, number, suffix: "" }.play().await.ok() });
        let half = u64::from(HALF_WAVE);
        let height = u32::try_from((number % (2 * half)).abs_diff(half)).unwrap_or(0);
        sleep(MIN_PAUSE + MIN_PAUSE * height / HALF_WAVE).await;
    }
}

// === impl Story ===

impl Story {
    const fn of(number: u64) -> Self {
        match number {
            // Rarer and rarer, so that they don't pile up: 16, 64, 256 and so on.
            16.. if number.is_power_of_two() && number.trailing_zeros().is_multiple_of(4) => {
                Self::Cut
            }
            16.. if number.is_power_of_two() && number.trailing_zeros() % 4 == 2 => Self::Lost,
            _ if number % 150 == 70 => Self::Settled,
            _ if number % 40 == 21 => Self::Together,
            _ if number % 200 == 50 => Self::Twice,
            _ if number % 90 == 33 => Self::Reused,
            _ if number % 70 == 45 => Self::Busy,
            _ if number.is_multiple_of(6) => Self::Read,
            _ if number % 7 == 3 => Self::Retried,
            _ => Self::Paid,
        }
    }
}

// === impl Order ===

impl Order {
    async fn play(self) -> Result<(), BoxError> {
        let amount = 500 + self.number * 37 % 9500;
        let path = if self.number.is_multiple_of(3) { PAYMENTS } else { CHARGES };
        match Story::of(self.number) {
            Story::Paid => self.pay(path, "real", amount).await,
            Story::Retried => {
                self.pay(path, "real", amount).await?;
                self.pay(path, "real", amount).await
            }
            Story::Together => {
                let pay = || self.pay(path, "real", amount);
                tokio::try_join!(pay(), pay(), pay()).map(|_| ())
            }
            Story::Twice => {
                self.pay(path, "real", amount).await?;
                Self { suffix: "-again", ..self }.pay(path, "real", amount).await
            }
            Story::Reused => {
                self.pay(path, "real", amount).await?;
                self.pay(path, "real", amount + 1).await
            }
            Story::Busy => {
                self.pay(path, "busy", amount).await?;
                self.pay(path, "real", amount).await
            }
            Story::Read => self.send(Method::GET, CHARGES, "", Bytes::new()).await,
            Story::Settled => {
                self.pay(PAYMENTS, "cut", amount).await?;
                self.pay(PAYMENTS, "", amount).await
            }
            Story::Cut => {
                self.pay(CHARGES, "cut", amount).await?;
                self.pay(CHARGES, "", amount).await
            }
            Story::Lost => self.pay(PAYMENTS, "lost", amount).await,
        }
    }

    async fn pay(self, path: &str, effect: &str, amount: u64) -> Result<(), BoxError> {
        let order = 1000 + self.number;
        let body = format!(r#"{{"order": "{order}", "amount": {amount}, "currency": "eur"}}"#);
        self.send(Method::POST, path, effect, body.into()).await
    }

    /// Sends a request on a connection of its own, and reads the whole answer.
    async fn send(
        self,
        method: Method,
        path: &str,
        effect: &str,
        body: Bytes,
    ) -> Result<(), BoxError> {
        let request = Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", self.gateway))
            .header("x-api-key", format!("shop-{}", self.number % 3 + 1))
            .header("idempotency-key", format!("order-{}{}", 1000 + self.number, self.suffix))
            .header("x-demo", effect)
            .body(body)?;
        timeout(TIMEOUT, client::send(request, MAX_ANSWER)).await?.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minute_has_every_story_but_leaves_few_keys_for_a_person() {
        let minute: Vec<Story> = (1..400).map(Story::of).collect();
        let times = |story| minute.iter().filter(|it| **it == story).count();
        for story in [
            Story::Paid,
            Story::Retried,
            Story::Together,
            Story::Twice,
            Story::Reused,
            Story::Busy,
            Story::Read,
            Story::Settled,
        ] {
            assert!(times(story) > 1, "{story:?}");
        }
        assert_eq!((times(Story::Cut), times(Story::Lost)), (2, 1));
    }
}
