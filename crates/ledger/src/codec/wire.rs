//! The structs that are written. A change of the domain's types never changes what is stored.
//!
//! Structs never change. Enums get new variants at their end only. A value with a new variant has a
//! [higher version](Value::extension), so that older builds refuse it.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::StatusCode;
use oncegate_core::domain::{
    self, AttemptId, BodyPlace, FencingToken, NoteKind, Retention, StoredResponse, Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    DecodeError, EXTENDED, SEALED, Stored, WITH_REQUEST,
    head::{self, Lines, phrase},
    origin::StoredOrigin,
    raw::Raw,
    recipe::StoredRecipe,
    request::ClientRequest,
    sealed::envelope,
};

#[derive(Serialize, Deserialize)]
pub(super) enum Value<'a> {
    #[serde(borrow)]
    Intent(Intent<'a>),
    #[serde(borrow)]
    Completed(Record<'a>),
    /// With the reason phrase of a status that has no standard one.
    CompletedWithReason(#[serde(borrow)] Record<'a>, #[serde(borrow)] Raw<'a>),
    /// With the time after which its call has ended, because that can go on without the lock.
    SettlingIntent(#[serde(borrow)] Intent<'a>, Duration),
    /// With a reason phrase if it needs one, and a body that is stored elsewhere.
    CompletedApart(#[serde(borrow)] Record<'a>, #[serde(borrow)] Option<Raw<'a>>, Place),
    /// With the time of a `SettlingIntent` if it is one, and the client's request.
    IntentWithRequest(
        #[serde(borrow)] Intent<'a>,
        Option<Duration>,
        #[serde(borrow)] ClientRequest<'a>,
    ),
    /// With the envelope of its encrypted head, and the place of a body that is stored elsewhere.
    Sealed(#[serde(borrow)] Record<'a>, #[serde(borrow)] Raw<'a>, Option<Place>),
}

/// Where a large body is.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Place {
    id: AttemptId,
    length: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Intent<'a> {
    attempt_id: AttemptId,
    attempt: u32,
    token: u64,
    may_have_run: bool,
    #[serde(borrow)]
    fingerprint: Fingerprint<'a>,
    completed_for: Duration,
    unknown_for: Option<Duration>,
    #[serde(borrow)]
    origin: StoredOrigin<'a>,
    begun_at: u64,
    ended_at: Option<u64>,
    cause: Option<Cause>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Record<'a> {
    attempt_id: AttemptId,
    attempt: u32,
    token: u64,
    #[serde(borrow)]
    fingerprint: Fingerprint<'a>,
    #[serde(borrow)]
    origin: StoredOrigin<'a>,
    completed_at: u64,
    expires_at: u64,
    status: u16,
    #[serde(borrow)]
    headers: Lines<'a>,
    /// `None` for a tombstone.
    #[serde(borrow)]
    body: Option<Raw<'a>>,
}

#[derive(Serialize, Deserialize)]
struct Fingerprint<'a> {
    #[serde(borrow)]
    recipe: StoredRecipe<'a>,
    digest: [u8; 32],
}

#[derive(Serialize, Deserialize)]
enum Cause {
    Interrupted,
    TimedOut,
    Status(u16),
    SessionLost,
    Stopped,
    HolderGone,
    InUse,
}

// === impl Value ===

impl<'a> Value<'a> {
    pub(super) fn of_intent(
        intent: &'a domain::Intent,
        annex: &str,
        ended_at: Option<Timestamp>,
    ) -> Self {
        let value = Intent {
            attempt_id: intent.attempt_id,
            attempt: intent.attempt,
            token: intent.token.get(),
            may_have_run: intent.may_have_run,
            fingerprint: Fingerprint::of(&intent.fingerprint),
            completed_for: intent.retention.completed,
            unknown_for: intent.retention.unknown,
            origin: StoredOrigin::of(&intent.origin),
            begun_at: intent.begun_at.as_millis(),
            ended_at: ended_at.map(Timestamp::as_millis),
            cause: intent.cause.map(Cause::of),
        };
        match (ClientRequest::of(intent, annex), intent.settles_within) {
            (Some(request), time) => Self::IntentWithRequest(value, time, request),
            (None, None) => Self::Intent(value),
            (None, Some(time)) => Self::SettlingIntent(value, time),
        }
    }

    pub(super) fn of_record(record: &'a domain::Record) -> Self {
        let response = &record.response;
        let completed = Record {
            attempt_id: record.attempt_id,
            attempt: record.attempt,
            token: record.token.get(),
            fingerprint: Fingerprint::of(&record.fingerprint),
            origin: StoredOrigin::of(&record.origin),
            completed_at: record.completed_at.as_millis(),
            expires_at: record.expires_at.as_millis(),
            status: response.status.as_u16(),
            headers: head::lines(response),
            body: match &response.body {
                domain::StoredBody::Kept(body) => Some(Raw(body)),
                domain::StoredBody::Dropped | domain::StoredBody::Apart(_) => None,
            },
        };
        let place = match response.body {
            domain::StoredBody::Apart(it) => Some(Place { id: it.id, length: it.length as u64 }),
            domain::StoredBody::Kept(_) | domain::StoredBody::Dropped => None,
        };
        match (envelope(response), place, head::reason(response)) {
            (Some(envelope), place, _) => Self::Sealed(completed, Raw(envelope), place),
            (None, Some(place), reason) => Self::CompletedApart(completed, reason, place),
            (None, None, Some(reason)) => Self::CompletedWithReason(completed, reason),
            (None, None, None) => Self::Completed(completed),
        }
    }

    /// What it adds to the version because of a variant that the first builds do not know.
    pub(super) fn extension(&self) -> u8 {
        match self {
            Self::Intent(Intent { cause: Some(Cause::InUse), .. })
            | Self::CompletedWithReason(..)
            | Self::SettlingIntent(..)
            | Self::CompletedApart(..) => EXTENDED,
            Self::Intent(_) | Self::Completed(_) => 0,
            Self::IntentWithRequest(..) => WITH_REQUEST,
            Self::Sealed(..) => SEALED,
        }
    }

    /// `whole` owns the memory of the borrowed parts.
    pub(super) fn into_stored(self, whole: &Bytes) -> Result<Stored, DecodeError> {
        match self {
            Self::Intent(intent) => intent.into_stored(None, None),
            Self::SettlingIntent(intent, time) => intent.into_stored(Some(time), None),
            Self::IntentWithRequest(intent, time, request) => {
                intent.into_stored(time, Some(request))
            }
            Self::Completed(record) => record.into_domain(whole, None, None).map(Stored::Completed),
            Self::CompletedWithReason(record, reason) => {
                record.into_domain(whole, Some(&reason), None).map(Stored::Completed)
            }
            Self::CompletedApart(record, reason, place) => {
                record.into_domain(whole, reason.as_ref(), Some(place)).map(Stored::Completed)
            }
            Self::Sealed(record, envelope, place) => {
                let mut record = record.into_domain(whole, None, place)?;
                record.response.note(NoteKind::Sealed, envelope.0);
                Ok(Stored::Completed(record))
            }
        }
    }
}

// === impl Intent ===

impl Intent<'_> {
    fn into_stored(
        self,
        settles_within: Option<Duration>,
        request: Option<ClientRequest<'_>>,
    ) -> Result<Stored, DecodeError> {
        let ended_at = self.ended_at.map(Timestamp::from_millis);
        let (request, annex) = request.map_or_default(ClientRequest::into_domain);
        let intent = domain::Intent {
            attempt_id: self.attempt_id,
            attempt: self.attempt,
            token: FencingToken::new(self.token),
            may_have_run: self.may_have_run,
            fingerprint: self.fingerprint.into_domain()?,
            retention: Retention { completed: self.completed_for, unknown: self.unknown_for },
            settles_within,
            origin: self.origin.into_domain(),
            request,
            annex,
            begun_at: Timestamp::from_millis(self.begun_at),
            cause: self.cause.map(Cause::into_domain),
        };
        Ok(Stored::Intent { intent, ended_at })
    }
}

// === impl Record ===

impl Record<'_> {
    fn into_domain(
        self,
        whole: &Bytes,
        reason: Option<&Raw<'_>>,
        place: Option<Place>,
    ) -> Result<domain::Record, DecodeError> {
        let reason = reason.map(phrase).transpose()?;
        let (headers, notes) = head::read(self.headers)?;
        let status = StatusCode::from_u16(self.status)
            .map_err(|_invalid| DecodeError::Corrupt("the status"))?;
        let body = match (place, self.body) {
            (Some(Place { id, length }), _) => {
                let length = usize::try_from(length)
                    .map_err(|_too_large| DecodeError::Corrupt("the length of the body"))?;
                domain::StoredBody::Apart(BodyPlace { id, length })
            }
            (None, Some(body)) => domain::StoredBody::Kept(whole.slice_ref(body.0)),
            (None, None) => domain::StoredBody::Dropped,
        };
        Ok(domain::Record {
            attempt_id: self.attempt_id,
            attempt: self.attempt,
            token: FencingToken::new(self.token),
            fingerprint: self.fingerprint.into_domain()?,
            origin: self.origin.into_domain(),
            response: StoredResponse { status, reason, headers, body, notes },
            name: None,
            completed_at: Timestamp::from_millis(self.completed_at),
            expires_at: Timestamp::from_millis(self.expires_at),
        })
    }
}

// === impl Fingerprint ===

impl<'a> Fingerprint<'a> {
    fn of(fingerprint: &'a domain::Fingerprint) -> Self {
        Self { recipe: StoredRecipe::of(&fingerprint.recipe), digest: fingerprint.digest }
    }

    fn into_domain(self) -> Result<domain::Fingerprint, DecodeError> {
        let recipe = Arc::new(self.recipe.into_domain()?);
        Ok(domain::Fingerprint { recipe, digest: self.digest, outline: None })
    }
}

// === impl Cause ===

impl Cause {
    fn of(cause: domain::Cause) -> Self {
        match cause {
            domain::Cause::Interrupted => Self::Interrupted,
            domain::Cause::TimedOut => Self::TimedOut,
            domain::Cause::Status(status) => Self::Status(status),
            domain::Cause::SessionLost => Self::SessionLost,
            domain::Cause::Stopped => Self::Stopped,
            domain::Cause::HolderGone => Self::HolderGone,
            domain::Cause::InUse => Self::InUse,
        }
    }

    fn into_domain(self) -> domain::Cause {
        match self {
            Self::Interrupted => domain::Cause::Interrupted,
            Self::TimedOut => domain::Cause::TimedOut,
            Self::Status(status) => domain::Cause::Status(status),
            Self::SessionLost => domain::Cause::SessionLost,
            Self::Stopped => domain::Cause::Stopped,
            Self::HolderGone => domain::Cause::HolderGone,
            Self::InUse => domain::Cause::InUse,
        }
    }
}
