//! Changes a ledger for a command, without a session.

use std::time::Duration;

use oncegate_core::{BoxError, domain::jitter};
use oncegate_ledger::{
    Inventory, KeyRules, backend::OpenKey, stored_rules::Amendment, transfer::Phase,
};
use tokio::time::sleep;
use uuid::Uuid;

use crate::{
    primaries::survey::{Survey, steer},
    rules::{self, MAX_PAUSE, MAX_TRIES},
    session::live_sessions::{LiveSessions, Member, can_end},
    settings::Settings,
    store::{
        Range, Status, StoreError,
        connection::{Connection, Contact, Pages},
        rows::{self, Head, KEYS},
        value::Value,
    },
    trouble::{ACCEPTING, Trouble},
};

/// A command's connection to a ledger.
#[derive(Debug)]
pub(crate) struct Admin {
    pub(crate) settings: Settings,
    pub(crate) connection: Connection,
    /// Whether it has looked for other servers that take writes.
    is_steered: bool,
}

/// How long the store may take for one call.
const PATIENCE: Duration = Duration::from_secs(30);

/// Between two looks at the sessions.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);

/// Creates the schema and the head, unless they exist or `ledger.id` is set. Returns the ledger's id.
pub(crate) async fn init(settings: &Settings, importing: bool) -> Result<Uuid, Trouble> {
    let mut admin = Admin::new(settings);
    for _ in 0..MAX_TRIES {
        match admin.contact().await {
            Err(Trouble::NoLedger) => {}
            found => return Ok(found?.head.id),
        }
        settings.driver.ensure_one_cluster().await?;
        settings.driver.prepare().await?;
        let status = admin.safe_status().await?;
        let phase = if importing { Phase::Importing } else { Phase::Open { source: None } };
        let head = Head::new(phase, status.lineage, settings.clock.wall());
        admin.connection.create_head(&status.server, &head).await?;
        sleep(jitter(MAX_PAUSE)).await;
    }
    Err(Trouble::Contended)
}

pub(crate) async fn identity(settings: &Settings) -> Result<Option<Uuid>, Trouble> {
    match Admin::new(settings).connection.contact().await {
        Err(Trouble::NoLedger) => Ok(None),
        found => Ok(Some(found?.head.id)),
    }
}

/// Stops the ledger, waits until no lease runs, ends all sessions, and opens it with a higher token
/// base. Meanwhile the gateways write back what they have. If this is interrupted, the ledger stays
/// stopped, and the call can be repeated.
pub(crate) async fn accept_loss(settings: &Settings, reason: &str) -> Result<String, Trouble> {
    // It would open a second ledger.
    let ensure_single = async || {
        Survey::first(settings).await.ensure_single()?;
        Ok::<_, Trouble>(settings.driver.ensure_one_cluster().await?)
    };
    ensure_single().await?;
    let mut admin = Admin { is_steered: true, ..Admin::new(settings) };
    if let Err(Trouble::Store(StoreError::Damaged(_))) = admin.contact().await {
        settings.driver.repair().await?;
        // If the head is gone, too, a running gateway writes it again within this time.
        sleep(settings.roll_call).await;
    }
    let stop = |head: &Head| {
        let stopped = head.stopped.clone().unwrap_or_else(|| ACCEPTING.to_owned());
        Ok(Head { stopped: Some(stopped), replaced_by: None, was_idle: false, ..head.clone() })
    };
    let (mut contact, mut version) = admin.change_head(stop).await?;
    let mut live = LiveSessions::default();
    live.scan(&mut admin.connection, settings).await?;
    // The rows of lost sessions are gone, so their timeout can only be taken from the settings.
    let timeouts = live.0.values().map(|member| member.row.timeout());
    sleep(timeouts.fold(settings.options.session_timeout, Duration::max)).await;
    for _ in 0..MAX_TRIES {
        ensure_single().await?;
        admin.connection.refresh().await?;
        let (now, status) = (settings.clock.wall(), admin.connection.status().await?);
        live.scan(&mut admin.connection, settings).await?;
        let ended = live.end((&mut admin.connection, &contact), now, |_| true).await?;
        let head = Head {
            stopped: None,
            token_base: (contact.head.token_base + version)
                .max(now.as_millis().saturating_mul(1000)),
            accepted_loss: Some(format!("{}: {reason}", now.to_rfc3339())),
            ..contact.head.verified(status)
        };
        if ended == 0
            && head.server == contact.server
            && admin.connection.write_head(&contact, &head).await?.is_some()
        {
            return Ok(format!("accepted the loss in the ledger {}", head.id));
        }
        let waited_for = contact;
        (contact, version) = admin.change_head(stop).await?;
        // Another run may have opened the ledger meanwhile.
        if contact != waited_for {
            sleep(settings.options.session_timeout).await;
        }
    }
    Err(Trouble::Contended)
}

/// Counts the keys, for a [`rebind`]. Refused while a gateway is running.
pub(crate) async fn inventory(settings: &Settings) -> Result<Inventory, Trouble> {
    let mut admin = Admin::new(settings);
    admin.ensure_unused().await?;
    let (_, rules) = rules::read(&mut admin.connection).await?;
    let keys = admin.count(rows::all(KEYS)).await?;
    Ok(Inventory { rules: rules.into(), keys, unknown: admin.count(rows::intents(false)).await? })
}

/// Lists the keys without a response, also while gateways are running.
pub(crate) async fn open_keys(settings: &Settings) -> Result<Vec<OpenKey>, BoxError> {
    let mut admin = Admin::new(settings);
    admin.contact().await?.head.ensure_whole()?;
    let (mut pages, mut open) = (Pages::new(rows::intents(true)), Vec::new());
    while let Some(page) = pages.next(&mut admin.connection).await? {
        for (name, row) in page {
            let Some(key) = rows::key_of(&name) else { continue };
            let value = Value::decode(settings, &key, &row);
            open.extend(OpenKey::of(value.map_err(|error| format!("key {key}: {error}"))?.stored));
        }
    }
    Ok(open)
}

/// Whether the ledger has no key. Fails if it is known to have lost some.
pub(crate) async fn is_empty(settings: &Settings) -> Result<bool, Trouble> {
    let mut admin = Admin::new(settings);
    let contact = admin.contact().await?;
    contact.head.ensure_open()?;
    contact.head.ensure_whole()?;
    let mut pages = Pages::of_names(rows::all(KEYS));
    while let Some(page) = pages.next(&mut admin.connection).await? {
        if !page.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Replaces the stored rules, whatever they are. Refused while a gateway is running.
pub(crate) async fn rebind(settings: &Settings, rules: &dyn KeyRules) -> Result<(), Trouble> {
    let mut admin = Admin::new(settings);
    let contact = admin.ensure_unused().await?;
    let is_written = rules::write(&mut admin.connection, &contact, rules.text()).await?;
    if is_written { Ok(()) } else { Err(Trouble::Contended) }
}

/// Changes the stored rules, also while gateways are running.
pub(crate) async fn amend_rules(settings: &Settings, amend: Amendment<'_>) -> Result<(), Trouble> {
    let mut admin = Admin::new(settings);
    admin.contact().await?.head.ensure_open()?;
    for _ in 0..MAX_TRIES {
        let (contact, stored) = rules::read(&mut admin.connection).await?;
        let Some(text) = Some(&stored).filter(|it| !it.is_empty()).and_then(|it| amend(it)) else {
            return Ok(());
        };
        if rules::write(&mut admin.connection, &contact, text).await? {
            return Ok(());
        }
        sleep(jitter(MAX_PAUSE)).await;
    }
    Err(Trouble::Contended)
}

// === impl Admin ===

impl Admin {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            connection: Connection::new(&*settings.driver, PATIENCE),
            settings: settings.clone(),
            is_steered: false,
        }
    }

    /// Reads the head, and checks `ledger.id`.
    pub(crate) async fn contact(&mut self) -> Result<Contact, Trouble> {
        if !self.is_steered {
            steer(&self.settings, &mut self.connection).await?;
            self.is_steered = true;
        }
        self.connection.refresh().await?;
        let contact = self.connection.contact().await;
        if let Ok(_) | Err(Trouble::NoLedger) = &contact {
            self.settings.key_rules.id.check(contact.as_ref().ok().map(|it| it.head.id))?;
        }
        contact
    }

    /// Fails if the server can lose acknowledged writes.
    pub(crate) async fn safe_status(&mut self) -> Result<Status, Trouble> {
        let status = self.connection.status().await?;
        Trouble::unless_safe(&status).map(|()| status)
    }

    /// Returns the new head, and a version that is higher than all before it.
    pub(crate) async fn change_head(
        &mut self,
        change: impl Fn(&Head) -> Result<Head, Trouble>,
    ) -> Result<(Contact, u64), Trouble> {
        for _ in 0..MAX_TRIES {
            let contact = self.contact().await?;
            let head = change(&contact.head)?;
            if let Some(version) = self.connection.write_head(&contact, &head).await? {
                return Ok((Contact { bytes: head.encode(), head, ..contact }, version));
            }
            sleep(jitter(MAX_PAUSE)).await;
        }
        Err(Trouble::Contended)
    }

    /// Ends the sessions as they time out, until none is left. Fails if the head changes. With
    /// `must_be_silent`, also fails if one of them writes.
    pub(crate) async fn end_sessions(
        &mut self,
        contact: &Contact,
        must_be_silent: bool,
    ) -> Result<(), Trouble> {
        let (settings, mut live) = (&self.settings, LiveSessions::default());
        let status = self.connection.status().await?;
        loop {
            live.scan(&mut self.connection, settings).await?;
            let active = live.0.values().find(|member| must_be_silent && member.is_active);
            if let Some(member) = active {
                return Err(Trouble::Running(member.row.gateway.clone()));
            }
            let found = self.connection.contact().await?;
            found.head.ensure_whole()?;
            if found != *contact {
                return Err(Trouble::Contended);
            }
            if live.0.is_empty() {
                return Ok(());
            }
            let (now, can_end) = (settings.clock.boot(), can_end(settings, contact, &status));
            if live.0.values().all(|member| member.is_silent(now))
                && let Some(absent) = live.absent_from(&contact.server).filter(|_| !can_end)
            {
                return Err(Trouble::Silent(absent));
            }
            let is_over = |member: &Member| {
                member.is_silent(now) && (can_end || member.row.server == contact.server)
            };
            live.end((&mut self.connection, contact), settings.clock.wall(), is_over).await?;
            sleep(SCAN_INTERVAL).await;
        }
    }

    async fn ensure_unused(&mut self) -> Result<Contact, Trouble> {
        let contact = self.contact().await?;
        contact.head.ensure_open()?;
        self.end_sessions(&contact, true).await?;
        Ok(contact)
    }

    async fn count(&mut self, range: Range) -> Result<u64, Trouble> {
        let (mut pages, mut count) = (Pages::of_names(range), 0);
        while let Some(page) = pages.next(&mut self.connection).await? {
            count += page.len() as u64;
        }
        Ok(count)
    }
}
