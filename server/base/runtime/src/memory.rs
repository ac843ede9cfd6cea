//! How much memory this process may use.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Returns the memory of the machine in bytes, or the limit of the process's control groups if that is
/// less. `None` in a simulation and on systems without `/proc`.
pub fn available_bytes() -> Option<u64> {
    if cfg!(madsim) {
        return None;
    }
    let machine = machine_bytes(&fs::read_to_string("/proc/meminfo").ok()?)?;
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let group = group_bytes(&groups, |file| fs::read_to_string(file).ok());
    Some(group.map_or(machine, |limit| limit.min(machine)))
}

/// See proc_meminfo(5).
fn machine_bytes(meminfo: &str) -> Option<u64> {
    let mut lines = meminfo.lines();
    let total = lines.find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kibibytes: u64 = total.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1024)
}

/// Returns the lowest limit of the groups of a process and of their parents. Each line of `groups` has
/// the form `ID:CONTROLLERS:PATH`; see cgroups(7).
fn group_bytes(groups: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let files = groups.lines().flat_map(limit_files);
    // Without a limit, the text is "max".
    let limits = files.filter_map(|file| read(&file)?.trim().parse().ok());
    limits.min()
}

fn limit_files(group: &str) -> Vec<PathBuf> {
    let mut parts = group.splitn(3, ':').skip(1);
    let (controllers, path) = (parts.next().unwrap_or(""), parts.next().unwrap_or(""));
    let (root, files): (&str, &[&str]) = match controllers {
        // Version 2 has a single hierarchy. Above `memory.high`, the kernel almost stops the process.
        "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"]),
        _ if controllers.split(',').any(|name| name == "memory") => {
            ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
        }
        _ => return Vec::new(),
    };
    // In a container, this can be the path on the host. The files of the container's group are then in the
    // root directory.
    let groups = Path::new(path.trim_start_matches('/')).ancestors();
    groups
        .map(|group| Path::new(root).join(group))
        .flat_map(|group| files.iter().map(move |file| group.join(file)))
        .collect()
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn the_machine_has_memory() {
        assert!(available_bytes().expect("/proc is available") > 1 << 20);
        let meminfo = "MemTotal:       16 kB\nMemFree:  1 kB\n";
        assert_eq!(machine_bytes(meminfo), Some(16 << 10));
    }

    #[test]
    fn the_lowest_limit_of_all_groups_applies() {
        let read = |file: &Path| {
            let limit = match file.to_str()? {
                "/sys/fs/cgroup/pods/one/memory.max" => "max\n",
                "/sys/fs/cgroup/pods/two/memory.high" => "2048\n",
                "/sys/fs/cgroup/pods/memory.max" => "4096\n",
                "/sys/fs/cgroup/memory/memory.limit_in_bytes" => "1024\n",
                _ => return None,
            };
            Some(limit.to_owned())
        };
        assert_eq!(group_bytes("0::/other\n", read), None);
        assert_eq!(group_bytes("0::/pods/one\n", read), Some(4096));
        assert_eq!(group_bytes("0::/pods/two\n", read), Some(2048));
        let groups = "5:cpu:/\n4:hugetlb,memory:/unknown\n0::/pods/one\n";
        assert_eq!(group_bytes(groups, read), Some(1024));
    }
}
