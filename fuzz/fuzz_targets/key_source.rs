//! A request that passes has exactly the key that a lenient API finds in its query and its form.

#![no_main]

use std::{convert::Infallible, future::ready, sync::LazyLock};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use libfuzzer_sys::fuzz_target;
use oncegate::IdempotencyLayer;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use tokio::runtime::{Builder, Runtime};
use tower::{Layer, ServiceExt, service_fn};

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_time().build().unwrap());

static LAYERS: LazyLock<[IdempotencyLayer; 3]> = LazyLock::new(|| {
    ["query:a_b", "form:a_b", "/a_b"].map(|source| {
        let builder = IdempotencyLayer::builder("fuzz").scope(["x-api-key"]).key_from([source]);
        RUNTIME.block_on(builder.set("idempotency.required", false).memory().build()).unwrap()
    })
});

/// The values of `a_b` for a server with the habits of PHP and ASP.NET.
fn values(text: &str, separators: &[char]) -> Vec<String> {
    let decode =
        |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
    let fields = text.split(separators).map(|it| it.split_once('=').unwrap_or((it, "")));
    let named = fields.filter(|(name, _)| {
        let name = decode(name).trim_start().to_lowercase().replace(['.', ' '], "_");
        name.split(['[', '\0']).next() == Some("a_b")
    });
    named.map(|(_, value)| decode(value)).collect()
}

fn request(target: &str, body: &str, key: Option<&str>) -> Option<Request<Full<Bytes>>> {
    let mut request = Request::post(target).header("x-api-key", "a");
    if let Some(key) = key {
        request = request.header("idempotency-key", serde_json::to_string(key).unwrap());
    }
    request.body(Full::new(Bytes::from(body.to_owned()))).ok()
}

/// Another request, which has only `key`, at the place where the layer `at` reads it.
fn rival(at: usize, key: &str) -> Request<Full<Bytes>> {
    let field = format!("a_b={}", utf8_percent_encode(key, NON_ALPHANUMERIC));
    let rival = match at {
        0 => request(&format!("/rival?{field}"), "", None),
        1 => request("/rival", &field, None),
        _ => request("/rival", &serde_json::json!({ "a_b": key }).to_string(), None),
    };
    rival.unwrap()
}

/// Whether the request ran with protection; `None` if it did not run. While it runs, it must hold the key of
/// `rival`.
fn run(
    layer: &'static IdempotencyLayer,
    request: Request<Full<Bytes>>,
    rival: Option<Request<Full<Bytes>>>,
) -> Option<bool> {
    let api = service_fn(move |request: Request<_>| {
        let is_protected = request.headers().contains_key("idempotency-attempt");
        let empty = |_| ready(Ok::<_, Infallible>(Response::new(Full::<Bytes>::default())));
        let rival = rival.clone().map(|rival| layer.layer(service_fn(empty)).oneshot(rival));
        async move {
            let mut response = Response::new(Full::<Bytes>::default());
            if let Some(rival) = rival {
                let status = rival.await.unwrap().status();
                if status != StatusCode::UNPROCESSABLE_ENTITY {
                    // The layer would catch a panic.
                    *response.status_mut() = StatusCode::IM_A_TEAPOT;
                    return Ok(response);
                }
            }
            if is_protected {
                // This frees the key, so that no input depends on an earlier one.
                *response.status_mut() = StatusCode::UNAUTHORIZED;
            }
            Ok::<_, Infallible>(response)
        }
    });
    let status = RUNTIME.block_on(layer.layer(api).oneshot(request)).unwrap().status();
    assert_ne!(status, StatusCode::IM_A_TEAPOT, "the request holds another key");
    (status != StatusCode::BAD_REQUEST).then_some(status != StatusCode::OK)
}

fuzz_target!(|input: &str| {
    let (query, body) = input.split_once('#').unwrap_or((input, ""));
    let with = |key: Option<&str>| request(&format!("/?{query}"), body, key);
    for (at, layer) in LAYERS.iter().enumerate() {
        let Some(is_protected) = with(None).and_then(|it| run(layer, it, None)) else { continue };
        for separators in [&['&'][..], &['&', ';']] {
            for key in values(&format!("{query}&{body}"), separators) {
                assert!(is_protected, "unprotected, although the API finds {key:?}");
                // The layer refuses a header that differs from the key that it found. A key in a header must
                // be ASCII, so any other key is compared by sending it in a second request.
                let ran = if key.is_ascii() {
                    with(Some(&key)).and_then(|it| run(layer, it, None))
                } else {
                    with(None).and_then(|it| run(layer, it, Some(rival(at, &key))))
                };
                assert_eq!(ran, Some(true), "{key:?}");
            }
        }
    }
});
