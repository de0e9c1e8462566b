//! What a ledger does with a caller that is over its limit. Each ledger's own test fills the store.

use std::{assert_matches, sync::Arc};

use oncegate_core::domain::Cause;

use super::requests::{
    answer, begin, completed, executing, other, owner, request, takeover, unknown,
};
use crate::{Begin, Begun, Ledger, caller_limit::REFUSAL};

fn over_limit(request: Begin) -> Begin {
    Begin { is_caller_over_limit: true, ..request }
}

/// Checks a ledger whose store is not nearly full.
pub async fn takes_new_keys(ledger: &Arc<dyn Ledger>) {
    owner(begin(ledger, over_limit(request(205))).await).release().await.unwrap();
}

/// Checks a ledger whose store is nearly full.
pub async fn refuses_only_new_keys(ledger: &Arc<dyn Ledger>) {
    executing(ledger, request(201)).await.commit(answer("paid")).await.unwrap();
    executing(ledger, request(202)).await.abandon(Cause::TimedOut).await.unwrap();
    let running = executing(ledger, request(203)).await;

    // The retry comes first, because ZooKeeper skips the read of a key after many new ones.
    assert_eq!(completed(begin(ledger, over_limit(request(201))).await).response, answer("paid"));
    assert_matches!(begin(ledger, over_limit(other(201))).await, Begun::FingerprintMismatch(..));
    assert_matches!(begin(ledger, over_limit(request(203))).await, Begun::InProgress);
    running.commit(answer("paid")).await.unwrap();
    unknown(begin(ledger, over_limit(request(202))).await);
    let resent = executing(ledger, over_limit(takeover(202, 3))).await;
    resent.commit(answer("paid")).await.unwrap();

    let refusal = ledger.begin(over_limit(request(204))).await.unwrap_err();
    assert_eq!(refusal.to_string(), REFUSAL.to_string());
    assert!(!ledger.may_have(request(204).key).await.unwrap());
    assert_eq!(owner(begin(ledger, request(204)).await).attempt(), 1);
}
