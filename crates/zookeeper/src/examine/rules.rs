//! Compares the routes with the key rules in the ledger, as a start would.

use oncegate_ledger::{
    KEYS_WITHOUT_RULES, RULES_SUBJECT as SUBJECT, Severity, rule_findings, transfer::marked,
};

use super::{Client, Examination, Silent};
use crate::{
    key_rules::{count_keys, renewal},
    session::{id, time::ServerTime},
};

// === impl Examination ===

impl Examination<'_> {
    pub(super) async fn rules(&mut self, client: &Client) -> Result<(), Silent> {
        if let Ok(Some(root)) = client.get(self.layout.root()).await
            && marked::is_marked(&root.data)
        {
            let id = id::read(client, &self.layout).await.ok().flatten().unwrap_or_default();
            self.findings.extend(marked::finding(id, &root.data));
            return Ok(());
        }
        let Some(rules) = self.settings.key_rules.get() else { return Ok(()) };
        let time = ServerTime::new(self.settings.clock.clone());
        match renewal(client, &self.layout, &*rules, &time).await {
            Err(error) => self.push(Severity::Fail, SUBJECT, error.to_string()),
            Ok(renewal) if renewal.stored.is_empty() => {
                let keys = count_keys(client, &self.layout).await;
                if self.answered(SUBJECT, keys)?.is_ok_and(|keys| keys > 0) {
                    self.push(Severity::Warn, SUBJECT, KEYS_WITHOUT_RULES);
                }
            }
            Ok(renewal) => {
                self.findings.extend(rule_findings(&*rules, &renewal.text, time.last_expiry()));
            }
        }
        Ok(())
    }
}
