//! Small disks and CPU limits for members. Both need root.

use std::{
    fs,
    path::{Path, PathBuf},
    process,
};

use super::execute;
use crate::LoadError;

/// The period in which the kernel hands out CPU time, as in Kubernetes.
const PERIOD_US: u64 = 100_000;

/// A file system in memory. Dropping it unmounts it.
pub(super) struct SmallDisk(PathBuf);

impl SmallDisk {
    pub(super) fn mount(place: PathBuf, megabytes: u64) -> Result<Self, LoadError> {
        fs::create_dir_all(&place).map_err(LoadError::system("create a mount point"))?;
        let bytes = megabytes * 1_000_000;
        execute(&format!("mount -t tmpfs -o size={bytes} tmpfs"), &[&place])?;
        Ok(Self(place))
    }

    /// Takes away all free space. Shrinking the file system needs no memory, unlike filling it.
    pub(super) fn fill(&self) -> Result<(), LoadError> {
        let shrink = || {
            let found = rustix::fs::statvfs(&self.0).map_err(std::io::Error::from);
            let found = found.map_err(LoadError::system("measure a disk"))?;
            let used_bytes = (found.f_blocks - found.f_bfree + 1) * found.f_frsize;
            execute(&format!("mount -o remount,size={used_bytes}"), &[&self.0])
        };
        // This fails if a file has grown in between.
        (0..100).fold(shrink(), |done, _| done.or_else(|_| shrink()))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = execute("umount --lazy", &[&self.0]);
    }
}

/// A control group that limits one process. Drop it after the process has ended.
pub(super) struct CpuLimit(PathBuf);

impl CpuLimit {
    /// `millicores` are thousandths of a core, as in Kubernetes.
    pub(super) fn apply(pid: u32, millicores: u64) -> Result<Self, LoadError> {
        let quota_us = PERIOD_US * millicores / 1_000;
        let version_1 = Path::new("/sys/fs/cgroup/cpu");
        let (root, file, limit) = match version_1.join("cpu.cfs_quota_us").exists() {
            true => (version_1, "cpu.cfs_quota_us", quota_us.to_string()),
            false => (
                Path::new("/sys/fs/cgroup"),
                "cpu.max",
                format!("{quota_us} {PERIOD_US}"),
            ),
        };
        let group = Self(root.join(format!("quorate-conditions-{}-{pid}", process::id())));
        fs::create_dir(&group.0)
            .and_then(|()| fs::write(group.0.join(file), limit))
            .and_then(|()| fs::write(group.0.join("cgroup.procs"), pid.to_string()))
            .map_err(LoadError::system("limit the CPU time of a member"))?;
        Ok(group)
    }
}

impl Drop for CpuLimit {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}
