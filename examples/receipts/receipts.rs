//! Middleware for axum that records each request in the same transaction as its payment.
//!
//! Run `receipts.sql` and `guards.sql`. Add `from_fn_with_state(database, receipts::middleware)`
//! inside your authentication, which inserts a [`Caller`]. If a request has the extension
//! `Arc<Client>`, its handler must use it for all queries. Read `docs/lost-responses/receipt-protocol.md` for what
//! handlers must not do.

use std::sync::Arc;

use axum::{
    BoxError, Extension,
    body::{Body, Bytes, to_bytes},
    extract::{FromRequest, Request, State},
    http::{HeaderValue, StatusCode},
    middleware::Next,
    response::{IntoResponse, Response},
};
use tokio_postgres::{Client, Config, NoTls};

const RELEASED: [i32; 6] = [401, 403, 407, 421, 425, 429];
const MAX_BODY_BYTES: usize = 1 << 20;
// If your table has another name, change it in these three statements. With RETURNING, an unrelated
// table of the same name gives an error before anything runs.
const CLAIM: &str = "INSERT INTO receipts (caller, receipt) VALUES ($1, $2) ON CONFLICT DO NOTHING
                     RETURNING status, headers, encode(body, 'hex')";
const LOAD: &str = "SELECT status, headers, body FROM receipts WHERE caller = $1 AND receipt = $2";
const STORE: &str = "UPDATE receipts SET status = $3, headers = $4, body = $5
                     WHERE caller = $1 AND receipt = $2";

/// The caller that the route's `scope` names.
#[derive(Clone, Debug)]
pub(crate) struct Caller(pub(crate) String);

pub(crate) async fn middleware(
    State(database): State<Arc<Config>>,
    Extension(Caller(caller)): Extension<Caller>,
    request: Request,
    next: Next,
) -> Response {
    let Some(receipt) = request.headers().get("idempotency-receipt").cloned() else {
        return next.run(request).await;
    };
    // The whole body comes first, or the receipt could keep the response to a part of it.
    let (head, body) = request.into_parts();
    let result = match Bytes::from_request(Request::from_parts(head.clone(), body), &()).await {
        Ok(body) => {
            let request = Request::from_parts(head, Body::from(body));
            run_once(&database, &caller, &receipt, request, next).await
        }
        // A `DefaultBodyLimit` outside this middleware sets the limit.
        Err(error) if error.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            return error.into_response();
        }
        Err(error) => Err(error.into()),
    };
    let mut response = result.unwrap_or_else(|error| {
        tracing::error!(?error, "the request with a receipt failed");
        StatusCode::INTERNAL_SERVER_ERROR.into_response()
    });
    response.headers_mut().insert("idempotency-receipt", receipt);
    response
}

/// An early return or a dropped future closes the connection, which rolls its transaction back. If
/// you use a pool, a connection must never return to it with an open transaction.
async fn run_once(
    database: &Config,
    caller: &str,
    receipt: &HeaderValue,
    mut request: Request,
    next: Next,
) -> Result<Response, BoxError> {
    let (db, receipt) = (connect(database).await?, receipt.to_str()?);
    db.batch_execute("BEGIN; SET LOCAL lock_timeout = '5s'").await?;
    // A duplicate waits here.
    if db.execute(CLAIM, &[&caller, &receipt]).await? == 0 {
        let row = db.query_one(LOAD, &[&caller, &receipt]).await?;
        let mut replay = Response::builder().status(u16::try_from(row.try_get::<_, i32>(0)?)?);
        for (name, value) in serde_json::from_str::<Vec<(String, String)>>(row.get(1))? {
            replay = replay.header(name, value);
        }
        let body = Body::from(row.get::<_, Vec<u8>>(2));
        return Ok(replay.header("idempotent-replayed", "true").body(body)?);
    }
    db.batch_execute("SET LOCAL lock_timeout = DEFAULT; SAVEPOINT handler").await?;
    request.extensions_mut().insert(Arc::clone(&db));
    let (head, body) = next.run(request).await.into_parts();
    let (status, body) = (i32::from(head.status.as_u16()), to_bytes(body, MAX_BODY_BYTES).await?);
    if status >= 500 || RELEASED.contains(&status) {
        db.batch_execute("ROLLBACK").await?;
    } else {
        if status >= 400 {
            db.batch_execute("ROLLBACK TO handler").await?;
        }
        let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        let headers = head.headers.iter().map(|(name, value)| (name.as_str(), text(value)));
        let headers = serde_json::to_string(&headers.collect::<Vec<_>>())?;
        db.execute(STORE, &[&caller, &receipt, &status, &headers, &&body[..]]).await?;
        db.batch_execute("COMMIT").await?;
    }
    Ok(Response::from_parts(head, Body::from(body)))
}

pub(crate) async fn connect(database: &Config) -> Result<Arc<Client>, BoxError> {
    let (client, connection) = database.connect(NoTls).await?;
    tokio::spawn(connection);
    Ok(Arc::new(client))
}
