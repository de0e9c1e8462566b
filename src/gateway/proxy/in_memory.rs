//! Lets a test be the upstream of its own thread, without a port.
//!
//! A Unix socket has its bytes as soon as they are written. So paused time can't run ahead of them, as
//! it can with TCP on a busy machine.

use std::{
    cell::RefCell,
    net,
    os::{fd::OwnedFd, unix},
};

use tokio::{
    net::{TcpStream, UnixStream},
    sync::mpsc,
};

thread_local! {
    static SERVER: RefCell<Option<mpsc::UnboundedSender<UnixStream>>> = const { RefCell::new(None) };
}

/// Takes all connections that this thread opens from now on, to any upstream.
pub(crate) fn listen() -> mpsc::UnboundedReceiver<UnixStream> {
    let (server, connections) = mpsc::unbounded_channel();
    SERVER.set(Some(server));
    connections
}

/// `None` unless this thread [listens](listen).
pub(super) fn connect() -> Option<TcpStream> {
    let server = SERVER.with_borrow(Clone::clone)?;
    let (near, far) = unix::net::UnixStream::pair().unwrap();
    for end in [&near, &far] {
        end.set_nonblocking(true).unwrap();
    }
    drop(server.send(UnixStream::from_std(far).unwrap()));
    // The proxy uses only calls that both kinds of socket have.
    Some(TcpStream::from_std(net::TcpStream::from(OwnedFd::from(near))).unwrap())
}
