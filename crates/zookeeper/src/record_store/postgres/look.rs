//! Looks for a key over one connection, and decides whether its absence counts.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::SystemTime,
};

use bytes::Bytes;
use oncegate_core::domain::Timestamp;
use parking_lot::Mutex;
use tokio_postgres::{
    Client, Error, Row, Statement,
    error::SqlState,
    types::{Oid, Type},
};
use uuid::Uuid;

use super::marks::{LOOK, LOOK_AND_VERIFY};

/// A key, the time after which its value must expire, and the mark that the server must have.
pub(super) type Wanted<'a> = (&'a [u8], Timestamp, Option<Uuid>);

/// What the looks of one connection share.
pub(super) struct Looks {
    prepared: Option<Statement>,
    /// Set once a connection pooler has lost the prepared statement.
    is_unprepared: AtomicBool,
    /// The latest marks whose witnesses were complete. Each names its server, because a pooler can
    /// change the server behind a connection.
    verified: Mutex<[Option<(Uuid, ServerId)>; MAX_VERIFIED]>,
    /// Lets one look verify a new mark for all.
    verifying: tokio::sync::Mutex<()>,
}

/// What a server has for a key.
pub(super) struct Reply {
    pub(super) value: Option<Bytes>,
    /// Whether the server has the mark, and the records that it stands for.
    pub(super) is_complete: bool,
    server: ServerId,
}

/// When the server started, and which of its tables has the marks.
type ServerId = (SystemTime, Oid);

const MAX_VERIFIED: usize = 4;

const TYPES: [Type; 3] = [Type::BYTEA, Type::TIMESTAMPTZ, Type::UUID];

// === impl Looks ===

impl Looks {
    pub(super) async fn prepare(client: &Client) -> Result<Self, Error> {
        let prepared = match client.prepare_typed(LOOK, &TYPES).await {
            Ok(prepared) => Some(prepared),
            Err(error) if is_from_pooling(&error) => None,
            Err(error) => return Err(error),
        };
        Ok(Self {
            prepared,
            is_unprepared: AtomicBool::new(false),
            verified: Mutex::default(),
            verifying: tokio::sync::Mutex::default(),
        })
    }

    /// Takes one round trip, or two if the mark is new. If the future is dropped, the next look
    /// verifies the mark.
    pub(super) async fn look(&self, client: &Client, wanted: Wanted<'_>) -> Result<Reply, Error> {
        loop {
            // Read first: a later verification says nothing about this look's snapshot.
            let verified = *self.verified.lock();
            let reply = self.ask(client, wanted).await?;
            let (_, _, Some(mark)) = wanted else { return Ok(reply) };
            let proof = Some((mark, reply.server));
            if reply.value.is_some() || !reply.is_complete || verified.contains(&proof) {
                return Ok(reply);
            }
            let _turn = self.verifying.lock().await;
            if self.verified.lock().contains(&proof) {
                continue;
            }
            let reply = ask_unprepared(client, LOOK_AND_VERIFY, wanted).await?;
            if reply.is_complete {
                let mut verified = self.verified.lock();
                verified.rotate_right(1);
                verified[0] = Some((mark, reply.server));
            }
            return Ok(reply);
        }
    }

    async fn ask(&self, client: &Client, wanted: Wanted<'_>) -> Result<Reply, Error> {
        if let Some(prepared) = &self.prepared
            && !self.is_unprepared.load(Ordering::Relaxed)
        {
            let (key, now, mark) = wanted;
            match client.query_one(prepared, &[&key, &now.to_system_time(), &mark]).await {
                Err(error) if is_from_pooling(&error) => {
                    self.is_unprepared.store(true, Ordering::Relaxed);
                }
                row => return read(&row?),
            }
        }
        ask_unprepared(client, LOOK, wanted).await
    }
}

async fn ask_unprepared(
    client: &Client,
    statement: &str,
    (key, now, mark): Wanted<'_>,
) -> Result<Reply, Error> {
    let ([bytes, time, uuid], now) = (TYPES, now.to_system_time());
    read(&client.query_typed_one(statement, &[(&key, bytes), (&now, time), (&mark, uuid)]).await?)
}

fn read(row: &Row) -> Result<Reply, Error> {
    Ok(Reply {
        is_complete: row.try_get(0)?,
        value: row.try_get::<_, Option<Vec<u8>>>(1)?.map(Bytes::from),
        server: (row.try_get(2)?, row.try_get(3)?),
    })
}

/// Whether a pooler may have sent the statement to a server connection that others have used.
fn is_from_pooling(error: &Error) -> bool {
    match error.code() {
        Some(code) => {
            [SqlState::INVALID_SQL_STATEMENT_NAME, SqlState::DUPLICATE_PSTATEMENT].contains(code)
        }
        // Another version of the gateway has prepared other columns under the same name.
        None => !error.is_closed(),
    }
}
