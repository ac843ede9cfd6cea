//! The use of resources by this process, as the operating system reports it.

use std::fs;

use procfs_core::{FromRead as _, process::Stat};
use rustix::param::{clock_ticks_per_second, page_size};

/// The use of resources by this process.
#[derive(Debug, PartialEq)]
pub struct Usage {
    /// CPU time, seconds.
    pub cpu_s: f64,
    /// Start time of the process, seconds since 1970.
    pub started_at_s: f64,
    /// Virtual memory.
    pub virtual_bytes: u64,
    /// Memory in use.
    pub resident_bytes: u64,
}

impl Usage {
    /// Returns the current values, or `None` in a simulation and on systems without `/proc`.
    pub fn now() -> Option<Self> {
        if cfg!(madsim) {
            return None;
        }
        let process = fs::read_to_string("/proc/self/stat").ok()?;
        let system = fs::read_to_string("/proc/stat").ok()?;
        Self::parse(&process, &system)
    }

    fn parse(process: &str, system: &str) -> Option<Self> {
        let stat = Stat::from_read(process.as_bytes()).ok()?;
        let booted_at_s = system.lines().find_map(|line| line.strip_prefix("btime "));
        let booted_at_s: f64 = booted_at_s?.parse().ok()?;
        let ticks_per_s = clock_ticks_per_second() as f64;
        Some(Self {
            cpu_s: (stat.utime + stat.stime) as f64 / ticks_per_s,
            started_at_s: booted_at_s + stat.starttime as f64 / ticks_per_s,
            virtual_bytes: stat.vsize,
            resident_bytes: stat.rss * page_size() as u64,
        })
    }
}

/// Number of open files of this process, or `None` in a simulation and on systems without `/proc`.
pub fn open_files() -> Option<u64> {
    if cfg!(madsim) {
        return None;
    }
    // Since Linux 6.2, this is the size of the directory. Older versions report 0.
    let directory = "/proc/self/fd";
    match fs::metadata(directory).ok()?.len() {
        0 => Some(fs::read_dir(directory).ok()?.count() as u64),
        open => Some(open),
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn reads_the_usage_of_this_process() {
        let usage = Usage::now().expect("/proc is available");
        assert!(usage.resident_bytes > 1 << 20);
        assert!(usage.virtual_bytes >= usage.resident_bytes);
        assert!(usage.started_at_s > 1.6e9);
        assert!(open_files().expect("/proc is available") >= 3);
    }

    #[test]
    fn finds_the_values_after_any_name_of_the_program() {
        let process = "7 (a) b (c)) S 1 7 7 0 -1 4 0 0 0 0 250 50 0 0 20 0 9 0 600 4096000 25 1 \
                       0 0 0 0 0 0 0 0 0 0 0 0";
        let usage = Usage::parse(process, "cpu 1 2\nbtime 1000\n").expect("valid");
        let ticks = clock_ticks_per_second() as f64;
        assert_eq!(usage.cpu_s, 300.0 / ticks);
        assert_eq!(usage.started_at_s, 1000.0 + 600.0 / ticks);
        assert_eq!(usage.resident_bytes, 25 * page_size() as u64);
        assert_eq!(Usage::parse("7 (a) S 1", "btime 1000"), None);
    }
}
