use quorate_core::{
    Command, Entry, Restore, StateMachine, Valid, auth::Author, request::PutRequest,
    values::NotLoaded,
};
use quorate_runtime::disk::memory::MemoryDisk;

use super::*;
use crate::testing::{disk, run};

const VALUE_BYTES: usize = 100;

/// Ten values fill a file.
const FILE_BYTES: u64 = 10 * (VALUE_BYTES as u64 + 32);

const FIRST_FILE: &str = "values-0000000000000001";

/// A state with its values.
struct Member {
    disk: MemoryDisk,
    state: StateMachine,
    values: Values,
}

async fn open(disk: &MemoryDisk) -> Result<Values, StorageError> {
    let options = ValueOptions {
        threshold: 0,
        file_bytes: FILE_BYTES,
        ..ValueOptions::default()
    };
    let values = Values::open(Arc::new(disk.clone()), options, Space::default()).await?;
    Ok(values)
}

fn value_files(disk: &MemoryDisk) -> Vec<String> {
    let mut names = disk.names();
    names.retain(|name| is_value_file(name));
    names
}

fn value_of(revision: i64) -> Bytes {
    format!("{revision:VALUE_BYTES$}").into()
}

impl Member {
    /// Puts these keys, and writes their values to files.
    async fn with(seed: u64, keys: impl IntoIterator<Item = u32>) -> Self {
        let disk = disk(seed);
        let (state, values) = (StateMachine::with_threshold(0), open(&disk).await.unwrap());
        let mut member = Self {
            disk,
            state,
            values,
        };
        member.put(keys);
        member
            .values
            .write_up_to(member.state.revision())
            .await
            .unwrap();
        member
    }

    fn apply(&mut self, command: Command) {
        let entry = Entry {
            index: self.state.applied_index() + 1,
            term: 1,
            time_ms: 0,
            author: Author::Member,
            command,
        };
        let applied = self.state.apply_with(&entry, &mut self.values.prompt());
        self.values.add(applied.unwrap().1);
    }

    fn put(&mut self, keys: impl IntoIterator<Item = u32>) {
        for key in keys {
            let request = PutRequest::new(key.to_string(), value_of(self.state.revision() + 1));
            self.apply(Command::Put(Valid::<PutRequest>::check(request).unwrap()));
        }
    }

    fn compact(&mut self) {
        self.put([u32::MAX]);
        let revision = self.state.revision();
        self.apply(Command::Compact { revision });
        self.state.compact_step(usize::MAX);
        self.state.hash_compactions();
    }

    /// Sweeps twice, because the first sweep only releases values.
    async fn clean(&self, oldest_checkpoint: u64) -> Result<(), StorageError> {
        for _ in 0..2 {
            self.values
                .sweep(self.state.view(), oldest_checkpoint)
                .await?;
        }
        while self.values.clean().await? {}
        Ok(())
    }

    /// Starts again with a checkpoint of the state. Returns the values that are missing.
    async fn restart(&mut self) -> Vec<Reference> {
        self.disk.crash();
        let mut restore = Restore::with_threshold(0);
        for chunk in self.state.checkpoint() {
            restore.feed(&chunk).unwrap();
        }
        self.state = restore.finish().unwrap();
        self.values = open(&self.disk).await.unwrap();
        self.values.claim(&self.state)
    }

    /// Returns the values of a state that cannot be read. All others must be right.
    fn unreadable(&self, state: &View) -> Vec<Reference> {
        let references = state.stored_values().into_iter().map(|it| it.reference());
        let is_unreadable = |reference: &Reference| {
            let read = self.values.read_blocking(*reference);
            assert_eq!(self.values.prompt()(*reference), read);
            assert!(
                read.iter()
                    .all(|value| *value == value_of(reference.id.main))
            );
            read.is_err()
        };
        references.filter(is_unreadable).collect()
    }
}

#[test]
fn written_values_survive_a_power_failure() {
    for seed in 0..20 {
        run(async {
            let mut member = Member::with(seed, 0..25).await;
            let usage = member.values.usage();
            assert_eq!((usage.files, usage.unwritten_bytes), (3, 0));
            assert_eq!(member.restart().await, []);
            assert_eq!(member.unreadable(&member.state), []);
        });
    }
}

#[test]
fn values_that_are_applied_again_are_not_written_again() {
    run(async {
        let mut member = Member::with(1, 0..25).await;
        member.state = StateMachine::with_threshold(0);
        member.restart().await;
        // They belong to entries that are not applied yet.
        member.clean(u64::MAX).await.unwrap();
        member.put(0..25);
        assert_eq!(member.values.unwritten_bytes(), 0);
        assert_eq!(member.unreadable(&member.state), []);
    });
}

#[test]
fn an_entry_that_is_applied_again_repairs_its_value() {
    run(async {
        let mut member = Member::with(1, 0..10).await;
        assert!(member.disk.flip_bits(FIRST_FILE, FILE_BYTES as usize, 1));
        member.state = StateMachine::with_threshold(0);
        member.restart().await;
        member.put(0..10);
        assert_eq!(member.values.unwritten_bytes(), VALUE_BYTES as u64);
        assert_eq!(member.unreadable(&member.state), []);
    });
}

#[test]
fn values_of_an_abandoned_transfer_are_freed_by_the_next_one() {
    run(async {
        let mut member = Member::with(1, (0..100).map(|number| number % 10)).await;
        member.compact();
        member.restart().await;
        member.values.note_checkpoint(11);
        member.values.free_abandoned().await.unwrap();
        assert_eq!(
            value_files(&member.disk),
            [FIRST_FILE, "values-000000000000000a"]
        );
    });
}

#[test]
fn a_flipped_bit_loses_at_most_one_value_and_is_repaired() {
    for offset in (0..16 + FILE_BYTES as usize).step_by(13) {
        run(async {
            let mut member = Member::with(1, 0..10).await;
            assert!(member.disk.flip_bits(FIRST_FILE, offset, 4));
            let missing = member.restart().await;
            member.values.note_missing(&missing);
            member.values.scrub().await;
            let damaged: Vec<Reference> = member.values.damaged().collect();
            assert_eq!(damaged.len(), usize::from(offset >= 16), "at {offset}");
            assert_eq!(member.unreadable(&member.state), damaged);
            for reference in damaged {
                assert!(!member.values.supply(reference, value_of(0)));
                assert_eq!(
                    member.values.read_blocking(reference),
                    Err(NotLoaded(reference))
                );
                assert!(member.values.supply(reference, value_of(reference.id.main)));
            }
            member.values.write_next().await.unwrap();
            member.clean(0).await.unwrap();
            assert_eq!(member.disk.content(FIRST_FILE), None, "at {offset}");
            assert_eq!(member.restart().await, []);
            assert_eq!(member.unreadable(&member.state), []);
        });
    }
}

#[test]
fn space_is_freed_when_neither_a_view_nor_a_checkpoint_needs_it() {
    run(async {
        let mut member = Member::with(1, (0..100).map(|number| number % 10)).await;
        let (before, full) = (member.state.view(), member.values.usage().file_bytes);
        member.compact();
        member.clean(u64::MAX).await.unwrap();
        assert_eq!(member.unreadable(&before), []);

        let checkpoint = before.applied_index();
        drop(before);
        member.clean(checkpoint).await.unwrap();
        assert_eq!(member.values.usage().file_bytes, full);
        assert_eq!(
            member.values.held_by_checkpoints(checkpoint),
            90 * VALUE_BYTES as u64
        );

        member.clean(member.state.applied_index()).await.unwrap();
        assert_eq!(value_files(&member.disk).len(), 1);
        assert_eq!(member.unreadable(&member.state), []);
    });
}

#[test]
fn the_emptiest_files_are_replaced_until_a_fifth_of_all_space_is_free() {
    run(async {
        let mut member = Member::with(1, 0..400).await;
        // The first 20 files lose three values each, and the other 20 lose four.
        let is_overwritten = |key: &u32| key % 10 < 3 + key / 200;
        member.put((0..400).filter(is_overwritten));
        member.compact();
        let revision = member.state.revision();
        member.values.write_up_to(revision).await.unwrap();
        member.clean(u64::MAX).await.unwrap();

        let is_kept = |number| member.disk.content(&file::name(number)).is_some();
        assert!((1..=20).all(is_kept));
        // Of the 140 free places, 100 and one full file may stay.
        assert_eq!((21..=40).filter(|it| !is_kept(*it)).count(), 8);
        assert_eq!(member.restart().await, []);
        assert_eq!(member.unreadable(&member.state), []);
    });
}

#[test]
fn cleaning_loses_nothing_if_a_write_fails_and_the_power_does() {
    for seed in 0..20 {
        run(async {
            // Each file has two values that stay.
            let keys = (1..=100).map(|number| number * u32::from(number % 5 == 0));
            let mut member = Member::with(seed, keys).await;
            member.compact();
            member.values.write_next().await.unwrap();
            match seed % 2 {
                0 => member.disk.fail_next_write(),
                _ => member.disk.fail_next_sync(),
            }
            assert!(member.clean(u64::MAX).await.is_err());
            assert_eq!(member.unreadable(&member.state), []);
            assert_eq!(member.restart().await, []);
            member.clean(u64::MAX).await.unwrap();
            assert!(member.values.usage().file_bytes < 3 * FILE_BYTES);
            assert_eq!(member.restart().await, []);
            assert_eq!(member.unreadable(&member.state), []);
        });
    }
}

#[test]
fn values_stay_in_memory_while_the_disk_is_full() {
    run(async {
        let mut member = Member::with(1, []).await;
        member.disk.set_capacity_bytes(Some(0));
        member.put(0..100);
        assert!(member.values.is_congested());
        assert!(
            member
                .values
                .make_room()
                .await
                .unwrap_err()
                .is_out_of_space()
        );
        assert!(!member.values.is_congested(), "deletes must go on");
        assert_eq!(value_files(&member.disk).len(), 0);
        assert_eq!(member.unreadable(&member.state), []);

        member.disk.set_capacity_bytes(None);
        member.values.write_up_to(i64::MAX).await.unwrap();
        assert!(!member.values.lacks_space());
        assert_eq!(member.restart().await, []);
    });
}

#[test]
fn too_many_files_first_refuse_puts_and_then_the_start() {
    run(async {
        let member = Member::with(1, 0..80).await;
        let open_with = |files_max| {
            let options = ValueOptions {
                files_max,
                ..*member.values.options()
            };
            Values::open(Arc::new(member.disk.clone()), options, Space::default())
        };
        for (files_max, is_full) in [(9, false), (8, true), (2, true)] {
            let values = open_with(files_max).await.unwrap();
            values.check_reserve(0).await.unwrap();
            assert_eq!(values.0.space.is_out(), is_full, "{files_max}");
        }
        let error = open_with(1).await.err().unwrap().to_string();
        assert!(error.contains("8 value files") && error.contains("LimitNOFILE"));
    });
}

#[test]
fn refuses_a_newer_format() {
    run(async {
        let disk = disk(1);
        let mut header = b"QUORAVAL\x02\0\0\0".to_vec();
        header.extend(crc32c::crc32c(&header).to_le_bytes());
        let file = disk.open_file(FIRST_FILE, true).unwrap();
        file.write(0, header.into()).unwrap();
        let error = open(&disk).await.err().unwrap().to_string();
        assert!(error.contains(FIRST_FILE), "{error}");
        assert_eq!(disk.names(), [FIRST_FILE]);
    });
}

#[test]
fn cleaning_ends_although_many_files_have_a_value_that_nobody_repairs() {
    run(async {
        // With this many values, the copies end in a small file.
        let member = Member::with(1, 0..92).await;
        for number in 1..=9 {
            assert!(member.disk.flip_bits(&file::name(number), 400, 1));
        }
        assert_eq!(member.unreadable(&member.state).len(), 9);
        for _ in 0..20 {
            member.values.clean().await.unwrap();
        }
        assert!(!member.values.clean().await.unwrap());
        assert_eq!(member.unreadable(&member.state).len(), 9);
    });
}

#[test]
fn a_new_file_never_gets_the_number_of_one_that_was_moved_away() {
    for also_moved in [None, Some(NUMBERED_FILE)] {
        run(async {
            let mut member = Member::with(1, 0..25).await;
            let moved = value_files(&member.disk);
            for name in moved.iter().map(String::as_str).chain(also_moved) {
                member.disk.remove_file(name).unwrap();
            }
            member.disk.sync_dir().await.unwrap();
            let missing = member.restart().await;
            member.values.note_missing(&missing);
            member.put(25..50);
            member.values.write_up_to(i64::MAX).await.unwrap();
            assert!(value_files(&member.disk).first() > moved.last());
        });
    }
}

#[test]
fn removed_files_are_written_again_while_they_are_open() {
    run(async {
        let mut member = Member::with(1, 0..25).await;
        member.disk.remove_file(FIRST_FILE).unwrap();
        member.values.replace_removed().await.unwrap();
        assert_eq!(member.values.usage().files, 3);
        assert_eq!(member.restart().await, []);
        assert_eq!(member.unreadable(&member.state), []);
    });
}

#[test]
fn a_repair_waits_for_the_disk_and_counts_when_it_is_durable() {
    run(async {
        let mut member = Member::with(1, 0..50).await;
        for name in value_files(&member.disk) {
            member.disk.remove_file(&name).unwrap();
        }
        member.disk.sync_dir().await.unwrap();
        let missing = member.restart().await;
        let values = member.values.clone();
        values.note_missing(&missing);
        assert!(values.lacks_much());
        values.want([missing[49]]);
        assert_eq!(values.take_wanted(), [missing[49]]);
        let named = values.unreadable(missing[49]).name();
        assert_eq!(named, r#"the value of "49" at revision 51"#);
        for reference in missing {
            assert!(values.supply(reference, value_of(reference.id.main)));
        }
        assert!(!values.has_room_for_repairs() && !values.lacks_much());
        let progress = || {
            (
                values.usage().unsaved_repairs,
                values.metrics().repaired.get(),
            )
        };
        assert_eq!(progress(), (50, 0));
        values.write_repairs().await.unwrap();
        assert_eq!(progress(), (0, 50));
        assert_eq!(member.restart().await, []);
    });
}

#[test]
fn an_unreadable_sector_of_the_index_loses_only_its_values() {
    run(async {
        let mut member = Member::with(1, []).await;
        let options = ValueOptions {
            file_bytes: 1 << 20,
            ..*member.values.options()
        };
        let opened = Values::open(Arc::new(member.disk.clone()), options, Space::default());
        member.values = opened.await.unwrap();
        member.put(0..100);
        member.values.write_up_to(i64::MAX).await.unwrap();
        member.disk.set_unreadable(FIRST_FILE, 600);
        // A sector has 15 entries, and parts of two others.
        let missing = member.restart().await;
        assert_eq!(missing.len(), 17);
        assert_eq!(member.unreadable(&member.state), missing);
    });
}

#[test]
fn a_damaged_value_needs_no_repair_after_its_compaction() {
    run(async {
        let mut member = Member::with(1, 0..10).await;
        assert!(member.disk.flip_bits(FIRST_FILE, 400, 1));
        assert_eq!(member.unreadable(&member.state).len(), 1);
        member.put(0..10);
        member.compact();
        member.clean(0).await.unwrap();
        assert_eq!(member.values.damaged().count(), 0);
    });
}

#[test]
fn the_scrubber_pauses_after_each_megabyte() {
    run(async {
        let mut member = Member::with(1, []).await;
        for key in ["a", "b"] {
            let request = PutRequest::new(key, vec![0; 1 << 20]);
            member.apply(Command::Put(Valid::<PutRequest>::check(request).unwrap()));
        }
        member.values.write_up_to(i64::MAX).await.unwrap();
        let began = quorate_runtime::clock::now();
        member.values.scrub().await;
        assert!(began.elapsed() >= 2 * scrub::REST);
    });
}
