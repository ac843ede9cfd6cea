use quorate_ids::MemberId;

use super::*;

fn corrupt(hashes: &[(u64, u32)], member_count: usize) -> Vec<u64> {
    let hashes: Vec<_> = hashes
        .iter()
        .map(|&(id, hash)| (MemberId(id), hash))
        .collect();
    corrupt_members(&hashes, member_count)
        .into_iter()
        .map(MemberId::get)
        .collect()
}

#[test]
fn the_majority_of_all_members_is_right() {
    assert_eq!(corrupt(&[(1, 7), (2, 7), (3, 7)], 3), [0; 0]);
    assert_eq!(corrupt(&[(1, 7), (2, 8), (3, 7)], 3), [2]);
    assert_eq!(corrupt(&[(1, 8), (2, 7), (3, 7)], 3), [1]);
    // One of three members has not answered.
    assert_eq!(corrupt(&[(1, 7), (2, 8)], 3), [ALL_MEMBERS.get()]);
    assert_eq!(corrupt(&[(1, 7)], 3), [0; 0]);
    assert_eq!(corrupt(&[(1, 1), (2, 2), (3, 3)], 3), [ALL_MEMBERS.get()]);
}
