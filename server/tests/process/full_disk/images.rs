//! Members on small images of common file systems, which another file fills up.

use std::{fs::File, path::PathBuf};

use rustix::fs::{
    FallocateFlags, IFlags, fallocate, ioctl_ficlone, ioctl_getflags, ioctl_setflags,
};

use super::*;
use crate::harness::provide;

/// Enough for the log, the ballast and the values of these tests on each file system. This is also
/// about the smallest size that xfs supports.
const IMAGE_BYTES: u64 = 320 << 20;

/// Number of puts before the disk is full.
const PUTS_BEFORE: usize = 6;

/// Sizes of the allocations that fill the disk, until not even the smallest one succeeds.
const PIECES_BYTES: [u64; 3] = [16 << 20, 256 << 10, 4 << 10];

/// Creates an image with a file system of this type and mounts it. If this is not possible, prints
/// that the test is skipped and returns `None`.
pub(crate) fn mounted<'a>(directory: &Path, place: &'a Path, kind: &str) -> Option<Mounted<'a>> {
    if !rustix::process::geteuid().is_root() {
        skipped(&format!("{kind}: only root can mount an image"));
        return None;
    }
    let image = directory.join("image");
    let made = File::create(&image).and_then(|file| file.set_len(IMAGE_BYTES));
    made.expect("create the image");
    provide("mkfs", &[kind.as_ref(), image.as_ref()])?;
    fs::create_dir_all(place).expect("writable");
    let image = image.to_str().expect("the path is UTF-8");
    let done = mount(&["-o", "loop", "-t", kind, image], place);
    if !done {
        skipped(&format!("{kind}: cannot mount an image"));
    }
    // Unmounting also detaches the loop device.
    done.then_some(Mounted(place))
}

/// Allocates all free space. Returns the file to remove in order to free it.
fn fill(place: &Path) -> PathBuf {
    let path = place.join("filler");
    let file = File::create(&path).expect("create a file");
    let mut length = 0;
    for piece in PIECES_BYTES {
        while fallocate(&file, FallocateFlags::empty(), length, piece).is_ok() {
            length += piece;
        }
    }
    file.sync_all().expect("sync the file");
    path
}

async fn delete_first(client: &Client, acknowledged: &mut BTreeMap<String, i64>) {
    let (first, _) = acknowledged.pop_first().expect("some puts succeeded");
    let delete = DeleteRangeRequest {
        key: first.into(),
        ..Default::default()
    };
    let deleted = client.call(delete).await.expect("deleted");
    let header = deleted.header.expect("every response has a header");
    let compact = CompactionRequest {
        revision: header.revision,
        physical: true,
    };
    client.call(compact).await.expect("compacted");
}

/// Checks that a member on a full disk serves reads, deletes and compactions, can restart, and
/// accepts writes when space is freed. `prepare` can change the data directory before the disk is
/// full.
fn survives_a_full_disk(kind: &str, prepare: impl Fn(&Path)) {
    run(async |directory| {
        let data_dir = directory.join("m1");
        let Some(_mounted) = mounted(&directory, &data_dir, kind) else {
            return;
        };
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client().clone();
        let mut acknowledged = BTreeMap::new();
        for number in 0..PUTS_BEFORE {
            let key = format!("k/before/{number}");
            let put = client.put(&key, &"x".repeat(VALUE_BYTES)).await;
            acknowledged.insert(key, put.expect("there is free space"));
        }
        is_prepared(&data_dir).await;
        prepare(&data_dir);
        let filler = fill(&data_dir);
        acknowledged.append(&mut put_until_refused(&client).await);
        alarm_is(&client, true).await;
        assert_all_there(&client, &acknowledged).await;
        delete_first(&client, &mut acknowledged).await;

        for _ in 0..2 {
            cluster.members[0].crash().await;
            assert_all_there(&client, &acknowledged).await;
            delete_first(&client, &mut acknowledged).await;
        }

        fs::remove_file(filler).expect("free the space");
        alarm_is(&client, false).await;
        let revision = put_is_taken(&client).await;
        acknowledged.insert("k/after".to_owned(), revision);
        assert_all_there(&client, &acknowledged).await;
        drop(cluster);
    });
}

#[test]
fn a_member_survives_a_full_ext4() {
    survives_a_full_disk("ext4", |_| {});
}

#[test]
fn a_member_survives_a_full_xfs() {
    survives_a_full_disk("xfs", |_| {});
}

#[test]
fn a_member_survives_a_full_btrfs() {
    survives_a_full_disk("btrfs", |_| {});
}

/// After a snapshot of the file system, the log shares its blocks, so that overwriting them needs
/// new space.
#[test]
fn a_member_survives_a_full_btrfs_with_shared_log_blocks() {
    survives_a_full_disk("btrfs", |data_dir| {
        for entry in fs::read_dir(data_dir.join("member"))
            .expect("readable")
            .flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with("log-") {
                let segment = File::open(entry.path()).expect("readable");
                let copy = File::create(data_dir.join(format!("copy-of-{name}")));
                let copy = copy.expect("there is free space");
                // btrfs only shares blocks between files with the same NOCOW attribute.
                let flags = ioctl_getflags(&segment).expect("get the attributes");
                ioctl_setflags(&copy, flags & IFlags::NOCOW).expect("set the attributes");
                ioctl_ficlone(&copy, &segment).expect("share the blocks");
            }
        }
    });
}
