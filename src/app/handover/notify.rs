//! Reports the state of this process to systemd.

use std::{
    env,
    ffi::OsStr,
    io,
    os::unix::net::{SocketAddr, UnixDatagram},
};

/// Sends a line of the protocol of `sd_notify`, such as `READY=1`. Does nothing without systemd.
pub(in crate::app) fn notify(state: &str) {
    let Some(name) = env::var_os("NOTIFY_SOCKET") else { return };
    if let Err(error) = send(&name, state) {
        tracing::warn!(state, %error, "could not notify systemd");
    }
}

fn send(name: &OsStr, state: &str) -> io::Result<()> {
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address(name)?).map(drop)
}

/// Only Linux has abstract sockets. Elsewhere, each name is a path.
fn address(name: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrives(socket: &UnixDatagram, name: impl AsRef<OsStr>) {
        send(name.as_ref(), "READY=1").unwrap();
        let mut line = [0; 16];
        let length = socket.recv(&mut line).unwrap();
        assert_eq!(&line[..length], b"READY=1");
    }

    #[test]
    fn a_state_reaches_a_socket_with_a_path() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("notify");
        arrives(&UnixDatagram::bind(&path).unwrap(), &path);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_state_reaches_an_abstract_socket() {
        use std::os::linux::net::SocketAddrExt;

        let name = uuid::Uuid::new_v4().to_string();
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        arrives(&UnixDatagram::bind_addr(&address).unwrap(), format!("@{name}"));
    }
}
