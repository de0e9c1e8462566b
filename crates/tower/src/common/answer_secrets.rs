//! Reads `answer_secrets`.

use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};
use oncegate_core::settings::Value;
use oncegate_ledger::codec::AnswerSecrets;

const MAX_SECRETS: usize = 8;

const REMEDY: &str = "create one with `openssl rand -base64 32`";

pub fn read_answer_secrets(file: &Value<'_>) -> Option<AnswerSecrets> {
    let Some(list) = file.get("answer_secrets") else { return Some(AnswerSecrets::default()) };
    let items = list.items();
    if items.len() > MAX_SECRETS {
        let wrong = format!("has more than {MAX_SECRETS} secrets");
        list.error(&wrong, "remove those whose responses have expired");
        return None;
    }
    // Reads all items, to report each mistake.
    let secrets: Vec<_> = items
        .iter()
        .map(|item| if item.text()? == "none" { Some(None) } else { secret(item).map(Some) })
        .collect();
    Some(AnswerSecrets::new(&secrets.into_iter().collect::<Option<Vec<_>>>()?))
}

/// Accepts both alphabets of base64, with or without padding.
fn secret(item: &Value<'_>) -> Option<[u8; AnswerSecrets::LENGTH]> {
    let text = item.text()?.trim_end_matches('=').replace('-', "+").replace('_', "/");
    let Ok(bytes) = BASE64_STANDARD_NO_PAD.decode(text) else {
        item.error("is neither base64 nor `none`", REMEDY);
        return None;
    };
    let secret = bytes.as_slice().try_into().ok();
    if secret.is_none() {
        let (length, wanted) = (bytes.len(), AnswerSecrets::LENGTH);
        item.error(&format!("is base64 for {length} bytes instead of {wanted}"), REMEDY);
    }
    secret
}
