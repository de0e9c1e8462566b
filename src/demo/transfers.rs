//! The part of the sample API that keeps receipts. Its lock plays the part of a database's transaction.
//!
//! `X-Demo: crash-before` breaks the connection before the commit, and `crash-after` after it. Each does so
//! once for a receipt. With `slow`, a transfer responds three seconds after its commit.
//! `GET` shows what happened to each request.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use axum::{
    Router,
    extract::State,
    response::{IntoResponse, Response},
    routing::post,
};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode};
use oncegate_core::domain::Receipt;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::api::{Order, SLOW, cut, json};

#[derive(Default)]
struct Database {
    /// The transfer of each caller and receipt.
    receipts: HashMap<(Option<HeaderValue>, HeaderValue), Value>,
    crashed: HashSet<HeaderValue>,
    history: Vec<String>,
}

type Shared = Arc<Mutex<Database>>;

pub(super) fn router() -> Router {
    Router::new().route("/v1/transfers", post(transfer).get(history)).with_state(Shared::default())
}

async fn transfer(State(database): State<Shared>, headers: HeaderMap, body: Bytes) -> Response {
    let Some(receipt) = headers.get(Receipt::HEADER) else {
        return (StatusCode::BAD_REQUEST, "send transfers through the gateway\n").into_response();
    };
    let mut response = match Order::read(&body) {
        Ok(order) => {
            let mut database = database.lock();
            database.transfer(&order, receipt, &headers)
        }
        Err(refusal) => refusal.into_response(),
    };
    let is_new = !response.headers().contains_key(Receipt::REPLAYED);
    if is_new && headers.get("x-demo").is_some_and(|it| it == "slow") {
        tokio::time::sleep(SLOW).await;
    }
    response.headers_mut().insert(Receipt::HEADER, receipt.clone());
    response
}

async fn history(State(database): State<Shared>) -> String {
    database.lock().history.concat()
}

// === impl Database ===

impl Database {
    fn transfer(
        &mut self,
        Order { amount, currency }: &Order,
        receipt: &HeaderValue,
        headers: &HeaderMap,
    ) -> Response {
        let row = (headers.get("x-api-key").cloned(), receipt.clone());
        let mut note = |what: &str| self.history.push(format!("amount {amount}: {what}\n"));
        if let Some(transfer) = self.receipts.get(&row) {
            note("found the receipt, and returned its response");
            return (StatusCode::CREATED, [(Receipt::REPLAYED, "true")], json(transfer))
                .into_response();
        }
        let mut crashes = |when| {
            headers.get("x-demo").is_some_and(|it| it == when)
                && self.crashed.insert(receipt.clone())
        };
        if crashes("crash-before") {
            note("crashed before the commit");
            return cut();
        }
        let id = format!("tr_{}", self.receipts.len() + 1);
        let transfer = json!({ "id": id, "amount": amount, "currency": currency });
        note(&format!("committed {id} with its receipt"));
        self.receipts.insert(row, transfer.clone());
        if crashes("crash-after") {
            note("crashed after the commit");
            return cut();
        }
        (StatusCode::CREATED, json(&transfer)).into_response()
    }
}
