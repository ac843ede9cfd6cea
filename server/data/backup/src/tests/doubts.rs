//! Situations in which the newest backup is not the right one.

use super::*;

fn doubt_of(leader: &Leader, selection: Selection) -> Option<Doubt> {
    match leader.restore(selection) {
        Err(BackupError::Doubt(doubt)) => Some(doubt),
        restored => restored.map(|_| None).unwrap(),
    }
}

fn numbers(leader: &Leader) -> Vec<u64> {
    leader
        .catalog()
        .series()
        .map(|it| it[0].series.number)
        .collect()
}

fn named(id: &str) -> Selection {
    Selection {
        id: id.parse().ok(),
        ..Selection::default()
    }
}

#[test]
fn a_running_copy_stops_neither_cluster_and_nothing_is_removed() {
    // The copy has a lower, the same, or a higher term, and writes more or less than the original.
    for (term, hours) in [(1, 5), (2, 1), (2, 5), (3, 1), (3, 5)] {
        let mut original = Leader::new(Arc::default(), 1);
        original.run(2);
        let mut copy = original.copy(term);
        copy.run(hours);
        original.run(1);
        copy.run(1);
        assert_eq!(
            doubt_of(&original, Selection::default()).map(Doubt::remedy),
            Some(Doubt::Conflict(0, 0).remedy())
        );
        assert_eq!(
            original.restore(named("3")).unwrap().revision(),
            4,
            "term {term}"
        );
        for _ in 0..100 {
            original.run(1);
            copy.run(1);
        }
        original
            .writer
            .prune(original.now)
            .now_or_never()
            .unwrap()
            .unwrap();
        let all = numbers(&original);
        assert!(
            all[0] == 1 && all.len() < 27,
            "each writes a series in ten hours: {all:?}"
        );
    }
}

#[test]
fn a_conflict_ends_when_the_series_of_the_copy_are_moved_away() {
    let mut original = Leader::new(Arc::default(), 1);
    original.run(2);
    original.copy(3).run(5);
    original.run(1);
    assert_eq!(doubt(&original.catalog()), Some(Doubt::Conflict(2, 3)));
    original
        .store
        .0
        .files()
        .retain(|name, _| !name.starts_with("000002"));
    original.run(1);
    assert_eq!(
        original.restore(Selection::default()).unwrap().revision(),
        5
    );
}

#[test]
fn a_series_that_two_clusters_have_continued_is_restored_only_up_to_there() {
    let mut original = Leader::new(Arc::default(), 1);
    original.run(3);
    let last = *original.catalog().backups().last().unwrap();
    let twin = Backup {
        revision: 9,
        ..last
    };
    original.store.0.files().insert(twin.name(), Bytes::new());
    original.run(1);
    assert_eq!(doubt(&original.catalog()), Some(Doubt::Conflict(1, 2)));
    assert!(matches!(
        original.restore(named("1")),
        Err(BackupError::Mixed(_))
    ));
    assert_eq!(original.restore(named("1.1")).unwrap().revision(), 3);
}

#[test]
fn a_restart_in_the_same_term_is_no_conflict() {
    let mut leader = Leader::new(Arc::default(), 1);
    leader.run(2);
    let mut restarted = leader.copy(2);
    restarted.run(2);
    assert_eq!(doubt(&restarted.catalog()), None);
}

#[test]
fn a_forced_cluster_that_lacks_a_backed_up_revision_never_becomes_the_default() {
    for revision in [Some(2), None] {
        let mut leader = Leader::new(Arc::default(), 1);
        leader.run(2);
        let forced = Leadership {
            cluster_id: 1,
            origin: Some(7),
            forced: Some(Forced { from: 1, revision }),
            term: 3,
        };
        leader.writer = Writer::new(leader.store.clone(), POLICY, forced);
        leader.run(90);
        leader
            .writer
            .prune(leader.now)
            .now_or_never()
            .unwrap()
            .unwrap();
        assert!(!numbers(&leader).contains(&2), "its first series is gone");
        assert_eq!(doubt(&leader.catalog()), Some(Doubt::SeveralOrigins));
    }
}

#[test]
fn a_store_without_the_series_of_a_later_leader_is_in_doubt() {
    let mut first = Leader::new(Arc::default(), 1);
    first.run(2);
    let mut second = first.copy(3);
    second.store = Arc::default();
    second = second.copy(3);
    second.run(2);
    let check = |own: &Leader, other: &Leader| {
        let full = other.catalog().backups()[0];
        check_is_shared(&*own.store, &full)
            .now_or_never()
            .unwrap()
            .unwrap()
    };
    assert!(check(&first, &second).is_some() && check(&second, &first).is_some());
    assert_eq!(check(&first, &first), None);
    assert!(matches!(
        doubt_of(&first, Selection::default()),
        Some(Doubt::Elsewhere(_))
    ));
    assert_eq!(doubt_of(&first, named("1")), None);
    assert_eq!(
        doubt_of(&second, Selection::default()),
        None,
        "it has the newest backup"
    );
}

#[test]
fn a_restore_to_a_time_does_not_trust_a_wrong_clock() {
    let month = 720 * HOUR;
    for (wrong, hour_in_doubt) in [(month, 2), (3 * month, 4)] {
        let mut leader = Leader::new(Arc::default(), 1);
        for (term, now) in [(2, 2 * month), (3, wrong), (4, 2 * month + 6 * HOUR)] {
            leader = leader.copy(term);
            leader.now = now;
            leader.run(3);
        }
        let at = |hour: u32| {
            let time = Some(SystemTime::UNIX_EPOCH + 2 * month + hour * HOUR + HOUR / 2);
            doubt_of(
                &leader,
                Selection {
                    time,
                    ..Selection::default()
                },
            )
        };
        assert!(
            matches!(at(hour_in_doubt), Some(Doubt::Clock(..))),
            "{wrong:?}"
        );
        assert_eq!(doubt_of(&leader, Selection::default()), None);
    }
}

#[test]
fn a_restore_to_a_time_asks_if_the_clock_of_the_last_leader_was_behind() {
    let (month, mut leader) = (720 * HOUR, Leader::new(Arc::default(), 1));
    for (term, now) in [(2, 2 * month), (3, month)] {
        leader = leader.copy(term);
        leader.now = now;
        leader.run(3);
    }
    let selection = Selection {
        time: Some(SystemTime::UNIX_EPOCH + 2 * month + 4 * HOUR),
        ..Selection::default()
    };
    let doubt = doubt_of(&leader, selection);
    assert!(matches!(doubt, Some(Doubt::Clock(..))), "{doubt:?}");
}

#[test]
fn a_cluster_that_is_behind_the_backups_of_an_earlier_one_writes_its_own_and_keeps_those() {
    for earlier_origin in [Some(1), None] {
        let mut earlier = Leader::with_origin(Arc::default(), 1, earlier_origin);
        earlier.run(200);
        let kept = earlier.catalog().backups().to_vec();
        let mut leader = Leader::with_origin(earlier.store, 1, Some(7));
        leader.run(90);
        let pruned = leader.writer.prune(leader.now).now_or_never();
        pruned.unwrap().unwrap();
        let catalog = leader.catalog();
        assert!(catalog.backups().starts_with(&kept));
        assert_eq!(last(catalog.backups()).revision, 91);
        assert_eq!(doubt(&catalog), Some(Doubt::SeveralOrigins));
    }
}

#[test]
fn the_last_backup_of_a_leader_is_in_doubt_while_it_knows_of_other_stores() {
    let mut leader = Leader::new(Arc::default(), 1);
    leader.run(2);
    let (store, full) = (leader.store.clone(), leader.catalog().backups()[0]);
    let note = |is_shared| {
        let noted = note_sharing(&*store, &full, is_shared).now_or_never();
        noted.unwrap().unwrap();
    };
    note(false);
    leader.run(12);
    assert_eq!(numbers(&leader), [1, 2]);
    let newest = Selection::default();
    assert_eq!(doubt_of(&leader, newest), Some(Doubt::Unshared));
    let time = Some(SystemTime::UNIX_EPOCH + 5 * HOUR);
    assert_eq!(doubt_of(&leader, Selection { time, ..newest }), None);
    assert_eq!(doubt_of(&leader, named("2")), None);
    note(true);
    assert_eq!(doubt_of(&leader, newest), None);
}

#[test]
fn a_generation_takes_the_clock_only_for_data_from_beyond_its_range() {
    // The beginning of 2028.
    let (wall_ms, by_clock) = (1_830_297_600_000, 3_153_600_000_000);
    assert_eq!(begins_at(3, 7, wall_ms), first_revision(3));
    assert_eq!(begins_at(3, first_revision(4), wall_ms), by_clock);
}
