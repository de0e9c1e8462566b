//! Finds out how much memory the process may use.

use std::{fs, path::Path};

/// Where the hierarchies of cgroup v2 and v1 are mounted, and their files with limits. Above
/// `memory.high`, the kernel slows the process down until it loses its locks.
const V2: (&str, &[&str]) = ("sys/fs/cgroup", &["memory.max", "memory.high"]);
const V1: (&str, &[&str]) = ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"]);

/// Our systemd unit hides the first file. The second has at least a part of the memory.
const MACHINE: [&str; 2] = ["proc/meminfo", "sys/devices/system/node/node0/meminfo"];

/// The limit of the process's cgroup, in bytes. Without one that the machine can reach, it is half
/// of the machine's memory, because other programs need some too. `None` if neither is known.
pub(super) fn limit(root: &Path) -> Option<u64> {
    match (of_cgroup(root), of_machine(root)) {
        (Some(cgroup), Some(machine)) if cgroup < machine => Some(cgroup),
        (_, Some(machine)) => Some(machine / 2),
        // For "no limit", cgroup v1 has a number near the largest `i64`.
        (cgroup, None) => cgroup.filter(|&limit| limit < 1 << 60),
    }
}

/// The lowest limit of the process's groups and their parents. A container may see its own group
/// as the root of the hierarchy, which is the last parent.
fn of_cgroup(root: &Path) -> Option<u64> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let limits = groups.lines().filter_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (mount, files) = match controllers {
            "" => V2,
            _ if controllers.split(',').any(|name| name == "memory") => V1,
            _ => return None,
        };
        let folders = Path::new(group.trim_start_matches('/')).ancestors();
        let paths = folders.flat_map(|folder| files.iter().map(move |file| folder.join(file)));
        let texts = paths.filter_map(|path| fs::read_to_string(root.join(mount).join(path)).ok());
        texts.filter_map(|text| text.trim().parse::<u64>().ok()).min()
    });
    limits.min()
}

fn of_machine(root: &Path) -> Option<u64> {
    MACHINE.iter().find_map(|file| {
        let text = fs::read_to_string(root.join(file)).ok()?;
        let kibibytes = text.split_once("MemTotal:")?.1.split_whitespace().next()?;
        kibibytes.parse::<u64>().ok()?.checked_mul(1024)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMINFO: (&str, &str) = ("proc/meminfo", "MemTotal:     8 kB\nMemFree: 1 kB\n");
    const IN_V2: (&str, &str) = ("proc/self/cgroup", "0::/a/b\n");
    const IN_V1: (&str, &str) = ("proc/self/cgroup", "5:cpu:/c\n4:memory:/a/b\n0::/\n");
    const NO_LIMIT: (&str, &str) =
        ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");

    fn limit_with(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        limit(root.path())
    }

    #[test]
    fn the_lowest_limit_of_the_group_and_its_parents_applies() {
        let own = ("sys/fs/cgroup/a/b/memory.max", "7000\n");
        assert_eq!(limit_with(&[MEMINFO, IN_V2, own]), Some(7000));
        for file in ["a/memory.max", "a/b/memory.high", "memory.max"] {
            let lower = (&*format!("sys/fs/cgroup/{file}"), "600\n");
            assert_eq!(limit_with(&[MEMINFO, IN_V2, own, lower]), Some(600), "{file}");
        }
        let own = ("sys/fs/cgroup/memory/a/b/memory.limit_in_bytes", "500\n");
        assert_eq!(limit_with(&[IN_V1, NO_LIMIT, own]), Some(500));
    }

    #[test]
    fn without_a_limit_half_of_the_machine_applies() {
        assert_eq!(
            limit_with(&[MEMINFO, IN_V2, ("sys/fs/cgroup/memory.max", "max\n")]),
            Some(4096)
        );
        assert_eq!(limit_with(&[MEMINFO, IN_V1, NO_LIMIT]), Some(4096));
        assert_eq!(limit_with(&[(MACHINE[1], "Node 0 MemTotal:  8 kB\n")]), Some(4096));
        assert_eq!(limit_with(&[IN_V1, NO_LIMIT]), None);
        assert_eq!(limit_with(&[]), None);
    }
}
