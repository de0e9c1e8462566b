//! Certificates as the manual of PostgreSQL and Cloud SQL make them. rustls refuses them all.

use std::{path::PathBuf, process::Command};

use tempfile::TempDir;

use super::certificates::Signed;

/// How a certificate was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipe {
    /// The manual's first recipe: self-signed, with `CA:TRUE` and only a common name.
    SelfSigned,
    /// Its second one: X.509 version 1, signed by a root CA.
    Version1,
    /// With a per-instance CA: the common name `project:instance`, and no alternative name.
    CloudSql,
}

/// `root.crt`, `server.crt` and their keys.
pub struct Issued(TempDir);

// === impl Recipe ===

impl Recipe {
    pub const ALL: [Self; 3] = [Self::SelfSigned, Self::Version1, Self::CloudSql];

    pub fn name(self) -> &'static str {
        if self == Self::CloudSql { "shop-prod:payments" } else { "db.example.com" }
    }

    /// Each call makes new keys, with the same names.
    pub fn issue(self) -> Issued {
        let issued = Issued(tempfile::tempdir().unwrap());
        let request =
            format!("openssl req -new -nodes -text -keyout server.key -subj /CN={}", self.name());
        if self == Self::SelfSigned {
            issued.run(&format!("{request} -x509 -days 2 -out server.crt"));
            issued.run("cp server.crt root.crt; cp server.key root.key");
            return issued;
        }
        issued
            .run("openssl req -x509 -nodes -days 9 -subj /CN=root -keyout root.key -out root.crt");
        issued.run(&format!("{request} -out server.csr"));
        let signing = "-in server.csr -days 2 -CA root.crt -CAkey root.key -out server.crt";
        issued.run(&if self == Self::CloudSql {
            format!("echo basicConstraints=CA:FALSE >own; openssl x509 -req {signing} -extfile own")
        } else {
            // From version 3.2 on, OpenSSL needs an option for version 1.
            format!(
                "openssl req -x509v1 -config /dev/null {signing} || openssl x509 -req {signing}"
            )
        });
        issued
    }
}

// === impl Issued ===

impl Issued {
    pub fn ca(&self) -> PathBuf {
        self.0.path().join("root.crt")
    }

    pub fn server(&self) -> Signed {
        let path = |name| self.0.path().join(name);
        Signed { certificate: path("server.crt"), private_key: path("server.key") }
    }

    /// Runs shell commands in the folder of the files.
    pub fn run(&self, commands: &str) {
        let mut shell = Command::new("sh");
        let output = shell.args(["-ec", commands]).current_dir(self.0.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
