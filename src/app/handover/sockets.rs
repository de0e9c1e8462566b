//! Sends listening sockets to another process.

use std::{
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    net::TcpListener,
    os::{fd::AsFd, unix::net::UnixStream},
};

use rustix::{
    cmsg_space,
    io::{FdFlags, fcntl_setfd},
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
        SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
    },
};

/// Listening sockets. Their connections wait while no process accepts them.
#[derive(Debug, Default)]
pub(in crate::app) struct Sockets {
    /// Of `listen.address`. Empty if this process has to open it.
    pub(in crate::app) public: Vec<TcpListener>,
    /// Of `admin.address`. Empty if this process has to open it.
    pub(in crate::app) admin: Vec<TcpListener>,
}

// Each message is one of these bytes, and the first two come with a socket.
const PUBLIC: u8 = b'p';
const ADMIN: u8 = b'a';
const END: u8 = b'e';

#[derive(Clone, Copy)]
struct Flags {
    send: SendFlags,
    receive: RecvFlags,
}

#[cfg(target_os = "linux")]
const FLAGS: Flags = Flags { send: SendFlags::NOSIGNAL, receive: RecvFlags::CMSG_CLOEXEC };
#[cfg(not(target_os = "linux"))]
const FLAGS: Flags = PORTABLE;

/// These are enough, because Rust ignores SIGPIPE, and each socket is marked close-on-exec as it arrives.
#[cfg(any(test, not(target_os = "linux")))]
const PORTABLE: Flags = Flags { send: SendFlags::empty(), receive: RecvFlags::empty() };

// === impl Sockets ===

impl Sockets {
    pub(super) fn send(&self, to: &UnixStream) -> io::Result<()> {
        self.send_with(to, FLAGS)
    }

    fn send_with(&self, to: &UnixStream, flags: Flags) -> io::Result<()> {
        let public = self.public.iter().map(|socket| (PUBLIC, socket));
        let admin = self.admin.iter().map(|socket| (ADMIN, socket));
        for (kind, socket) in public.chain(admin) {
            let sockets = [socket.as_fd()];
            let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
            let mut control = SendAncillaryBuffer::new(&mut space);
            control.push(SendAncillaryMessage::ScmRights(&sockets));
            sendmsg(to, &[IoSlice::new(&[kind])], &mut control, flags.send)?;
        }
        let mut nothing = SendAncillaryBuffer::default();
        sendmsg(to, &[IoSlice::new(&[END])], &mut nothing, flags.send)?;
        Ok(())
    }

    /// Blocks until all sockets are there.
    pub(super) fn receive(from: &UnixStream) -> io::Result<Self> {
        Self::receive_with(from, FLAGS)
    }

    fn receive_with(from: &UnixStream, flags: Flags) -> io::Result<Self> {
        let mut sockets = Self::default();
        loop {
            let mut kind = [0];
            let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
            let mut control = RecvAncillaryBuffer::new(&mut space);
            let mut bytes = [IoSliceMut::new(&mut kind)];
            if recvmsg(from, &mut bytes, &mut control, flags.receive)?.bytes == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let received = control.drain().filter_map(|message| {
                if let RecvAncillaryMessage::ScmRights(sockets) = message {
                    Some(sockets)
                } else {
                    None
                }
            });
            let received: Vec<_> = received.flatten().map(TcpListener::from).collect();
            for socket in &received {
                fcntl_setfd(socket, FdFlags::CLOEXEC)?;
            }
            match kind {
                [PUBLIC] => sockets.public.extend(received),
                [ADMIN] => sockets.admin.extend(received),
                [END] => return Ok(sockets),
                _ => return Err(io::ErrorKind::InvalidData.into()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_sockets_arrive_in_their_place() {
        for flags in [FLAGS, PORTABLE] {
            let (ours, theirs) = UnixStream::pair().unwrap();
            let open = || TcpListener::bind("127.0.0.1:0").unwrap();
            let sent = Sockets { public: vec![open(), open(), open()], admin: vec![open()] };
            sent.send_with(&ours, flags).unwrap();

            let received = Sockets::receive_with(&theirs, flags).unwrap();

            let addresses = |sockets: &[TcpListener]| -> Vec<_> {
                sockets.iter().map(|socket| socket.local_addr().unwrap()).collect()
            };
            assert_eq!(addresses(&received.public), addresses(&sent.public));
            assert_eq!(addresses(&received.admin), addresses(&sent.admin));
            assert_eq!(rustix::io::fcntl_getfd(&received.admin[0]), Ok(FdFlags::CLOEXEC));
        }
    }

    #[test]
    fn a_closed_channel_is_an_error_and_does_not_kill_the_sender() {
        for flags in [FLAGS, PORTABLE] {
            let (ours, _theirs) = UnixStream::pair().unwrap();
            ours.shutdown(std::net::Shutdown::Write).unwrap();
            let error = Sockets::default().send_with(&ours, flags).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
        }
    }

    #[test]
    fn a_process_that_ends_while_it_sends_is_an_error() {
        let (ours, theirs) = UnixStream::pair().unwrap();
        drop(ours);
        let error = Sockets::receive(&theirs).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
