//! Certificates made with the `openssl` command, for the length of a test.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;

/// One that signs others.
pub struct Authority {
    folder: TempDir,
}

/// A signed certificate and its key.
pub struct Signed {
    pub certificate: PathBuf,
    pub private_key: PathBuf,
}

const NEW_KEY: [&str; 5] = ["-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"];

// === impl Authority ===

impl Authority {
    pub fn new() -> Self {
        Self::named("an authority")
    }

    pub fn named(name: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (certificate, key) = (folder.path().join("ca.pem"), folder.path().join("ca.key"));
        let (subject, usage) = (format!("/CN={name}"), "keyUsage=critical,keyCertSign,cRLSign");
        let own = ["-days", "2", "-subj", &subject, "-addext", usage];
        openssl(
            &[&["req", "-x509"], &NEW_KEY[..], &own].concat(),
            &[("-out", &certificate), ("-keyout", &key)],
        );
        Self { folder }
    }

    pub fn certificate(&self) -> PathBuf {
        self.path("ca.pem")
    }

    /// A certificate for these, like `IP:127.0.0.1` or `DNS:zk`.
    pub fn sign(&self, name: &str, alternatives: &str) -> Signed {
        self.sign_for(2, name, alternatives)
    }

    /// With less than one day, the certificate has ended.
    pub fn sign_for(&self, days: i32, name: &str, alternatives: &str) -> Signed {
        let signed = Signed {
            certificate: self.path(&format!("{name}.pem")),
            private_key: self.path(&format!("{name}.key")),
        };
        let request = self.path(&format!("{name}.csr"));
        let (subject, names) = (format!("/CN={name}"), format!("subjectAltName={alternatives}"));
        let limits = "basicConstraints=critical,CA:FALSE";
        let own = ["-subj", &subject, "-addext", &names, "-addext", limits];
        openssl(
            &[&["req", "-new"], &NEW_KEY[..], &own].concat(),
            &[("-out", &request), ("-keyout", &signed.private_key)],
        );
        openssl(
            &["x509", "-req", "-days", &days.to_string(), "-copy_extensions", "copyall"],
            &[
                ("-in", &request),
                ("-CA", &self.path("ca.pem")),
                ("-CAkey", &self.path("ca.key")),
                ("-out", &signed.certificate),
            ],
        );
        signed
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

fn openssl(arguments: &[&str], files: &[(&str, &Path)]) {
    let mut command = Command::new("openssl");
    command.args(arguments);
    for (option, path) in files {
        command.arg(option).arg(path);
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
