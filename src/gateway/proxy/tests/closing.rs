//! How the connections to an API end.

use std::{fs, sync::Arc};

use http::Method;
use http_body_util::BodyExt;
use tokio::io::AsyncReadExt;

use super::{rig::*, support::*};
use crate::gateway::proxy::KeyedConnections;

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

/// Closes the API's end. Returns whether the kernel still keeps the gateway's port, as in `TIME_WAIT`.
fn leaves_port(api: Api, (gateway, own): (u16, u16)) -> bool {
    drop(api);
    let ports = format!(":{gateway:04X} 0100007F:{own:04X} ");
    fs::read_to_string("/proc/net/tcp").unwrap().contains(&ports)
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_the_gateway_closes_first_leaves_no_port_behind() {
    let closing = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    let refusal = "HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n";
    for (case, kind, method, length, response) in [
        ("HEAD", Kind::Unprotected, Method::HEAD, 0, OK),
        ("unexpected body", Kind::Unprotected, Method::DELETE, 5, OK),
        ("the API will close", Kind::Protected, Method::POST, 5, closing),
        ("no content", Kind::Protected, Method::POST, 5, "HTTP/1.1 204 No Content\r\n\r\n"),
        ("large refusal", Kind::Unprotected, Method::POST, 20_000, refusal),
        ("fresh", Kind::Protected, Method::POST, 5, OK),
        ("full pool", Kind::Unprotected, Method::GET, 0, OK),
    ] {
        let mut rig = Rig::over_tcp(kind, |settings| match case {
            "fresh" => settings.keyed_connections = KeyedConnections::Fresh,
            "full pool" => settings.max_idle = 0,
            _ => {}
        });
        let mut request = payment(bytes(length));
        *request.method_mut() = method;
        let (client, mut api) = rig.send(request).await;
        let ports = (api.0.peer_addr().unwrap().port(), api.0.local_addr().unwrap().port());
        api.0.read_exact(&mut vec![0; length]).await.unwrap();

        api.write(response).await;

        assert_eq!(within(client).await.unwrap().0.to_string(), response[9..12], "{case}");
        assert!(!api.rest().await.1, "a quick API would close its side before the reset: {case}");
        assert!(!leaves_port(api, ports), "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_request_that_was_read_before_its_response_keeps_its_connection() {
    for kind in KINDS {
        let mut rig = Rig::over_tcp(kind, |_| {});
        let (client, mut api) = rig.send(payment(bytes(500_000))).await;
        api.0.read_exact(&mut vec![0; 500_000]).await.unwrap();
        api.write(OK).await;
        within(client).await.unwrap();

        let mut next = payment(bytes(0));
        next.headers_mut().insert("idempotency-key", 2.into());
        tokio::spawn(tower::ServiceExt::oneshot(rig.gateway.clone(), next));

        assert_eq!(within(api.0.read_u8()).await.unwrap(), b'P', "{kind:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_breaks_off_yields_all_its_bytes_and_then_an_error() {
    for response in [
        "HTTP/1.1 201 Created\r\ncontent-length: 5\r\n\r\npaid",
        "HTTP/1.1 201 Created\r\ntransfer-encoding: chunked\r\n\r\n2\r\npa\r\n2\r\nid\r\n",
        "HTTP/1.1 201 Created\r\ntransfer-encoding: chunked\r\n\r\n2\r\npa\r\n3\r\nid",
    ] {
        for resets in [false, true] {
            let mut rig = Rig::over_tcp(Kind::Unprotected, |_| {});
            let upstream = Arc::clone(&rig.upstream);
            let call = tokio::spawn(async move { upstream.forward(get("/")).await });
            let mut api = rig.accept().await;
            api.write(response).await;
            if resets {
                api.0.set_zero_linger().unwrap();
            }
            drop(api);

            let (mut body, mut read) = (call.await.unwrap().unwrap().into_body(), Vec::new());
            while let Ok(frame) = body.frame().await.expect("it ends with an error") {
                read.extend(frame.into_data().unwrap());
            }
            assert_eq!(read, b"paid", "{response:?}, {resets}");
        }
    }
}
