//! What the upstream said about an unknown key, as JSON beside the record.

use oncegate_core::domain::{FencingToken, Probed};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Note {
    /// The key may hold another attempt by now.
    fencing_token: FencingToken,
    probed: Probed,
}

pub fn encode_note(attempt: FencingToken, probed: Probed) -> Vec<u8> {
    let note = Note { fencing_token: attempt, probed };
    serde_json::to_vec(&note).expect("a vector takes all, and the keys are text")
}

/// `None` if nothing was written about this attempt, or nothing readable.
pub fn decode_note(bytes: &[u8], attempt: FencingToken) -> Option<Probed> {
    let note: Note = serde_json::from_slice(bytes).ok()?;
    (note.fencing_token == attempt).then_some(note.probed)
}

#[cfg(test)]
mod tests {
    use oncegate_core::domain::{ProbeReply, ProbeResult, Timestamp};

    use super::*;

    #[test]
    fn a_note_counts_for_its_own_attempt_only() {
        let (first, second) = (FencingToken::new(1), FencingToken::new(2));
        let probed = Probed::after(None, ProbeResult::NotFound, Timestamp::from_millis(5));
        let bytes = encode_note(first, probed);
        assert_eq!(decode_note(&bytes, first), Some(probed));
        assert_eq!(decode_note(&bytes, second), None);
        assert_eq!(decode_note(b"", first), None);

        let newer = String::from_utf8(bytes).unwrap().replace("not-found", "of-the-future");
        assert_eq!(decode_note(newer.as_bytes(), first).unwrap().result, ProbeResult::Other);
    }

    #[test]
    fn a_finding_outlasts_later_results_also_if_0_12_0_has_noted_it() {
        let (attempt, at) = (FencingToken::new(1), Timestamp::from_millis);
        let old = br#"{"fencing_token":1,"probed":{"result":"no-answer-fits","times":1,"since":5,"last":5}}"#;
        let failed = ProbeReply { status: Some(500), ..ProbeResult::Failed.into() };

        let bytes = encode_note(attempt, Probed::after(decode_note(old, attempt), failed, at(6)));
        let last = Probed::after(decode_note(&bytes, attempt), ProbeResult::NotFound, at(7));

        assert_eq!(
            String::from_utf8(bytes).unwrap(),
            r#"{"fencing_token":1,"probed":{"result":"failed","times":1,"since":6,"last":6,"status":500,"found":{"result":"no-answer-fits","at":5}}}"#
        );
        assert_eq!(last.finding().map(|found| found.at), Some(at(5)));
    }
}
