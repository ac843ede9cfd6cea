//! Resource usage of processes, from `/proc`. All values are 0 on systems other than Linux.

use std::{fs, io, os::unix::fs::MetadataExt as _, path::Path, process};

use rustix::fs::{major, minor};

use crate::data;

/// Unit of CPU times in `/proc` (USER_HZ).
const TICKS_PER_S: f64 = 100.0;

/// Positions of user and system time in `/proc/PID/stat`, counted after the command name.
const PROCESS_TICKS: [usize; 2] = [11, 12];

/// The same for the children of a process that have ended.
const CHILDREN_TICKS: [usize; 2] = [13, 14];

/// Positions of user, nice, system, irq, softirq and steal time in the first line of `/proc/stat`.
/// Idle and iowait are left out.
const BUSY_TICKS: [usize; 6] = [1, 2, 3, 6, 7, 8];

/// Position of the written sectors in the statistics of a block device, and their size.
const WRITTEN_SECTORS: [usize; 1] = [6];
const SECTOR_BYTES: u64 = 512;

/// Resource usage during a measurement.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Duration of the measurement.
    pub seconds: f64,
    /// CPU time of the servers, seconds.
    pub server_cpu_s: f64,
    /// CPU time of the generator, seconds.
    pub client_cpu_s: f64,
    /// CPU time of everything else on the machine, seconds.
    pub other_cpu_s: f64,
    /// Bytes that the servers wrote to disk.
    pub written_bytes: u64,
    /// Resident memory of the servers at the end, in bytes.
    pub resident_bytes: u64,
}

impl Usage {
    /// Returns the totals since the start of the processes and of the machine.
    pub(crate) fn totals(pids: &[u32]) -> Self {
        let seconds = data::uptime().as_secs_f64();
        let server_cpu_s = pids.iter().map(|pid| cpu_s(*pid)).sum();
        let client_cpu_s = cpu_s(process::id());
        Self {
            seconds,
            server_cpu_s,
            client_cpu_s,
            other_cpu_s: machine_cpu_s() - server_cpu_s - client_cpu_s,
            written_bytes: pids.iter().map(|pid| written_bytes(*pid)).sum(),
            resident_bytes: pids.iter().map(|pid| resident_bytes(*pid)).sum(),
        }
    }

    /// Returns the difference between two totals.
    pub(crate) fn since(self, before: Self) -> Self {
        Self {
            seconds: self.seconds - before.seconds,
            server_cpu_s: self.server_cpu_s - before.server_cpu_s,
            client_cpu_s: self.client_cpu_s - before.client_cpu_s,
            other_cpu_s: (self.other_cpu_s - before.other_cpu_s).max(0.0),
            written_bytes: self.written_bytes - before.written_bytes,
            resident_bytes: self.resident_bytes,
        }
    }
}

fn cpu_s(pid: u32) -> f64 {
    cpu_ticks(&read(&format!("/proc/{pid}/stat")), &PROCESS_TICKS) / TICKS_PER_S
}

/// Returns the CPU time of all processes that this one has started, and whose end it has seen.
pub(crate) fn ended_children_cpu_s() -> f64 {
    cpu_ticks(&read("/proc/self/stat"), &CHILDREN_TICKS) / TICKS_PER_S
}

fn cpu_ticks(stat: &str, places: &[usize]) -> f64 {
    // The command name is in parentheses and may contain any character.
    let behind_name = stat.rsplit(") ").next().unwrap_or_default();
    numbers(behind_name, places)
}

fn machine_cpu_s() -> f64 {
    let stat = read("/proc/stat");
    let first_line = stat.lines().next().unwrap_or_default();
    numbers(first_line, &BUSY_TICKS) / TICKS_PER_S
}

/// Returns the sum of the numbers at these positions.
fn numbers(text: &str, places: &[usize]) -> f64 {
    let words = text.split_whitespace().enumerate();
    let words = words.filter(|(place, _)| places.contains(place));
    words.filter_map(|(_, word)| word.parse::<f64>().ok()).sum()
}

/// Returns the resident memory of a process in bytes.
pub(crate) fn resident_bytes(pid: u32) -> u64 {
    field(&read(&format!("/proc/{pid}/status")), "VmRSS:") * 1024
}

/// Returns the resident memory of a process that is not backed by files, in bytes.
pub(crate) fn anonymous_bytes(pid: u32) -> u64 {
    field(&read(&format!("/proc/{pid}/status")), "RssAnon:") * 1024
}

/// Returns the peak memory of a process since [`forget_peak`] in bytes.
pub(crate) fn peak_bytes(pid: u32) -> u64 {
    field(&read(&format!("/proc/{pid}/status")), "VmHWM:") * 1024
}

/// Returns the number of threads of a process, and that of its open files.
pub(crate) fn threads_and_files(pid: u32) -> [usize; 2] {
    ["task", "fd"]
        .map(|list| fs::read_dir(format!("/proc/{pid}/{list}")).map_or(0, Iterator::count))
}

/// Resets the peak memory of a process.
pub(crate) fn forget_peak(pid: u32) -> io::Result<()> {
    // See proc_pid_clear_refs(5).
    fs::write(format!("/proc/{pid}/clear_refs"), "5")
}

/// Returns how much all processes have written to the device of a directory, in bytes. Unlike the count
/// of a process, this is not rounded up to folios of the page cache.
pub(crate) fn device_written_bytes(directory: &Path) -> u64 {
    let device = fs::metadata(directory).map_or(0, |it| it.dev());
    let (major, minor) = (major(device as _), minor(device as _));
    let stat = read(&format!("/sys/dev/block/{major}:{minor}/stat"));
    numbers(&stat, &WRITTEN_SECTORS) as u64 * SECTOR_BYTES
}

fn written_bytes(pid: u32) -> u64 {
    field(&read(&format!("/proc/{pid}/io")), "write_bytes:")
}

/// Returns the number after a name at the start of a line, or 0.
fn field(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let number = line.and_then(|rest| rest.split_whitespace().next());
    number.and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn read(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_cpu_times_after_any_command_name() {
        let stat = "42 (a ) b) S 1 42 42 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 4 0 77 1000 25";
        assert_eq!(cpu_ticks(stat, &PROCESS_TICKS), 300.0);
        assert_eq!(cpu_ticks("", &PROCESS_TICKS), 0.0);
    }

    #[test]
    fn finds_fields_by_the_start_of_the_line() {
        let io = "wchar: 7\nwrite_bytes: 8192\ncancelled_write_bytes: 4096\n";
        assert_eq!(field(io, "write_bytes:"), 8192);
        assert_eq!(field("VmHWM:\t  9 kB\nVmRSS:\t  8 kB\n", "VmRSS:"), 8);
        assert_eq!(field("", "VmRSS:"), 0);
    }
}
