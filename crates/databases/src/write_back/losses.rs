//! Stores what each session of a stopped ledger has lost, and sums it up for an operator.

use std::{collections::BTreeSet, fmt};

use oncegate_core::domain::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    store::{
        Change, Expect,
        connection::{Connection, Contact, Pages},
        rows::{self, LOSSES, SESSION_KEPT, SESSIONS, SessionId, SessionRow},
    },
    trouble::Trouble,
};

/// The value of a row, as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Loss {
    /// That of the stopped head.
    pub(crate) token_base: u64,
    pub(crate) gateways: BTreeSet<String>,
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
    pub(crate) written_back: u64,
    /// An upper bound on the keys of these gateways that are gone. Others may have lost more.
    pub(crate) gone: u64,
    /// Whether the store has an earlier write of these gateways. Otherwise the loss began before `from`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_start: bool,
}

// === impl Loss ===

impl Loss {
    pub(crate) async fn store(
        &self,
        (connection, contact): (&mut Connection, &Contact),
        session: SessionId,
    ) -> Result<(), Trouble> {
        let name = rows::name(LOSSES, session.to_string().as_bytes());
        let found = connection.read(std::slice::from_ref(&name)).await?.pop().flatten();
        let put = Some((rows::expiry_rank(self.to.after(SESSION_KEPT)), rows::json(self)));
        let change = Change { name, expect: Expect::of(found.as_ref()), put };
        connection.change(contact, vec![change]).await?.map(drop).ok_or(Trouble::RollCall)
    }

    /// The sum of the losses that no operator has accepted yet.
    pub(crate) async fn read(
        connection: &mut Connection,
        contact: &Contact,
    ) -> Result<Option<Self>, Trouble> {
        let (mut pages, mut sum) = (Pages::new(rows::all(LOSSES)), None);
        while let Some(page) = pages.next(connection).await? {
            let losses = page.iter().filter_map(|(_, row)| serde_json::from_slice(&row.value).ok());
            let open = losses.filter(|loss: &Self| loss.token_base >= contact.head.token_base);
            sum = open.chain(sum).reduce(Self::add);
        }
        Ok(sum)
    }

    /// Describes the keys that no gateway can count, because their gateways have stopped since.
    pub(crate) async fn uncounted(&self, connection: &mut Connection) -> Result<String, Trouble> {
        let (mut pages, mut last) = (Pages::new(rows::all(SESSIONS)), None);
        while let Some(page) = pages.next(connection).await? {
            let sessions = page.iter().flat_map(|(_, row)| SessionRow::decode(&row.value));
            let earlier = sessions.filter(|row| row.counter > 0 && row.clock <= self.from);
            last = earlier.map(|row| row.clock).chain(last).max();
        }
        let keys = match last.or(self.has_start.then_some(self.from)) {
            Some(last) => {
                format!("if other gateways served after {}, their keys", last.to_rfc3339())
            }
            None => format!(
                "all keys from before {}, and later ones of other gateways,",
                self.from.to_rfc3339()
            ),
        };
        Ok(format!("{keys} are gone; their number is unknown"))
    }

    fn add(mut self, other: Self) -> Self {
        self.gateways.extend(other.gateways);
        Self {
            from: self.from.min(other.from),
            to: self.to.max(other.to),
            written_back: self.written_back + other.written_back,
            gone: self.gone + other.gone,
            has_start: self.has_start || other.has_start,
            ..self
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let gateways = self.gateways.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        let (from, to) = (self.from.to_rfc3339(), self.to.to_rfc3339());
        write!(
            f,
            "the store lost the writes of {gateways} from {from} to {to}; keys written back: {}",
            self.written_back
        )?;
        if self.gone == 0 { Ok(()) } else { write!(f, ", their keys gone: up to {}", self.gone) }
    }
}
