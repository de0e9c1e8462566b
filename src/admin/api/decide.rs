//! Decisions about unknown keys, and about stored failures. The audit log has each one, refused ones too.

use axum::{
    extract::{Request, State},
    response::Response,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, header::WARNING};
use oncegate_core::{
    domain::{FencingToken, KeyId, NoteKind, StoredResponse},
    header_value,
    telemetry::{Act, Audit},
};
use oncegate_ledger::{Amendment, DecideError, Entry, EraseError};
use oncegate_tower::message::decided;

use super::{
    super::{
        problem::{Code, Problem},
        types::{HoldReason, LookedAt, Release, Released, Resolve},
    },
    Answered, Api, answer, body,
    keys::PathKey,
    view,
    visitor::{Visitor, carry_out},
};

const NO_TOKEN: HeaderValue = HeaderValue::from_static(
    "299 oncegate \"send fencing_token, or the decision can apply to an attempt that you have not seen\"",
);

const MAY_BE_PAID: HeaderValue = HeaderValue::from_static(
    "299 oncegate \"the released response was a success, so the order can now be paid twice\"",
);

pub(super) async fn resolve(
    State(api): State<Api>,
    PathKey(key): PathKey,
    visitor: Visitor,
    request: Request,
) -> Answered {
    let Resolve { reason, actor, fencing_token, status, headers, body, body_base64 } =
        body::read(request.into_body()).await?;
    let decision =
        Audit { status: Some(status), ..visitor.audit(Act::Resolve, key, reason, actor)? };
    let mut response = response(status, headers, self::body(body, body_base64)?)?;
    if let Some(operator) = visitor.operator.filter(|_| visitor.signs) {
        response.note(NoteKind::DecidedBy, operator.as_bytes());
    }
    decide(api, decision, fencing_token, move |api, attempt| {
        store_answer(api, key, attempt, response)
    })
    .await
}

pub(super) async fn release(
    State(api): State<Api>,
    PathKey(key): PathKey,
    visitor: Visitor,
    request: Request,
) -> Answered {
    let Release { reason, actor, fencing_token, force, completed, confirm } =
        body::read(request.into_body()).await?;
    if force && completed {
        return Err(Problem::bad_request("write force or completed, not both"));
    }
    let action = if force { Act::Force } else { Act::Release };
    let decision = visitor.audit(action, key, reason, actor)?;
    if completed {
        // If this fails, so does the decision, and the audit log has that.
        let entry = api.operator.show(key).await.ok().flatten();
        let status = entry.as_ref().and_then(|it| Some(it.answer.as_ref()?.status.as_u16()));
        // Only the attempt that was read is known to be an event or an order.
        let is_order = entry.as_ref().is_some_and(|it| api.directory.is_order(it));
        let event = entry.filter(|it| is_order || api.directory.is_event(it)).map(|it| it.token);
        let free = move |api, attempt| free_completed(api, key, attempt, event);
        let mut response = decide(api, Audit { status, ..decision }, fencing_token, free).await?;
        if is_order && status.is_some_and(|it| it < 400) {
            response.headers_mut().append(WARNING, MAY_BE_PAID);
        }
        Ok(response)
    } else if force {
        decide(api, decision, fencing_token, move |api, attempt| take_lock(api, key, attempt)).await
    } else {
        let free = move |api, attempt| free_key(api, key, attempt, confirm);
        decide(api, decision, fencing_token, free).await
    }
}

/// Runs `work` for the attempt that the operator has looked at. It gets `None` if the key has no record.
async fn decide<F>(
    api: Api,
    decision: Audit,
    looked_at: LookedAt,
    work: impl FnOnce(Api, Option<FencingToken>) -> F,
) -> Answered
where
    F: Future<Output = Answered> + Send + 'static,
{
    let key = decision.key;
    let attempt = match looked_at {
        // A script meant to name an attempt, and failed to read its token.
        LookedAt::Named(None) if decision.action != Act::Force => {
            return Err(Problem::bad_request(
                "fencing_token: name the attempt that you looked at, as the key's `fencing_token` shows it",
            ));
        }
        LookedAt::Named(attempt) => attempt.map(FencingToken::new),
        // Nothing has changed if the client disconnects here.
        LookedAt::Current => match api.operator.show(key).await {
            Ok(entry) => entry.map(|entry| entry.token),
            Err(error) => return carry_out(decision, std::future::ready(Err(error.into()))).await,
        },
    };
    let is_implied = looked_at.is_current() && attempt.is_some();
    if is_implied {
        tracing::warn!(key_id = %key.logged(), "decision has no fencing_token, using the current attempt");
    }
    let mut response = carry_out(Audit { attempt, ..decision }, work(api.clone(), attempt)).await?;
    api.failures.note_decision();
    if is_implied {
        response.headers_mut().insert(WARNING, NO_TOKEN);
    }
    Ok(response)
}

async fn store_answer(
    api: Api,
    key: KeyId,
    attempt: Option<FencingToken>,
    response: StoredResponse,
) -> Answered {
    let record = api.operator.resolve(key, attempt.ok_or(DecideError::Absent)?, response).await?;
    let entry = Entry::completed(key, &record);
    Ok(answer(&view::explained(&entry, &*api.directory)))
}

async fn free_key(
    api: Api,
    key: KeyId,
    attempt: Option<FencingToken>,
    confirmed: Option<HoldReason>,
) -> Answered {
    let attempt = attempt.ok_or(DecideError::Absent)?;
    ensure_confirmed(&api, key, attempt, confirmed).await?;
    let released = api.operator.release(key, attempt).await;
    if let Err(DecideError::KeyChanged { .. }) = released {
        // The probe can have found something while the ledger waited for a holder that had vanished.
        ensure_confirmed(&api, key, attempt, confirmed).await?;
    }
    released?;
    Ok(absent(&key))
}

/// Fails if the release of this attempt is held back for more than a person has `confirmed`.
async fn ensure_confirmed(
    api: &Api,
    key: KeyId,
    attempt: FencingToken,
    confirmed: Option<HoldReason>,
) -> Result<(), Problem> {
    // The ledger refuses the release of any other attempt, and says why.
    let entry = api.operator.show(key).await?.filter(|entry| entry.token == attempt);
    let held = entry.and_then(|entry| view::held_release(&entry, &*api.directory));
    let Some(held) = held.filter(|held| confirmed < Some(held.reason)) else { return Ok(()) };
    Err(Problem::new(
        Code::ReleaseHeldBack,
        format_args!(
            "{}; look the payment up, and if it did not run, release this key by itself and confirm that",
            held.detail
        ),
    ))
}

fn absent(key: &KeyId) -> Response {
    answer(&Released { id: key.to_string(), state: Released::ABSENT.to_owned() })
}

async fn free_completed(
    api: Api,
    key: KeyId,
    attempt: Option<FencingToken>,
    event: Option<FencingToken>,
) -> Answered {
    let amendment = Amendment::ReleaseCompleted { is_event: event == attempt };
    match api.operator.amend(key, attempt.ok_or(DecideError::Absent)?, amendment).await {
        Ok(()) => Ok(absent(&key)),
        Err(EraseError::Decide(DecideError::Completed)) => Err(Problem::new(
            Code::KeyCompleted,
            "the key's response is final: only a stored 5xx, the 4xx of a first attempt, an order or an event of a webhook can be released",
        )),
        Err(EraseError::Unsupported(why)) => Err(Problem::new(Code::CannotRelease, why)),
        Err(EraseError::NotAnnounced(why)) => Err(Problem::new(
            Code::DecisionNotStored,
            format_args!(
                "the key is free, but other gateways may still replay its response from their memory; \
                 release it again, with its full id and its fencing token: {why}"
            ),
        )),
        Err(error @ (EraseError::NotCompleted | EraseError::Decide(_))) => Err(error.into()),
    }
}

async fn take_lock(api: Api, key: KeyId, attempt: Option<FencingToken>) -> Answered {
    let route = api.operator.show(key).await?.map(|entry| entry.origin.route);
    let max_call = api.directory.max_call(route.as_deref().unwrap_or_default());
    api.operator.force(key, attempt, max_call).await?;
    Ok(match api.operator.show(key).await? {
        Some(entry) => answer(&view::explained(&entry, &*api.directory)),
        None => absent(&key),
    })
}

fn body(text: Option<String>, base64: Option<String>) -> Result<Bytes, Problem> {
    let body = match (text, base64) {
        (Some(_), Some(_)) => {
            return Err(Problem::bad_request("write body or body_base64, not both"));
        }
        (Some(text), None) => Bytes::from(text),
        (None, Some(encoded)) => BASE64_STANDARD
            .decode(encoded)
            .map(Bytes::from)
            .map_err(|error| Problem::bad_request(format_args!("body_base64: {error}")))?,
        (None, None) => Bytes::new(),
    };
    decided::check_size(&body).map_err(|detail| Problem::new(Code::RequestTooLarge, detail))?;
    Ok(body)
}

fn response(
    status: u16,
    lines: Vec<(String, String)>,
    body: Bytes,
) -> Result<StoredResponse, Problem> {
    decided::check_lines("headers", lines.len()).map_err(Problem::bad_request)?;
    let mut headers = HeaderMap::new();
    for (name, value) in lines {
        let parsed = (name.parse::<HeaderName>(), header_value(&value));
        let (Ok(name), Ok(value)) = parsed else {
            return Err(Problem::bad_request(
                "headers: a name or value has characters that no header allows",
            ));
        };
        headers.append(name, value);
    }
    decided::response(status, headers, body).map_err(Problem::bad_request)
}
