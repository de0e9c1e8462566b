//! What a completed key keeps of its request with `store_key: always`.

use http::StatusCode;
use oncegate_core::domain::{Annex, Cause, StoredKey, StoredResponse};

use super::{
    operator::{OperatorHarness, start},
    requests::{annexed, answer, begin, completed, executing, request},
};
use crate::{Begin, KeyState, Query, Sealing, Takeover, codec::AnswerSecrets};

pub async fn a_key_keeps_its_name_however_it_is_completed_until_it_is_erased<H: OperatorHarness>() {
    let (_harness, ledger, operator) = start::<H>().await;
    let references = Some(StoredKey::Sealed { salt: [7; 16], bytes: [1, 2, 3].into() });
    let kept = Annex { keeps_name: true, references, ..Annex::default() };
    let keyless = Annex { target: Some(("POST".into(), "/pay".into())), ..kept.clone() };
    let named = |number| match number {
        6 => Begin { client_request: None, ..annexed(6, &keyless) },
        7 => annexed(7, &Annex { keeps_name: false, ..kept.clone() }),
        _ => annexed(number, &kept),
    };
    let response = |number| match number {
        2 => answer("paid").into_tombstone(),
        3 => StoredResponse { status: StatusCode::SEE_OTHER, ..answer("paid") },
        _ => answer("paid"),
    };
    let sealing = Sealing::default();
    sealing.set(&AnswerSecrets::new(&[Some([7; 32])]));

    for number in 1..=7 {
        let (key, mut hold) = (request(number).key, executing(&ledger, named(number)).await);
        let token = hold.token();
        if number == 4 {
            hold.abandon(Cause::TimedOut).await.unwrap();
            operator.resolve(key, token, response(number)).await.unwrap();
            continue;
        }
        if number == 5 {
            hold.abandon(Cause::TimedOut).await.unwrap();
            hold = executing(&ledger, Begin { takeover: Takeover::UpTo(2), ..named(5) }).await;
        }
        let sealed = sealing.seal(&key, token, &response(number)).filter(|_| number == 1);
        hold.commit(sealed.unwrap_or_else(|| response(number))).await.unwrap();
    }

    let mut listed = Vec::new();
    let mut query = Query { state: Some(KeyState::Completed), limit: 100, ..Query::default() };
    loop {
        let page = operator.list(query.clone()).await.unwrap();
        listed.extend(page.entries);
        query.after = page.next;
        if query.after.is_none() {
            break;
        }
    }
    for number in 1..=7 {
        let Begin { key, client_request, annex, .. } = named(number);
        let kept = if number == 7 { (None, None) } else { (client_request, annex) };
        let entry = operator.show(key).await.unwrap().unwrap();
        assert_eq!((entry.request.clone(), entry.annex.clone()), kept, "key {number}");
        let in_list = listed.iter().find(|it| it.key == key).unwrap();
        assert_eq!((&in_list.request, &in_list.annex), (&entry.request, &entry.annex));
        let stored = completed(begin(&ledger, request(number)).await);
        let replayed = sealing.open(&key, stored).unwrap();
        assert_eq!((&replayed.response, &replayed.name), (&response(number), &None));
    }
    for key in [request(1).key, request(2).key] {
        let erased = operator.erase(key).await.unwrap();
        for entry in [erased, operator.show(key).await.unwrap().unwrap()] {
            assert_eq!((entry.request, entry.annex), (None, None));
        }
    }
}
