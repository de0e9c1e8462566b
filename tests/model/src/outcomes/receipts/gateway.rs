//! The attempts: who may take an unknown key over, when a request is sent again, and what is stored.

use super::{
    Acts,
    Mistake::*,
    Route, World,
    api::{Response, Status},
};
use crate::search::Next;

const MAX_RESENDS: u8 = 2;
const GATEWAY: Option<usize> = Some(0);

#[derive(Clone, Copy, Default, Hash)]
pub(super) enum Key {
    #[default]
    Absent,
    /// In progress while there is an attempt, and unknown after that.
    Intent {
        identity: u8,
        mark: Option<Mark>,
    },
    Completed(Status),
}

/// Shows that all attempts carried a receipt.
#[derive(Clone, Copy, Hash)]
pub(super) struct Mark {
    first_attempt_at: u8,
    retention: u8,
}

#[derive(Clone, Copy, Hash)]
pub(super) struct Attempt {
    receipt: Option<u8>,
    is_marked: bool,
    is_takeover: bool,
    resends: u8,
    sent: Sent,
    /// Whether the gate has opened for the current send.
    is_gate_open: bool,
    pub(super) response: Option<Response>,
}

#[derive(Clone, Copy, PartialEq, Hash)]
enum Sent {
    Nothing,
    Head,
    /// Only the head, and its 100 has arrived.
    Continued,
    Body,
}

impl Attempt {
    pub(super) fn is_about_to_send(self) -> bool {
        self.sent != Sent::Body
    }
}

impl World {
    pub(super) fn events_of_gateway(&self, next: &mut Next<'_, Self>) {
        let Some(attempt) = self.attempt else {
            return self.setup.routes.iter().for_each(|&route| self.begin(route, next));
        };
        self.send(attempt, next);
        if let Some(response) = attempt.response {
            next.add(GATEWAY, "gets the response", |world| world.judge(attempt, response));
        }
        if attempt.is_gate_open {
            next.add(GATEWAY, "gives up after the request was sent", |world| world.end(self.key));
        } else {
            next.add(GATEWAY, "gives up with its gate closed", |world| world.release(attempt));
        }
        next.add(GATEWAY, "is killed", |world| world.end(self.key));
    }

    fn begin(&self, route: Route, next: &mut Next<'_, Self>) {
        let has_receipts = route == Route::Receipts;
        let marks = has_receipts && (!self.missed_echo || self.makes(MarksAfterMissingEcho));
        let new = Mark { first_attempt_at: self.now, retention: self.retention };
        let (event, identity, mark) = match self.key {
            Key::Absent if has_receipts => {
                ("begins with a receipt", self.identity, marks.then_some(new))
            }
            Key::Absent => ("begins without a receipt", self.identity, None),
            Key::Intent { identity, mark } if has_receipts && self.may_take_over(mark) => {
                let mark = mark.filter(|_| !self.makes(RenewsFirstTime)).unwrap_or(new);
                ("takes the key over with a receipt", identity, Some(mark))
            }
            Key::Intent { identity, mark }
                if route == Route::Retrying && self.api.payments == 0 && self.api.is_idle() =>
            {
                let mark = mark.filter(|_| self.makes(PlainAttemptKeepsMark));
                ("takes the key over without a receipt", identity, mark)
            }
            Key::Intent { .. } | Key::Completed(_) => return,
        };
        let receipt = if self.makes(ReceiptFollowsSettings) { self.identity } else { identity };
        next.add(GATEWAY, event, |world| {
            world.key = Key::Intent { identity, mark };
            world.attempt = Some(Attempt {
                receipt: has_receipts.then_some(receipt),
                is_marked: has_receipts && mark.is_some(),
                is_takeover: !matches!(self.key, Key::Absent),
                resends: 0,
                sent: Sent::Nothing,
                is_gate_open: false,
                response: None,
            });
        });
    }

    fn may_take_over(&self, mark: Option<Mark>) -> bool {
        let Some(mark) = mark else { return self.makes(TakesOverWithoutMark) };
        let retention = match self.mistake {
            Some(IgnoresStoredRetention) => self.retention,
            Some(IgnoresCurrentRetention) => mark.retention,
            _ => mark.retention.min(self.retention),
        };
        self.now < mark.first_attempt_at + retention
            && (!self.missed_echo || self.makes(TakesOverAfterMissingEcho))
    }

    fn send(&self, attempt: Attempt, next: &mut Next<'_, Self>) {
        let again = Attempt { sent: Sent::Nothing, is_gate_open: false, response: None, ..attempt };
        let is_gate_open = !self.makes(GateOpensAfterBody);
        let reach = |world: &mut Self, sent, is_gate_open, acts: &[Acts]| {
            world.attempt = Some(Attempt { sent, is_gate_open, ..attempt });
            if acts.contains(&self.setup.handler_acts) {
                world.api.receive(attempt.receipt);
            }
        };
        let turn_away = |world: &mut Self| {
            world.attempt = Some(again);
            world.api.hang_up();
        };
        match attempt.sent {
            Sent::Nothing if !self.api.has_room() => {}
            Sent::Nothing if self.setup.expects_continue => {
                let is_gate_open = is_gate_open && !self.makes(GateOpensAfterHead);
                next.add(GATEWAY, "sends the head", |world| {
                    reach(world, Sent::Head, is_gate_open, &[Acts::AfterHead]);
                });
            }
            Sent::Nothing => next.add(GATEWAY, "sends the request", |world| {
                reach(world, Sent::Body, is_gate_open, &[self.setup.handler_acts]);
            }),
            Sent::Head => {
                next.add(GATEWAY, "gets the 100", |world| {
                    reach(world, Sent::Continued, is_gate_open, &[Acts::AfterContinue]);
                });
                next.add(GATEWAY, "sends the body after half of its timeout", |world| {
                    reach(world, Sent::Body, is_gate_open, &[Acts::AfterContinue, Acts::AfterBody]);
                    if self.makes(IgnoresUnaskedBody) {
                        turn_away(world);
                    }
                });
                next.add(GATEWAY, "is turned away by a hang-up, a 502 or a 503", turn_away);
            }
            Sent::Continued => {
                next.add(GATEWAY, "sends the body", |world| {
                    reach(world, Sent::Body, is_gate_open, &[Acts::AfterBody]);
                });
                if self.makes(IgnoresContinue) {
                    next.add(GATEWAY, "loses the connection after the 100", turn_away);
                }
            }
            Sent::Body if !attempt.is_gate_open => next.add(GATEWAY, "opens its gate", |world| {
                world.attempt = Some(Attempt { is_gate_open: true, ..attempt });
            }),
            Sent::Body if self.may_resend(attempt) => {
                next.add(GATEWAY, "loses the connection, and will send again", |world| {
                    world.attempt = Some(Attempt { resends: attempt.resends + 1, ..again });
                    world.api.hang_up();
                });
            }
            Sent::Body => {}
        }
    }

    fn may_resend(&self, attempt: Attempt) -> bool {
        attempt.resends < MAX_RESENDS
            && (attempt.is_marked || self.makes(ResendsWithoutReceipt))
            && (!self.missed_echo || self.makes(ResendsAfterMissingEcho))
    }

    fn judge(&mut self, attempt: Attempt, Response { status, has_echo }: Response) {
        let needs_echo = attempt.receipt.is_some()
            && (attempt.is_takeover && !self.makes(StoresTakeoverWithoutEcho)
                || attempt.resends > 0 && !self.makes(StoresResendWithoutEcho));
        let is_stored = match status {
            Status::Paid => true,
            Status::Refused => has_echo || !needs_echo,
            Status::ServerError => self.makes(StoresServerError),
            Status::Busy => return self.release(attempt),
        };
        self.end(if is_stored { Key::Completed(status) } else { self.key });
    }

    /// Ends an attempt whose last send did not run.
    fn release(&mut self, attempt: Attempt) {
        let may_have_run = attempt.is_takeover && !self.makes(FreesTakeover)
            || attempt.resends > 0 && !self.makes(FreesAfterResend);
        self.end(if may_have_run { self.key } else { Key::Absent });
    }

    fn end(&mut self, key: Key) {
        // A stalled server still finds the head when it wakes up.
        if let Some(Attempt { sent: Sent::Head, receipt, .. }) = self.attempt
            && self.setup.handler_acts == Acts::AfterContinue
        {
            self.api.receive(receipt);
        }
        (self.key, self.attempt) = (key, None);
        self.api.hang_up();
    }
}
