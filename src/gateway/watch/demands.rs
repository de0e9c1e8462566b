//! Names the settings that a refused request did not satisfy, so that the report notices when they change.

use std::{any::Any, collections::BTreeSet};

use oncegate_core::domain::{KeyFormat, KeySources, Presence};
use oncegate_ledger::codec::StoredRecipe;
use oncegate_tower::{counts::Objection, idempotency::Protection};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::{gateway::NamedVerifier, verifier::Settings};

/// What a route asks of a request before it gets past one objection.
///
/// Each demand is a short digest of some settings. Stored counts have them, so a change of their form would
/// take every row of an older gateway for cured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Demands(String);

const SEPARATOR: &str = ".";

// === impl Demands ===

impl Demands {
    /// Empty for the objections that depend on a size or on a path.
    pub(crate) fn of(settings: &Protection, objection: Objection) -> Self {
        let place_of_key = || {
            let from = settings.key_from.as_ref().map(KeySources::to_text);
            json!([settings.header.as_str(), from, settings.order.ignores_client_key]).to_string()
        };
        let demands = match objection {
            Objection::KeyMissing => settings.needs_key().then(place_of_key).into_iter().collect(),
            Objection::KeyInvalid => {
                let is_uuid = settings.key.format != KeyFormat::default();
                vec![place_of_key(), json!([settings.key.max_length, is_uuid]).to_string()]
            }
            Objection::ScopeMissing => of_scope(settings),
            Objection::Unverified => of_verifier(settings),
            Objection::KeyReused => {
                let recipe = StoredRecipe::of(&settings.recipe);
                let id = (&*settings.namespace, settings.scope.names());
                vec![place_of_key(), json!([id, recipe]).to_string()]
            }
            Objection::TooLarge
            | Objection::Spelling
            | Objection::Ambiguous
            | Objection::SizeOrPath => Vec::new(),
        };
        let digests: Vec<_> = demands.iter().map(|demand| digest(demand)).collect();
        Self(digests.join(SEPARATOR))
    }

    /// All that the key and the caller of a request must satisfy.
    pub(crate) fn of_good_request(settings: &Protection) -> Self {
        let objections = [
            Objection::KeyMissing,
            Objection::KeyInvalid,
            Objection::ScopeMissing,
            Objection::Unverified,
        ];
        let all = objections.map(|objection| Self::of(settings, objection));
        let digests = all.iter().flat_map(Self::each).collect::<BTreeSet<_>>();
        Self(Vec::from_iter(digests).join(SEPARATOR))
    }

    fn each(&self) -> impl Iterator<Item = &str> {
        digests_in(&self.0)
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }

    /// Whether no request can fail them.
    pub(crate) fn are_none(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether these include all `earlier` demands. A request that failed those then still fails.
    pub(crate) fn include(&self, earlier: &str) -> bool {
        digests_in(earlier).all(|demand| self.each().any(|own| own == demand))
    }

    /// Whether each of these was among the `earlier` demands, so that a request that met those meets these, too.
    pub(crate) fn are_among(&self, earlier: &str) -> bool {
        self.each().all(|own| digests_in(earlier).any(|demand| demand == own))
    }
}

fn digests_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(SEPARATOR).filter(|digest| !digest.is_empty())
}

/// Each required part is a demand. So is a choice among several parts.
fn of_scope(settings: &Protection) -> Vec<String> {
    if settings.scope.anonymous {
        return Vec::new();
    }
    let parts = |presence| -> Vec<_> {
        let parts = settings.scope.parts().iter().filter(|part| part.presence == presence);
        parts.map(ToString::to_string).collect()
    };
    let (mut demands, either) = (parts(Presence::Required), parts(Presence::Either));
    let choice =
        if demands.is_empty() && either.is_empty() { parts(Presence::Optional) } else { either };
    demands.extend((!choice.is_empty()).then(|| choice.join(" ")));
    demands
}

/// The scope decides whether a request without a token needs the verifier.
fn of_verifier(settings: &Protection) -> Vec<String> {
    let Some(verifier) = &settings.verifier else { return Vec::new() };
    let mut demands = of_scope(settings);
    let named = (&**verifier as &dyn Any).downcast_ref::<NamedVerifier>();
    demands.push(named.map_or_default(|named| verifier_text(named.settings())));
    demands
}

/// Includes one byte of a hash of the secrets. That is enough to notice a change, and too little to guess a secret.
fn verifier_text(Settings { kind, require, .. }: &Settings) -> String {
    let secrets =
        kind.secrets().iter().fold(Sha256::new(), |all, it| all.chain_update(it.expose()));
    format!("{kind:?} {require:?} {}", secrets.finalize()[0])
}

fn digest(demand: &str) -> String {
    let digest = Sha256::digest(demand);
    format!("{:08x}", u32::from_be_bytes(std::array::from_fn(|at| digest[at])))
}
