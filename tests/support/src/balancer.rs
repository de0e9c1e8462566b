//! Real load balancers, with settings from the repository.

use std::{
    net::{SocketAddr, TcpListener},
    os::fd::OwnedFd,
    process::{Child, Command, Stdio},
};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::net::{TcpSocket, TcpStream};

use super::{ask, eventually, get, needs};

/// A running load balancer. Dropping it stops the process.
pub struct Balancer {
    process: Child,
    _folder: TempDir,
    pub address: SocketAddr,
}

// === impl Balancer ===

impl Balancer {
    /// Starts `haproxy`. `bind` is its own address in `settings`. Each pair of `others` has an address as it
    /// is shown there, and the real one.
    pub fn haproxy(settings: &str, bind: &str, others: &[(&str, String)]) -> Self {
        Self::start("haproxy", &["-db", "-f"], others, |_| {
            (settings.to_owned(), format!("bind {bind}"), "bind fd@0".to_owned())
        })
    }

    /// Starts `nginx` with a file for its folder `conf.d`. `listen` is its own address there.
    pub fn nginx(settings: &str, listen: &str, others: &[(&str, String)]) -> Self {
        Self::start("nginx", &["-c"], others, |address| {
            let main = format!(
                "daemon off; worker_processes 1; error_log stderr crit; pid pid; user root;\n\
                 events {{}}\n\
                 http {{ access_log off; client_body_temp_path body; proxy_temp_path proxy;\n\
                 {settings}\n}}\n"
            );
            (main, format!("listen {listen};"), format!("listen {address};"))
        })
    }

    /// Starts `caddy` with one site, which binds to the host and the port of `shown`.
    pub async fn caddy(site: &str, shown: &str, others: &[(&str, String)]) -> Self {
        needs("caddy");
        let (_reserved, address) = Self::reserve_port();
        let (host, port) = shown.split_once(':').unwrap();
        let own = [
            (&*format!("bind {host}"), format!("bind {}", address.ip())),
            (&*format!("http://:{port}"), format!("http://:{}", address.port())),
        ];
        let site = replace(&replace(site, &own), others);
        let folder = tempfile::tempdir().unwrap();
        let text = format!("{{\nadmin off\nauto_https off\nlog {{\nlevel FATAL\n}}\n}}\n{site}");
        std::fs::write(folder.path().join("Caddyfile"), text).unwrap();
        let process = Command::new("caddy")
            .arg("run")
            .current_dir(folder.path())
            // Caddy saves its state there.
            .envs(["XDG_CONFIG_HOME", "XDG_DATA_HOME"].map(|name| (name, folder.path())))
            .spawn()
            .unwrap();
        Self { process, _folder: folder, address }.ready().await
    }

    /// Starts Traefik with this dynamic configuration.
    pub async fn traefik(settings: &str, others: &[(&str, String)]) -> Self {
        needs("traefik");
        let (_reserved, address) = Self::reserve_port();
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("dynamic.yaml");
        std::fs::write(&file, replace(settings, others)).unwrap();
        let main = format!(
            "global: {{ checkNewVersion: false, sendAnonymousUsage: false }}\n\
             entryPoints: {{ gateway: {{ address: '{address}' }} }}\n\
             providers: {{ file: {{ filename: '{}', watch: false }} }}\n",
            file.display()
        );
        let main_file = folder.path().join("static.yaml");
        std::fs::write(&main_file, main).unwrap();
        let process = Command::new("traefik").arg("--configfile").arg(main_file).spawn().unwrap();
        Self { process, _folder: folder, address }.ready().await
    }

    /// Returns an address on loopback that no other test gets while the socket lives. A server can
    /// still listen there, if it sets `SO_REUSEADDR`.
    pub fn reserve_port() -> (TcpSocket, SocketAddr) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let address = socket.local_addr().unwrap();
        (socket, address)
    }

    /// Waits until it listens and has its routes. This sends `GET /healthz` to the API.
    async fn ready(self) -> Self {
        eventually("the start of the load balancer", async || {
            TcpStream::connect(self.address).await.is_ok() && self.health().await != 404
        })
        .await;
        self
    }

    /// Returns the status of `GET /healthz`.
    pub async fn health(&self) -> u16 {
        ask(self.address, &get("/healthz")).await.status
    }

    /// Starts `/usr/sbin/PROGRAM`, which belongs to the Debian package of this name. `settings` returns the
    /// text for an address, and what to replace in it.
    ///
    /// It accepts connections on the socket that it inherits, so no other test can take the port.
    pub fn start(
        program: &str,
        arguments: &[&str],
        others: &[(&str, String)],
        settings: impl FnOnce(SocketAddr) -> (String, String, String),
    ) -> Self {
        let path = format!("/usr/sbin/{program}");
        needs(program);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (text, listen, real) = settings(address);
        let text = replace(&replace(&text, others), &[(&listen, real)]);
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("settings");
        std::fs::write(&file, text).unwrap();
        let process = Command::new(path)
            .args(arguments)
            .arg(&file)
            .current_dir(folder.path())
            // The sockets that nginx inherits.
            .env("NGINX", "0;")
            .stdin(Stdio::from(OwnedFd::from(listener)))
            .spawn()
            .unwrap();
        Self { process, _folder: folder, address }
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        // nginx stops its workers only if it is asked. Both calls fail if the process has ended.
        kill_process(Pid::from_child(&self.process), Signal::TERM).ok();
        self.process.wait().ok();
    }
}

/// Replaces the first text of each pair with the second. Panics if one is missing.
fn replace(text: &str, pairs: &[(&str, String)]) -> String {
    pairs.iter().fold(text.to_owned(), |text, (shown, real)| {
        assert!(text.contains(shown), "{shown} is not in {text}");
        text.replace(shown, real)
    })
}
