//! A payment, its request, and what a client makes of a response.

use std::sync::Arc;

use http::{Request, Response, request::Builder};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    api::{Name, signature},
    features::{Duty, Naming},
    route::{Kind, Route},
};

#[derive(Clone, Debug)]
pub(super) struct Payment {
    pub(super) number: u32,
    pub(super) caller: String,
    pub(super) naming: Naming,
    pub(super) amount: u32,
    pub(super) is_forged: bool,
    /// Replaces the new key of each try.
    pub(super) kept_key: Option<u32>,
    /// The route at the time of its first request.
    pub(super) first: Arc<Route>,
}

/// What a client has after one try, in which it follows redirects and repeats a declined request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The API has answered this very request with this effect of this payment, counted from 1.
    Paid(u32),
    /// The gateway has answered with it.
    Replayed(u32),
    /// Another response of the API to this request, by its `result`.
    Answered(String),
    /// The gateway has replayed such a response.
    ReplayedAnswer(String),
    /// An error of the gateway, with its `code` and its `retry_same_key`.
    Refused(String, bool),
    /// A response that no client may ever get.
    Wrong(String),
}

pub(super) fn refused(code: &str, may_retry: bool) -> Outcome {
    Outcome::Refused(code.to_owned(), may_retry)
}

// === impl Payment ===

impl Payment {
    pub(super) fn name(&self) -> Name {
        (self.caller.clone(), self.number)
    }

    /// The kind of its first request.
    pub(super) fn kind(&self) -> Kind {
        self.first.kind(self.naming).unwrap()
    }

    /// Whether the gateway stores its first request.
    pub(super) fn is_stored(&self) -> bool {
        self.kind() != Kind::Unprotected && self.first.mode() == "protect"
    }

    fn order(&self) -> String {
        format!("order-{}", self.number)
    }

    fn token(&self) -> String {
        format!("token-of-{}", self.caller)
    }

    /// The key header of one `attempt`.
    pub(super) fn key_header(&self, attempt: u32) -> Option<String> {
        match self.naming {
            Naming::Header => Some(format!("key-{}", self.number)),
            Naming::Both => Some(self.order()),
            Naming::NewKeys => Some(format!("key-{}", self.kept_key.unwrap_or(attempt))),
            Naming::Source | Naming::Nothing => None,
        }
    }

    pub(super) fn body(&self, route: &Route) -> String {
        let order = if self.naming.has_order() && !route.has_order_in_path() {
            format!(r#""order":"{}","#, self.order())
        } else {
            String::new()
        };
        format!(r#"{{{order}"reference":"ref-{}","amount":{}}}"#, self.number, self.amount)
    }

    /// `version` is the first segment of the path.
    pub(super) fn request(&self, route: &Route, version: &str, attempt: u32) -> Builder {
        let cart = if route.has_order_in_path() { self.order() } else { "cart".to_owned() };
        let mut request = Request::post(format!("/{version}/{cart}/pay"))
            .header("x-payment", self.number)
            .header("x-account", &self.caller)
            .header("x-token", self.token())
            .header("cookie", format!("visit={attempt}; sessionid={}", self.caller));
        if let Some(key) = self.key_header(attempt) {
            request = request.header(route.key_header(), key);
        }
        if route.asks(Duty::ChecksSignatures) {
            let signed = if self.is_forged { String::new() } else { self.body(route) };
            request = request.header("x-signature", signature(signed.as_bytes()));
        }
        request
    }

    /// How an operator looks its key up.
    pub(super) fn lookup(&self, route: &Route) -> Value {
        let is_order = self.naming.has_order() && self.first.has("key.from");
        let mut key = if is_order { self.order() } else { self.key_header(0).unwrap_or_default() };
        if route.is("verifier", "unverified") {
            key = format!("{key}/{}", hex::encode(Sha256::digest(self.body(route))));
        }
        let scope = json!({ "X-Account": self.caller, "X-Token": self.token(), "cookie:sessionid": self.caller });
        json!({ "route": "pay", "key": key, "scope": scope })
    }

    /// Reads the response to the request with the id `call`. `replays_cookies` is `None` if either is right.
    pub(super) fn outcome(
        &self,
        response: &Response<Value>,
        call: &str,
        replays_cookies: Option<bool>,
    ) -> Outcome {
        let (headers, body) = (response.headers(), response.body());
        if headers.contains_key("idempotency-error-source") {
            return refused(body["code"].as_str().unwrap(), body["retry_same_key"] == true);
        }
        let wrong = |what: &str| Outcome::Wrong(format!("{what}: {response:?}"));
        let is_fresh = headers.get("x-call").is_some_and(|answered| answered == call);
        // What the probe has found has no headers of the lost response.
        let needs_cookie = match headers.get("x-call") {
            Some(_) if is_fresh => Some(true),
            Some(_) => replays_cookies,
            None => Some(false),
        };
        if needs_cookie.is_some_and(|needed| needed != headers.contains_key("set-cookie")) {
            return wrong("the cookie is missing, or must not be there");
        }
        if !is_fresh && !headers.contains_key("idempotent-replayed") {
            return wrong("a replay without its header");
        }
        if headers.contains_key("idempotency-receipt") {
            return wrong("the client sees the receipt");
        }
        let Some(effect) = body["effect"].as_u64() else {
            let result = body["result"].as_str().unwrap_or_default().to_owned();
            return if is_fresh {
                Outcome::Answered(result)
            } else {
                Outcome::ReplayedAnswer(result)
            };
        };
        if response.status() != 201
            || body["caller"] != self.caller
            || body["payment"] != self.number
        {
            return wrong("the response of another payment");
        }
        let effect = effect.try_into().unwrap();
        if is_fresh { Outcome::Paid(effect) } else { Outcome::Replayed(effect) }
    }
}
