//! If two multipart bodies are the same request, another parser reads the same parts from both.

#![no_main]

use std::{
    pin::pin,
    task::{Context, Poll, Waker},
};

use bytes::Bytes;
use http::HeaderMap;
use libfuzzer_sys::fuzz_target;
use multer::Multipart;
use oncegate_core::domain::BodyMode;
use oncegate_fuzz::{is_same, with_insertion};

const CONTENT_TYPE: &str = "multipart/form-data; boundary=B";

/// `None` for a body that the parser refuses.
fn parts(body: &[u8]) -> Option<Vec<(HeaderMap, Bytes)>> {
    let read = async {
        let (mut multipart, mut parts) = (Multipart::with_reader(body, "B"), Vec::new());
        while let Some(part) = multipart.next_field().await.ok()? {
            parts.push((part.headers().clone(), part.bytes().await.ok()?));
        }
        Some(parts)
    };
    // The whole body is there, so the parser waits only for what is missing from it.
    match pin!(read).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(parts) => parts,
        Poll::Pending => None,
    }
}

fuzz_target!(|input: &[u8]| {
    let Some((one, other)) = with_insertion(input) else { return };
    if one != other && is_same(BodyMode::Multipart, CONTENT_TYPE, one, &other) {
        assert_eq!(parts(one), parts(&other), "{}", other.escape_ascii());
    }
});
