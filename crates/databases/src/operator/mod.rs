//! What an operator sees and does, through the admin API or a command. No payment passes through here.
//!
//! This file serves the admin API of a running gateway.
//!
//! | file | job |
//! |---|---|
//! | `decide.rs` | Releases or resolves a key, as one change by version. |
//! | `erase.rs` | Erases or releases a response, and makes all gateways empty their replay caches. |
//! | `list.rs`, `ranked.rs`, `search.rs` | List and search the keys. |
//! | `admin.rs` | Runs `ledger init`, `accept-loss` and `rebind`, which need no session. |
//! | `examine.rs` | Checks the ledger for `doctor`. |
//! | `transfer.rs`, `patience.rs` | Export and import the ledger for a move. |

pub(crate) mod admin;
mod decide;
mod erase;
pub(crate) mod examine;
mod list;
mod patience;
pub(crate) mod ranked;
mod search;
mod transfer;

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use oncegate_core::domain::{FencingToken, KeyId, Probed, Record, StoredResponse};
use oncegate_ledger::{
    Amendment, BoxFuture, Counts, DecideError, Entry, EraseError, Ledger, LedgerError,
    LedgerStatus, ListError, Operator, Page, Query, Server, SessionView, UnknownIds,
    codec::encode_note,
    lifecycle::{
        decide::{decidable, ensure_forceable, ensure_releasable, ensure_unseen, sighted},
        state::State,
    },
};

use self::{
    decide::decide,
    erase::{erase, release_completed},
};
use crate::{
    Shared,
    keys::{sweep, watch},
    store::{
        rows::{self, Holder},
        value,
    },
};

impl Operator for Shared {
    fn list(&self, query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        self.run(|core| list::list(core, query))
    }

    fn scan(&self, query: Query) -> BoxFuture<'_, Result<Page, ListError>> {
        match query.state {
            Some(_) => self.list(query),
            None if self.core.settings.driver.is_kept_by_age() => {
                self.run(|core| search::newest_first(core, query))
            }
            None => self.run(|core| list::scan(core, query)),
        }
    }

    fn show(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Entry>, LedgerError>> {
        self.run(|core| list::show(core, key))
    }

    fn between(&self, first: KeyId, last: KeyId) -> BoxFuture<'_, Result<Vec<KeyId>, LedgerError>> {
        self.run(|core| list::between(core, first, last))
    }

    fn resolve(
        &self,
        key: KeyId,
        attempt: FencingToken,
        answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        self.run(|core| {
            decide(core, key, move |core, state| {
                let unknown = decidable(state, Some(attempt))?;
                let record = unknown.intent.complete(answer.clone(), core.time.latest());
                Ok((Some(value::of_record(&core.settings, &key, &record)), Arc::new(record)))
            })
        })
    }

    fn release(&self, key: KeyId, attempt: FencingToken) -> BoxFuture<'_, Result<(), DecideError>> {
        self.run(|core| {
            decide(core, key, move |core, state| {
                let unknown = decidable(state, Some(attempt))?;
                ensure_releasable(&unknown, core.time.earliest().since(unknown.intent.begun_at))?;
                Ok((None, ()))
            })
        })
    }

    fn force(
        &self,
        key: KeyId,
        attempt: Option<FencingToken>,
        longest_call: Duration,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        self.run(|core| {
            decide(core, key, move |core, state| {
                let State::InProgress(intent) = state else {
                    return Err(decidable(state, attempt).err().unwrap_or(DecideError::NotHeld));
                };
                DecideError::unless_same(attempt, intent.token)?;
                let age = core.time.earliest().since(intent.begun_at);
                ensure_forceable(age, longest_call, value::longest_lease(&core.settings))?;
                Ok((
                    Some(value::of_intent(&core.settings, &key, (&intent, None), Holder::None)),
                    (),
                ))
            })
        })
    }

    fn erase(&self, key: KeyId) -> BoxFuture<'_, Result<Entry, EraseError>> {
        self.run(|core| erase(core, key))
    }

    fn amend(
        &self,
        key: KeyId,
        attempt: FencingToken,
        amendment: Amendment,
    ) -> BoxFuture<'_, Result<(), EraseError>> {
        match amendment {
            Amendment::Sighted => self.run(|core| {
                decide(core, key, move |core, state| {
                    let unknown = decidable(state, Some(attempt))?;
                    // Its holder would write its own copy of the intent when it comes back.
                    let age = core.time.earliest().since(unknown.intent.begun_at);
                    ensure_releasable(&unknown, age)?;
                    let value = (&sighted(unknown.intent), unknown.ended_at);
                    Ok((Some(value::of_intent(&core.settings, &key, value, Holder::None)), ()))
                })
            }),
            Amendment::ReleaseUnseen(after) => self.run(|core| {
                decide(core, key, move |core, state| {
                    let unknown = decidable(state, Some(attempt))?;
                    ensure_unseen(&unknown, core.time.earliest().since(unknown.since()), after)?;
                    Ok((None, ()))
                })
            }),
            Amendment::ReleaseCompleted { is_event } => {
                self.run(|core| release_completed(core, key, attempt, is_event))
            }
        }
    }

    fn note(
        &self,
        key: KeyId,
        attempt: FencingToken,
        probed: Probed,
    ) -> BoxFuture<'_, Result<(), DecideError>> {
        let (name, note) = (rows::note_name(&key), encode_note(attempt, probed).into());
        Box::pin(async { Ok(watch::replace(&self.core, name, note, rows::NOTE_KEPT).await?) })
    }

    fn is_on_duty(&self) -> BoxFuture<'_, Result<bool, LedgerError>> {
        Box::pin(std::future::ready(Ok(self.core.seen().is_sweeper)))
    }

    fn is_duty_in_doubt(&self) -> bool {
        self.core.sweeping.is_in_doubt()
    }

    fn unknown_ids(&self) -> BoxFuture<'_, Result<UnknownIds, LedgerError>> {
        self.run(async |core| {
            // The status page asks, and must not wait for a ledger that is down.
            core.usable()?;
            sweep::unknown(core).await
        })
    }

    fn watched(&self, days: u32) -> BoxFuture<'_, Result<Vec<Counts>, LedgerError>> {
        self.run(|core| watch::watched(core, days))
    }

    fn describe(&self) -> BoxFuture<'_, LedgerStatus> {
        let (core, driver) = (&self.core, &self.core.settings.driver);
        let trouble = self.health().err().map(|error| error.to_string());
        let sessions = core.lanes.iter().enumerate().filter_map(|(slot, lane)| {
            let (session, _) = lane.contact.borrow().clone()?;
            Some(SessionView {
                slot,
                id: session.0.cast_signed(),
                timeout: core.settings.options.session_timeout,
                lease: lane.lease.borrow().as_ref().and_then(|it| it.left()).unwrap_or_default(),
                is_connected: true,
                attempts: lane.holds.load(Ordering::Relaxed),
            })
        });
        let sessions: Vec<_> = sessions.collect();
        // Only the server that takes the writes is asked about itself.
        let servers = match core.seen().status.clone().filter(|_| !sessions.is_empty()) {
            Some((status, round_trip)) => vec![Server {
                address: status.address,
                mode: Some("primary".to_owned()),
                version: Some(status.release),
                round_trip: Some(round_trip),
                trouble: None,
            }],
            None => driver
                .servers()
                .iter()
                .map(|address| Server {
                    address: address.clone(),
                    mode: None,
                    version: None,
                    round_trip: None,
                    trouble: trouble.clone(),
                })
                .collect(),
        };
        let place = format!("{} at {}", driver.place(), driver.servers().join(","));
        Box::pin(std::future::ready(LedgerStatus {
            kind: driver.kind(),
            place,
            trouble,
            servers,
            sessions,
        }))
    }
}
