//! Writes a file for the container image, and the command that runs it.
//!
//! The container runs as the owner of the secrets, so that no other user of the host can read them.

use std::{
    env, fs,
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::{Path, PathBuf},
    process,
};

use rustix::process::{getegid, geteuid};

use super::{CONFIG_FOLDER, Target, command, needs::Needs, with_line, with_listen_address, wrote};
use crate::{
    config::DEFAULT_FILE,
    init::{
        error::InitError, files::NewFiles, printout::Printout, recipe::FirstStore,
        shell::shell_word,
    },
};

/// The user and the group of the image.
const IMAGE_USER: (u32, u32) = (65532, 65532);

/// The folder of an embedded ledger, next to the configuration.
pub(in crate::init) const DATA: &str = "oncegate-data";

/// The place of the new files on the host.
struct Host {
    /// As this process sees it.
    folder: PathBuf,
    /// In the image, `folder` is a mount, and its path on the host is unknown.
    is_in_image: bool,
    user: (u32, u32),
}

pub(super) fn write(
    text: &str,
    needs: &Needs,
    mut files: NewFiles<'_>,
) -> Result<Printout, InitError> {
    let file = files.configuration();
    let host = Host::of(file)?;
    // The container would see, and could own, files that are not ours.
    if !files.created().contains(&files.private()) && !host.has_earlier_token(&files) {
        return Err(InitError::SecretExists(files.private().display().to_string()));
    }
    if !needs.is_shared {
        host.prepare_data(&file.with_file_name(DATA), &mut files)?;
    }
    if geteuid().is_root() {
        for path in files.created() {
            chown(path, Some(host.user.0), Some(host.user.1)).map_err(unwritable(path))?;
        }
    }

    let (mut changes, mut notes) = (String::new(), String::new());
    let mut options = host.restrictions(&mut notes);
    options.extend(host.mounts(&files, &mut notes));
    options.extend(needs.variables.iter().map(|name| format!("--env {name}")));
    options.extend(network(needs, &mut changes));
    let (result, mut steps) = (wrote(&files), String::new());
    if host.is_in_image {
        steps += "on the host, go to the folder of this file first\n";
    }
    if !needs.is_shared {
        options.push(host.volume(DATA, Target::DATA, "rw"));
        notes += &host.data_note();
    }
    let init = format!("oncegate ledger init --config {}", Target::FILE);
    let init = command(&[&["docker run --rm".to_owned()], &options[..], &[init]].concat());
    steps.extend(["create the ledger once:\n\n", &init, "\n"]);
    let mut text =
        with_line(text, "admin:", |line| commented(line, "for the health check and `docker exec`"));
    let port = needs.port;
    if needs.local_host().is_none() {
        options.push(format!("--publish 127.0.0.1:{port}:{port}"));
        text = with_listen_address(&text, |line| {
            commented(
                &line.replacen("127.0.0.1", "0.0.0.0", 1),
                "`--publish` decides who can connect",
            )
        });
    }
    let token = format!("{CONFIG_FOLDER}/{}/{}", FirstStore::PRIVATE, FirstStore::ADMIN_TOKEN);
    options.push(format!("--env ONCEGATE_ADMIN_TOKEN_FILE={token}"));
    if needs.is_production {
        options.extend(for_prometheus(needs, &mut notes));
    }
    let start = format!(
        "docker run --detach --name oncegate --restart unless-stopped --stop-timeout {}",
        needs.stop_timeout.as_millis().div_ceil(1000)
    );
    let start = command(&[&[start], &options[..], &["oncegate".to_owned()]].concat());
    files.finish(&text)?;
    if geteuid().is_root() {
        // It has no secret, and root's umask may hide it from the container.
        fs::set_permissions(file, fs::Permissions::from_mode(0o644)).map_err(unwritable(file))?;
    }
    let steps = format!(
        "{steps}start the gateway at http://127.0.0.1:{port}, from the image of \
         `docker build -t oncegate .`:\n\n{start}"
    );
    Ok(Printout { result, changes, steps, remarks: notes })
}

// === impl Host ===

impl Host {
    fn of(file: &Path) -> Result<Self, InitError> {
        let folder = file.with_file_name(".").canonicalize().map_err(unwritable(file))?;
        let path = folder.join(file.file_name().unwrap_or_default());
        if path.to_str().is_none_or(|path| path.contains(':')) {
            let mistake = "Docker can't mount a path that has a colon, or is not UTF-8; name a \
                           file in another folder";
            return Err(InitError::Mistake { flag: "--config", mistake: mistake.to_owned() });
        }
        let is_container = process::id() == 1
            || ["/.dockerenv", "/run/.containerenv"].iter().any(|it| Path::new(it).exists());
        let is_installed = env::current_exe().is_ok_and(|it| it == Path::new("/usr/bin/oncegate"));
        // Only root can give files away.
        let user =
            if geteuid().is_root() { IMAGE_USER } else { (geteuid().as_raw(), getegid().as_raw()) };
        Ok(Self { folder, is_in_image: is_container && is_installed, user })
    }

    /// Whether the folder of the secrets is that of an earlier file for this container.
    fn has_earlier_token(&self, files: &NewFiles<'_>) -> bool {
        let is_readable = |path: &Path| path.metadata().is_ok_and(|it| it.uid() == self.user.0);
        let is_earlier = |secret: &Path| !files.created().iter().any(|it| it == secret);
        let earlier: Vec<_> = files.secrets().filter(|it| is_earlier(it)).collect();
        files.has_only_own_secrets()
            && is_readable(&files.private())
            && !earlier.is_empty()
            && earlier.into_iter().all(is_readable)
    }

    /// Keeps the folder of an earlier file, because its keys must not be forgotten.
    fn prepare_data(&self, data: &Path, files: &mut NewFiles<'_>) -> Result<(), InitError> {
        match data.metadata() {
            Ok(found) if found.is_dir() && found.uid() == self.user.0 => Ok(()),
            Ok(_) | Err(_) => files.private_folder(data),
        }
    }

    fn data_note(&self) -> String {
        if !self.is_in_image && self.folder.starts_with(env::temp_dir()) {
            return format!(
                "warning: a reboot can delete {DATA}, and retries then run again; outside a trial, \
                 use a folder that is not temporary\n"
            );
        }
        format!("note: the keys will be in the folder {DATA}; without it, retries run again\n")
    }

    fn restrictions(&self, notes: &mut String) -> Vec<String> {
        let mut options =
            "--pull never --read-only --cap-drop all --security-opt no-new-privileges".to_owned();
        if self.user != IMAGE_USER {
            options = format!("{options} --user {}:{}", self.user.0, self.user.1);
            *notes += "note: the container runs as you, because only you can read its files; with \
                       rootless Podman add `--userns keep-id`, and with rootless Docker write \
                       `--user 0`\n";
        }
        vec![options]
    }

    /// Mounts the whole folder if it can, because a mount of a file keeps the old one after an edit.
    fn mounts(&self, files: &NewFiles<'_>, notes: &mut String) -> Vec<String> {
        let name = files.configuration().file_name().unwrap_or_default().to_string_lossy();
        if name == DEFAULT_FILE && self.is_own_folder(files) {
            return vec![self.volume("", CONFIG_FOLDER, "ro")];
        }
        *notes += "note: the container gets only its own files, not their folder, so a reload can \
                   miss an edit; run `docker restart oncegate` instead\n";
        let private = FirstStore::PRIVATE;
        vec![
            self.volume(&name, Target::FILE, "ro"),
            self.volume(private, &format!("{CONFIG_FOLDER}/{private}"), "ro"),
        ]
    }

    /// Whether the folder has only the gateway's files, and the container can enter it.
    fn is_own_folder(&self, files: &NewFiles<'_>) -> bool {
        let is_ours = |entry: fs::DirEntry| {
            let name = entry.file_name();
            name == DATA
                || name == FirstStore::PRIVATE
                || files.created().contains(&files.configuration().with_file_name(name))
        };
        let is_open = |it: fs::Metadata| it.uid() == self.user.0 || it.mode() & 0o001 != 0;
        let home = env::home_dir().and_then(|home| home.canonicalize().ok());
        !self.is_in_image
            && home.as_ref() != Some(&self.folder)
            && self.folder.metadata().is_ok_and(is_open)
            && self.folder.read_dir().is_ok_and(|mut it| it.all(|entry| entry.is_ok_and(is_ours)))
    }

    /// An empty `name` means the folder. `z` labels it for containers.
    fn volume(&self, name: &str, inside: &str, access: &str) -> String {
        let outside = if self.is_in_image {
            format!("\"$PWD\"/{}", shell_word(name))
        } else if name.is_empty() {
            shell_word(&self.folder.to_string_lossy())
        } else {
            shell_word(&self.folder.join(name).to_string_lossy())
        };
        format!("--volume {outside}:{inside}:{access},z")
    }
}

/// The option that lets the container reach its servers, if one is known.
fn network(needs: &Needs, notes: &mut String) -> Option<String> {
    if let Some(host) = needs.local_host() {
        notes.extend([format!(
            "note: in a container, {host} is the container itself, so the command shares the \
             host's network; on Docker Desktop, name host.docker.internal instead\n"
        )]);
        return Some("--network host".to_owned());
    }
    if let Some(name) = needs.hosts.iter().find(|host| !host.contains(['.', ':'])) {
        notes.extend([format!(
            "note: if `{name}` is another container, add `--network` with the name of its network\n"
        )]);
    }
    if needs.hosts.contains("host.docker.internal") {
        *notes += "note: on Linux, add `--add-host host.docker.internal:host-gateway`; it doesn't \
                   reach a server that listens only on 127.0.0.1\n";
    }
    None
}

/// The options that let Prometheus reach the admin address.
fn for_prometheus(needs: &Needs, notes: &mut String) -> Vec<String> {
    let mut options = Vec::new();
    let port = needs.port;
    let how = if needs.local_host().is_some() {
        format!("add `--env LISTEN=0.0.0.0:{port} --env ADMIN=0.0.0.0:9090`")
    } else {
        options.push("--env ADMIN=0.0.0.0:9090 --publish 127.0.0.1:9090:9090".to_owned());
        "remove `127.0.0.1:` from each `--publish`".to_owned()
    };
    notes.extend([
        "note: Prometheus reads /metrics at port 9090 without a token; to let other machines connect, ",
        &how,
        "\n",
    ]);
    options
}

/// The line with another comment.
fn commented(line: &str, comment: &str) -> String {
    format!("{} # {comment}", line.split(" # ").next().unwrap_or(line))
}

fn unwritable(path: &Path) -> impl FnOnce(std::io::Error) -> InitError {
    move |source| InitError::Unwritable { file: path.display().to_string(), source }
}
