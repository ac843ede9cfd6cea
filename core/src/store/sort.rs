//! Sorts the result of a range read. The sort is stable, so equal records remain in key order.

use std::cmp::Ordering;

use super::record::Record;
use crate::{
    request::{Sort, SortOrder, SortTarget},
    values::{Load, NotLoaded},
};

/// Memory for parts of stored values while they are sorted, in bytes.
const PARTS_BYTES: usize = 32 << 20;

/// Minimum length of such a part, however many there are.
const PART_BYTES_MIN: usize = 32;

pub(super) fn sort(records: &mut [Record], sort: Sort, load: Load<'_>) -> Result<(), NotLoaded> {
    if sort.target == SortTarget::Value && records.iter().any(Record::is_stored) {
        return sort_in_parts(records, sort.order, PARTS_BYTES, load);
    }
    records.sort_by(|a, b| directed(compare(a, b, sort.target), sort.order));
    Ok(())
}

fn compare(a: &Record, b: &Record, target: SortTarget) -> Ordering {
    match target {
        SortTarget::Key => a.key().cmp(b.key()),
        SortTarget::Version => a.version().cmp(&b.version()),
        SortTarget::Create => a.create_revision().cmp(&b.create_revision()),
        SortTarget::Mod => a.at().main.cmp(&b.at().main),
        SortTarget::Value => a.value().cmp(b.value()),
    }
}

fn directed(ascending: Ordering, order: SortOrder) -> Ordering {
    match order {
        SortOrder::Unspecified | SortOrder::Ascend => ascending,
        SortOrder::Descend => ascending.reverse(),
    }
}

/// Sorts by values that may not fit into memory together: first by their beginnings, and then each run
/// of equal ones by their next parts.
fn sort_in_parts(
    records: &mut [Record],
    order: SortOrder,
    memory_bytes: usize,
    load: Load<'_>,
) -> Result<(), NotLoaded> {
    let mut unsorted = vec![(0..records.len(), 0)];
    while let Some((run, equal_bytes)) = unsorted.pop() {
        let part_bytes = (memory_bytes / run.len()).max(PART_BYTES_MIN);
        let mut parts = Vec::with_capacity(run.len());
        let first = records[run.start].load_value(load)?;
        // Without this, long equal values would be read once for each part.
        let mut common = &first[equal_bytes..];
        for record in &records[run.clone()] {
            let value = record.load_value(load)?;
            let same = common
                .iter()
                .zip(&value[equal_bytes..])
                .take_while(|(a, b)| a == b);
            common = &common[..same.count()];
            let end = value.len().min(equal_bytes + part_bytes);
            parts.push((value[equal_bytes..end].to_vec(), record.clone()));
        }
        parts.sort_by(|a, b| directed(a.0.cmp(&b.0), order));
        let mut start = run.start;
        for equal in parts.chunk_by(|a, b| a.0 == b.0) {
            // A shorter part is the end of its value.
            if equal.len() > 1 && equal[0].0.len() == part_bytes {
                unsorted.push((
                    start..start + equal.len(),
                    equal_bytes + part_bytes.max(common.len()),
                ));
            }
            start += equal.len();
        }
        for (place, (_, record)) in records[run].iter_mut().zip(parts) {
            *place = record;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::record::{Content, Generation, Revision};

    #[test]
    fn sorting_in_parts_equals_sorting_whole_values() {
        let value = |main: i64| {
            let mut value = vec![b'v'; main as usize * 16 % 112];
            value.extend((main % 3 == 0).then_some(main as u8 % 2 * 200));
            value
        };
        let records = |threshold| -> Vec<Record> {
            let generation = Generation {
                create_revision: 2,
                version: 1,
            };
            let revisions = (2..90).map(|main| Revision { main, sub: 0 });
            let put = |at: Revision| {
                let value = value(at.main);
                Record::put(
                    at,
                    generation,
                    None,
                    b"k",
                    Content::of(&value, at, threshold),
                )
            };
            revisions.map(put).collect()
        };
        let mut load = |it: crate::values::Reference| Ok(value(it.id.main).into());
        for order in [SortOrder::Ascend, SortOrder::Descend] {
            let (mut whole, mut stored) = (records(None), records(Some(20)));
            let target = SortTarget::Value;
            sort(&mut whole, Sort { target, order }, &mut load).unwrap();
            sort_in_parts(&mut stored, order, 0, &mut load).unwrap();
            assert!(
                whole
                    .iter()
                    .map(Record::at)
                    .eq(stored.iter().map(Record::at))
            );
        }
    }
}
