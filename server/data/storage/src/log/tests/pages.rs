//! The first write that reaches a page fills it, so that the system need not read it from the disk.

use super::*;

const SEGMENT: &str = "log-0000000000000001";

/// Two pages and a part of a third one.
const SEGMENT_BYTES: usize = 10_000;

#[test]
fn a_write_fills_a_new_page_but_does_not_extend_the_segment() {
    run(async {
        let options = LogOptions {
            segment_bytes: SEGMENT_BYTES as u64,
            ..small_options()
        };
        let disk = disk(1);
        let process = Process::start(&disk, &options).await.unwrap();
        append(&process.log, vec![entry(0, 1, 100)]).await.unwrap();
        // The last bytes of the second and the third page are 1 until zeros or an entry replace them.
        let marks = [8191, SEGMENT_BYTES - 1];
        for offset in marks {
            assert!(disk.flip_bits(SEGMENT, offset, 1));
        }
        let steps = [(1000, [1, 1]), (3000, [0, 1]), (4000, [b'.', 0])];
        for (index, (size, expected)) in (1..).zip(steps) {
            let entries = vec![entry(index, 1, size)];
            append(&process.log, entries).await.unwrap();
            let content = disk.content(SEGMENT).unwrap();
            assert_eq!(marks.map(|offset| content[offset]), expected, "{size}");
            assert_eq!(content.len(), SEGMENT_BYTES);
        }

        process.kill().await;
        disk.crash();
        let process = Process::start(&disk, &options).await.unwrap();
        let last = process.observe().await.last();
        assert_eq!(last, Some(LogPosition { term: 1, index: 3 }));
    });
}
