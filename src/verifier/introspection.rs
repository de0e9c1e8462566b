//! Asks the issuer about the token of each request (RFC 7662).

use base64::{Engine, prelude::BASE64_STANDARD};
use http::{HeaderValue, Method, Request, StatusCode, header, request::Parts};
use oncegate_core::domain::Json;

use super::{
    Refusal,
    bearer::{self, Binding, Lifetime},
    claims::Claims,
    flaw::Flaw,
    service::{Outage, Service},
    settings::Introspection,
};

pub(super) struct Introspector {
    settings: Introspection,
    authorization: HeaderValue,
    service: Service,
}

// === impl Introspector ===

impl Introspector {
    pub(super) fn new(settings: &Introspection, service: Service) -> Self {
        // OAuth encodes both parts before Basic does (RFC 6749 section 2.3.1).
        let pair = [settings.client_id.as_bytes(), settings.client_secret.expose()].map(encode);
        let line = format!("Basic {}", BASE64_STANDARD.encode(pair.join(":")));
        let mut authorization = HeaderValue::try_from(line).expect("headers allow base64");
        authorization.set_sensitive(true);
        Self { settings: settings.clone(), authorization, service }
    }

    pub(super) async fn verify(&self, head: &Parts) -> Result<Claims, Refusal> {
        let claims = self.ask(bearer::token(head, None)?).await;
        let claims = claims.map_err(|outage| self.service.report(&outage))?;
        bearer::ensure(claims["active"] == Json::Bool(true), Flaw::Inactive)?;
        // Some issuers call each token active that they have not revoked.
        Lifetime::of(&claims, false)?.check(self.service.now())?;
        bearer::check_purpose(&claims, &self.settings.audiences)?;
        Binding::of(&claims)?.check(head)?;
        Ok(Claims::Json(claims))
    }

    pub(super) async fn examine(&self) -> Result<String, String> {
        match self.ask(b"oncegate-doctor").await {
            Ok(claims) if claims["active"] == Json::Bool(true) => {
                Err("the service calls an invented token active".into())
            }
            Ok(_) => Ok("the service accepts the client, and refuses an invented token".into()),
            Err(outage @ Outage::Status(_)) => {
                Err(format!("{outage}; check `url`, `client_id` and `client_secret`"))
            }
            Err(outage) => Err(outage.to_string()),
        }
    }

    async fn ask(&self, token: &[u8]) -> Result<Json, Outage> {
        let form = format!("token={}&token_type_hint=access_token", encode(token));
        let mut request = Request::new(form.into());
        *request.method_mut() = Method::POST;
        request.headers_mut().extend([
            (header::AUTHORIZATION, self.authorization.clone()),
            (header::ACCEPT, HeaderValue::from_static("application/json")),
            (header::CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded")),
        ]);
        let response = self.service.ask(&self.settings.url, request).await?;
        if response.status() != StatusCode::OK {
            return Err(Outage::Status(response.status()));
        }
        let claims = Json::parse(response.body());
        let claims = claims.filter(|claims| matches!(claims["active"], Json::Bool(_)));
        claims.ok_or(Outage::Malformed("a JSON object with the boolean `active`"))
    }
}

fn encode(bytes: &[u8]) -> String {
    form_urlencoded::byte_serialize(bytes).collect()
}
