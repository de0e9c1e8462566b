//! Gives the locks of the embedded ledger a session, whose lease lapses and returns when a test says so.

use oncegate_core::domain::{Cause, Intent};
use oncegate_ledger::{
    Begun, BoxFuture, End, EndError, Ended, Gate, Held, Hold, Lease, Ledger, LockPlace, Side,
};
use tokio::{sync::watch, time::sleep_until};

use super::{scripted::first_intent, *};

/// How many seconds it takes to write the end of an attempt.
pub(super) const WRITE_SECONDS: u64 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Leased,
    /// The store is out of reach, but the session may still be alive.
    Lapsed,
    Lost,
    /// The session is lost, and its keys can't be taken back.
    Overruled,
}

/// The changes of a session, each with its second since the start.
pub(super) type Script = &'static [(u64, Standing)];

#[derive(Clone, Debug)]
struct Session(watch::Sender<Standing>);

struct Lock {
    session: Session,
    intent: Intent,
    /// The hold of the embedded ledger.
    stored: Hold,
    pauses: bool,
}

/// Where the lock of each request is.
pub(super) fn place(queued: bool) -> LockPlace {
    LockPlace { path: "/locks/k".into(), session: 0x1f, queued }
}

// === impl World ===

impl World {
    pub(super) fn with_session(self, script: Script) -> Self {
        let session = Session(watch::Sender::new(Standing::Leased));
        tokio::spawn(session.clone().follow(script, Instant::now()));
        self.with_begin(move |ledger, ids| {
            let session = session.clone();
            Box::pin(async move {
                let begun = ledger.begin(ids.current.clone()).await?;
                let Begun::Owner(stored) = begun else { return Ok((Side::Current, begun)) };
                let intent = Intent { attempt: stored.attempt(), ..first_intent(ids.current) };
                let lock = Lock { session, intent, stored, pauses: false };
                Ok((Side::Current, Begun::Owner(lock.into_hold(Gate::new(None)))))
            })
        })
    }
}

// === impl Session ===

impl Session {
    async fn follow(self, script: Script, start: Instant) {
        for &(second, standing) in script {
            sleep_until(start + Duration::from_secs(second)).await;
            self.0.send_replace(standing);
        }
    }

    fn standing(&self) -> Standing {
        *self.0.borrow()
    }

    /// Waits for one of these standings, and returns it.
    async fn reaches(self, one_of: &[Standing]) -> Standing {
        *self.0.subscribe().wait_for(|it| one_of.contains(it)).await.unwrap()
    }
}

impl Lease for Session {
    fn is_running(&self) -> bool {
        self.standing() == Standing::Leased
    }
}

// === impl Lock ===

impl Lock {
    fn into_hold(self, gate: Gate) -> Hold {
        let gate = gate.with_lease(Arc::new(self.session.clone()));
        Hold::new(&self.intent.clone(), gate, Box::new(self))
    }

    async fn write(self, end: End) -> Result<Ended, EndError> {
        sleep(Duration::from_secs(WRITE_SECONDS)).await;
        self.session.reaches(&[Standing::Leased]).await;
        match end {
            End::Commit(response) => self.stored.commit(response).await,
            End::Release => self.stored.release().await,
            End::Abandon(cause) => self.stored.abandon(cause).await,
        }
    }
}

impl Held for Lock {
    /// The end is written once the store is back, even if the caller has got an error by then.
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        let lost = self.lost();
        let written = tokio::spawn(self.write(end));
        Box::pin(async move {
            tokio::select! {
                biased;
                written = written => written.unwrap(),
                () = lost => Err(EndError::LockLost),
            }
        })
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        let standings: &[Standing] = if self.pauses {
            &[Standing::Lost, Standing::Overruled]
        } else {
            &[Standing::Lapsed, Standing::Lost, Standing::Overruled]
        };
        let session = self.session.clone();
        Box::pin(async move {
            session.reaches(standings).await;
        })
    }

    fn reacquire(self: Box<Self>, gate: Gate) -> BoxFuture<'static, Result<Hold, EndError>> {
        Box::pin(async move {
            let reached = self.session.clone().reaches(&[Standing::Leased, Standing::Overruled]);
            if reached.await == Standing::Leased {
                return Ok(self.into_hold(gate));
            }
            self.stored.abandon(Cause::HolderGone).await?;
            Err(EndError::LockLost)
        })
    }

    fn place(&self) -> Option<LockPlace> {
        Some(place(false))
    }

    /// A call may only outlive its lease if its intent has warned the other gateways.
    fn set_pausing(&mut self, pauses: bool) {
        self.pauses = pauses && self.intent.settles_within.is_some();
    }

    fn may_go_on(&self) -> bool {
        self.pauses && self.session.standing() == Standing::Lapsed
    }
}
