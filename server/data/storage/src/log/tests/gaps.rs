//! What remains usable of a damaged log.

use super::{gap::AfterGap, record::Record, state::LogState, *};

fn at(index: u64) -> LogPosition {
    LogPosition { term: 1, index }
}

#[test]
fn a_log_may_begin_with_the_entry_after_its_checkpoint() {
    for (first, continues) in [(9, true), (10, true), (11, true), (12, false)] {
        let (mut gap, mut state) = (AfterGap::new(at(10)), LogState::default());
        gap.note(&Record::Entry(entry(first, 1, 0)), &mut state);
        state.committed = Some(at(12));
        assert_eq!(gap.continues_checkpoint(&state), continues, "{first}");
    }
}

#[test]
fn any_entry_may_follow_a_purge_that_follows_the_damage() {
    let (mut gap, mut state) = (AfterGap::new(at(10)), LogState::default());
    state.purge(at(3)).unwrap();
    gap.note(&Record::Purge(at(3)), &mut state);
    assert_eq!(state.append(&entry(8, 1, 0)), Ok(()));
}

/// Writes ten entries, and truncates the last three. Returns the others.
async fn truncated_log(disk: &MemoryDisk) -> Vec<LogEntry> {
    let log = Process::start(disk, &small_options()).await.unwrap().log;
    let entries: Vec<_> = (0..10).map(|index| entry(index, 1, 10)).collect();
    append(&log, entries.clone()).await.unwrap();
    log.truncate_after(Some(6)).unwrap();
    log.close().await.unwrap();
    entries[..7].to_vec()
}

async fn remaining(disk: &MemoryDisk) -> Vec<LogEntry> {
    let (remains, _) = Remains::read(disk, 0).await.unwrap();
    remains.after(None, true).to_vec()
}

#[test]
fn the_entries_before_a_truncation_remain() {
    run(async {
        let disk = disk(1);
        let kept = truncated_log(&disk).await;
        assert_eq!(remaining(&disk).await, kept);
    });
}

#[test]
fn entries_remain_with_any_flipped_bit_in_the_only_header() {
    for bit in 0..8 * 40 {
        run(async {
            let (disk, first) = (disk(1), segment_name(1));
            let kept = truncated_log(&disk).await;
            for other in disk.names().iter().filter(|it| **it != first) {
                disk.remove_file(other).unwrap();
            }
            assert!(disk.flip_bits(&first, bit / 8, 1 << (bit % 8)));
            assert_eq!(remaining(&disk).await, kept, "bit {bit}");
        });
    }
}
