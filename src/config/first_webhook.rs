//! Writes a first configuration file for the handler of a webhook.

use super::{
    first::{FirstConfig, OTHERS},
    first_site::FirstSite,
};

const HMAC_SIGNATURE: &str = "      \
      signature: { header: X-Signature, encoding: hex } # as your sender writes it; also takes `prefix`\n";

const OWN_KEY: &str = "      \
      key: { from: /event_id } # where your sender puts the event's id; or `header: NAME`\n";

const STRIPE_KEY: &str = "      \
      key: { from: [/id, \"optional:/api_version\"] } # during an upgrade, an event comes in two versions
      retention: { completed: 30d, unknown: 30d } # you can resend an event for this long\n";

const SECRETS: &str = "      \
      secrets: [\"${WEBHOOK_SECRET}\"] # to rotate, list the old and the new one\n";

impl FirstConfig {
    /// The text of the file, if the caller is the `sender` of a webhook.
    pub(crate) fn webhook_text_in(&self, site: FirstSite<'_>) -> String {
        let (head, matching, sender) =
            (site.head(&self.upstream, ""), self.matching(), &self.caller);
        // Its first sentence is the promise of other routes.
        let head =
            head.replacen("each Idempotency-Key at most once", "each event until it succeeds", 1);
        let (secrets, signature, key) = match &**sender {
            "hmac" => (SECRETS, HMAC_SIGNATURE, OWN_KEY),
            "stripe" => (SECRETS, "", STRIPE_KEY),
            "unverified" => ("", "", OWN_KEY),
            _ => (SECRETS, "", ""),
        };
        let check = if secrets.is_empty() {
            "The handler must check the signature"
        } else {
            "Each POST and PATCH needs a signature"
        };
        let others = if self.path.trim_end_matches('/').is_empty() { "" } else { OTHERS };
        format!(
            "{head}  \
  # {check}. After a 2xx, the event no longer reaches the handler.
  - name: {sender}
    match: {{ {matching} }}
    upstream: api
    idempotency:
      verifier: {sender}
{key}      namespace: {sender} # stays the same if you rename the route
      store_key: true # shows operators the id of an event that needs a decision
{others}
verifiers:
  {sender}: # keep this name: it is a part of the stored keys
    webhook:
      sender: {sender}
{secrets}{signature}"
        )
    }
}
