//! Stores what each session of a stopped ledger has lost, and sums it up for an operator.

use std::{collections::BTreeSet, fmt};

use oncegate_core::domain::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    connection::{Connection, Contact, Pages},
    rows::{self, LOSSES, SESSION_KEPT, SessionId},
    store::{Change, Expect},
    trouble::Trouble,
};

/// The value of a row, as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Loss {
    /// That of the stopped head.
    pub(super) token_base: u64,
    pub(super) gateways: BTreeSet<String>,
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
    pub(super) written_back: u64,
    /// An upper bound on the keys that are gone.
    pub(super) gone: u64,
}

// === impl Loss ===

impl Loss {
    pub(super) async fn store(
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
    pub(super) async fn read(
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

    fn add(mut self, other: Self) -> Self {
        self.gateways.extend(other.gateways);
        Self {
            from: self.from.min(other.from),
            to: self.to.max(other.to),
            written_back: self.written_back + other.written_back,
            gone: self.gone + other.gone,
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
            "the store lost the writes of {gateways} from {from} to {to}; keys written back: {}, keys gone: ",
            self.written_back
        )?;
        if self.gone == 0 { f.write_str("0") } else { write!(f, "up to {}", self.gone) }
    }
}
