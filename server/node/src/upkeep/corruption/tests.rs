use super::*;

#[test]
fn the_majority_of_all_members_is_right() {
    assert_eq!(corrupt_members(&[(1, 7), (2, 7), (3, 7)], 3), [0; 0]);
    assert_eq!(corrupt_members(&[(1, 7), (2, 8), (3, 7)], 3), [2]);
    assert_eq!(corrupt_members(&[(1, 8), (2, 7), (3, 7)], 3), [1]);
    // One of three members has not answered.
    assert_eq!(corrupt_members(&[(1, 7), (2, 8)], 3), [ALL_MEMBERS]);
    assert_eq!(corrupt_members(&[(1, 7)], 3), [0; 0]);
    assert_eq!(corrupt_members(&[(1, 1), (2, 2), (3, 3)], 3), [ALL_MEMBERS]);
}
