use super::*;

const LIMIT: Duration = Duration::from_secs(5);
const ASPECTS: [Aspect; 5] = [
    Aspect::Disk,
    Aspect::Progress,
    Aspect::Values,
    Aspect::PeerPort,
    Aspect::Memory,
];

/// All combinations of facts, with times on both sides of the limits.
fn all() -> impl Iterator<Item = (Facts, Condition)> {
    let times = [0, 4_999, 5_000].map(Duration::from_millis);
    let slow = DiskTrouble::Slow {
        own: LIMIT,
        majority: LIMIT / 100,
    };
    (0_usize..).map_while(move |mut number| {
        let mut digit = |base: usize| {
            let digit = number % base;
            number /= base;
            digit
        };
        let facts = Facts {
            election_timeout: Duration::from_millis(500),
            has_leader: digit(2) == 0,
            is_cut_off: digit(2) == 1,
            unreachability: (digit(2) == 1).then(String::new),
            stalls: Stalls {
                commit: times[digit(3)],
                receive: times[digit(3)],
                apply: times[digit(3)],
            },
            unapplied: [0, 1_000_000][digit(2)],
            disk: [None, Some(slow), Some(DiskTrouble::Stalled(LIMIT))][digit(3)],
            space: [
                DiskSpace::Free,
                DiskSpace::Unjudged,
                DiskSpace::FailsAlone,
                DiskSpace::StopsAll,
            ][digit(4)],
            missing_values: [None, Some(100)][digit(2)],
            outgrows_memory: digit(2) == 1,
            has_own_alarm: digit(2) == 1,
        };
        (number == 0).then(|| (facts.clone(), Condition::of(facts)))
    })
}

#[test]
fn a_stalled_member_fails_both_pages_and_a_busy_one_neither() {
    for (facts, condition) in all() {
        let Stalls {
            commit,
            receive,
            apply,
        } = facts.stalls;
        let found = [
            condition.unhealthy(),
            condition.trouble_with(Aspect::Progress),
        ]
        .map(|it| it.is_some());
        if commit.max(receive).max(apply) >= LIMIT {
            assert_eq!(found, [true; 2], "{facts:?}");
        } else if facts.has_leader && facts.disk.is_none() && facts.space != DiskSpace::FailsAlone {
            assert_eq!(found, [false; 2], "{facts:?}");
        }
    }
}

#[test]
fn streams_end_only_where_committed_entries_are_missing() {
    for (facts, condition) in all() {
        let longest = facts.stalls.receive.max(facts.stalls.apply);
        if longest >= LIMIT {
            assert!(condition.cannot_follow(), "{facts:?}");
        }
        if condition.cannot_follow() {
            assert!(
                condition.unhealthy().is_some() && condition.is_outdated(),
                "{facts:?}"
            );
            assert!(
                !longest.is_zero() && (facts.stalls.commit >= LIMIT || !condition.is_fit()),
                "{facts:?}"
            );
        }
    }
}

#[test]
fn an_unhealthy_member_with_a_leader_is_not_ready() {
    for (facts, condition) in
        all().filter(|(facts, it)| facts.has_leader && it.unhealthy().is_some())
    {
        assert!(
            ASPECTS
                .iter()
                .any(|it| condition.trouble_with(*it).is_some()),
            "{facts:?}"
        );
    }
}

#[test]
fn a_member_that_would_hand_over_for_its_own_trouble_is_no_successor() {
    for (facts, condition) in all().filter(|(_, it)| it.is_fit()) {
        assert!(
            condition
                .reasons_to_hand_over()
                .iter()
                .all(|it| *it == Reason::NoCommit),
            "{facts:?}"
        );
    }
}

#[test]
fn a_member_that_only_lacks_the_commit_index_can_succeed_a_stalled_leader() {
    let is_fit = |(facts, condition): (Facts, Condition)| {
        facts.stalls.receive.min(facts.stalls.commit) >= LIMIT && condition.is_fit()
    };
    assert!(all().any(is_fit));
}

#[test]
fn a_full_disk_is_not_called_slow() {
    for (facts, condition) in all().filter(|(facts, _)| facts.space != DiskSpace::Free) {
        assert!(
            !matches!(condition.trouble_with(Aspect::Disk), Some(Trouble::Disk(_))),
            "{facts:?}"
        );
    }
}
