//! Searches the states of the protocol: all of them for three members, and random paths for five.
//!
//! Any call or answer can be lost, and any member can crash before and after each change of its directory, or
//! go back to etcd while it can, any number of times. Limited are the rounds of the agreement, the writes of
//! etcd, and the directories that are emptied or set back. All members are voters; `election.rs` tests the others.

mod moves;
mod operator;
mod protocol;
mod world;

use std::{
    collections::{HashMap, VecDeque, hash_map::Entry},
    hash::{Hash as _, Hasher},
};

use proptest::{
    collection::vec,
    prelude::{ProptestConfig, any},
    proptest,
    sample::Index,
    test_runner::RngSeed,
};

use moves::{Move, first_files};
use operator::Operator;
use world::{Directory, Etcd, Process, World};

/// Mixes each number into the state as SplitMix64 does. The default hasher would take most of the time.
struct Mixer(u64);

impl Hasher for Mixer {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64((*byte).into()));
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }

    fn write_u64(&mut self, number: u64) {
        let mixed = (self.0 ^ number).wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        self.0 = mixed ^ mixed >> 27;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

fn fingerprint(world: &World) -> u64 {
    let mut hasher = Mixer(0);
    world.hash(&mut hasher);
    hasher.finish()
}

/// Visits every state that can follow `first`. Panics with the shortest path to a broken invariant.
fn search(first: World) {
    let mut paths: HashMap<u64, Option<(u64, Move)>> = HashMap::from([(fingerprint(&first), None)]);
    let (mut queue, mut operator) = (VecDeque::from([first]), Operator::default());
    let fail =
        |paths: &HashMap<_, _>, invariant: &str, last: Option<(u64, Move)>, world: &World| -> ! {
            let back = std::iter::successors(last, |(state, _)| paths[state]);
            let mut moves: Vec<String> = back.map(|(_, it)| format!("{it:?}")).collect();
            moves.reverse();
            panic!(
                "broken: {invariant}\nafter:\n{}\nin: {world:?}",
                moves.join("\n")
            );
        };
    while let Some(world) = queue.pop_front() {
        let state = fingerprint(&world);
        if let Err(invariant) = operator.check(&world) {
            fail(&paths, invariant, paths[&state], &world);
        }
        for next in world.moves() {
            let mut after = world.clone();
            if let Err(invariant) = after.make(next) {
                fail(&paths, invariant, Some((state, next)), &after);
            }
            if let Entry::Vacant(path) = paths.entry(fingerprint(&after)) {
                path.insert(Some((state, next)));
                queue.push_back(after);
            }
        }
    }
    println!("{} states", paths.len());
}

/// Three members of etcd without writes.
fn etcd() -> World {
    World::new(&[Directory::of(first_files()); 3])
}

fn empty() -> World {
    World::new(&[Directory::empty(); 3])
}

/// Starts Quorate on these machines, and runs the protocol without faults for four turns each.
fn switch(world: &mut World, machines: &[usize]) {
    machines.iter().for_each(|it| world.start(*it));
    for machine in machines.repeat(4) {
        world.run(machine).expect("all invariants hold");
    }
}

#[test]
fn empty_members_found_one_cluster() {
    search(World {
        proposers_max: 1,
        ..empty()
    });
}

#[test]
fn restored_members_found_one_cluster_that_an_empty_one_joins() {
    search(World::new(&[
        Directory::restored(),
        Directory::restored(),
        Directory::empty(),
    ]));
}

#[test]
fn a_takeover_keeps_all_writes() {
    let known = Etcd::at(2, 6, 0b1);
    let unsure = Etcd {
        committed: first_files().committed,
        ..known
    };
    let directories = [first_files(), unsure, known].map(Directory::of);
    search(World {
        acknowledged: 0b1,
        ..World::new(&directories)
    });
}

#[test]
fn an_unreachable_member_leaves_its_directory_to_etcd() {
    search(World {
        writes_left: 0b1,
        unreachable: Some(0),
        ..etcd()
    });
}

#[test]
fn members_with_wrong_directories_found_no_cluster_beside_etcd() {
    let mut world = World::new(&[
        Directory::empty(),
        Directory::empty(),
        Directory::of(first_files()),
    ]);
    world.has_lost_data = true;
    for machine in &mut world.machines[..2] {
        machine.overlooked = Some(first_files());
    }
    search(world);
}

#[test]
fn a_member_with_more_writes_than_older_copies_stays_out() {
    let (older, newer) = (
        Directory::of(first_files()),
        Directory::of(Etcd::at(2, 6, 0b1)),
    );
    search(World {
        has_lost_data: true,
        ..World::new(&[older, older, newer])
    });
}

/// The first two go back to etcd with an export, write, and are switched again. The third has missed that.
#[test]
fn a_member_that_is_left_from_an_earlier_takeover_blocks_no_other() {
    let mut world = etcd();
    switch(&mut world, &[0, 2]);
    assert!(world.leader.is_some());
    for machine in [0, 1] {
        world.give(machine, Directory::of(Etcd::at(2, 4, 0b1)));
        world.machines[machine].process = Process::Etcd;
    }
    search(World {
        has_lost_data: true,
        forbids_force: true,
        ..world
    });
}

#[test]
fn four_of_five_serve_when_one_of_the_first_three_is_lost() {
    for lost in 0..3 {
        let mut world = World::new(&[Directory::of(first_files()); 5]);
        switch(&mut world, &[0, 1, 2]);
        world.stop(lost);
        switch(&mut world, &[3]);
        assert_eq!((world.leader, world.machines[3].directory.id), (None, None));
        switch(&mut world, &[3, 4]);
        assert!(world.leader.is_some());
    }
}

#[test]
#[ignore = "takes long; ci/test --all runs it"]
fn two_founders_compete() {
    search(World {
        proposers_max: 2,
        ..empty()
    });
}

#[test]
#[ignore = "takes long; ci/test --all runs it"]
fn a_founder_loses_its_directory() {
    search(World {
        proposers_max: 1,
        losses_left: 1,
        ..empty()
    });
}

#[test]
#[ignore = "takes long; ci/test --all runs it"]
fn etcd_writes_during_the_takeover() {
    search(World {
        writes_left: 0b1,
        ..etcd()
    });
}

#[test]
#[ignore = "takes long; ci/test --all runs it"]
fn a_takeover_needs_a_second_round() {
    search(World {
        round_max: 2,
        ..etcd()
    });
}

#[test]
#[ignore = "takes long; ci/test --all runs it"]
fn a_directory_is_lost_during_the_takeover() {
    search(World {
        proposers_max: 1,
        losses_left: 1,
        ..etcd()
    });
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn five_members_on_random_paths(
        has_etcd in any::<bool>(),
        losses_left in 0..2u8,
        choices in vec(any::<(Index, Index)>(), 0..200),
    ) {
        let directory = if has_etcd { Directory::of(first_files()) } else { Directory::empty() };
        let mut world = World { writes_left: 0b111, losses_left, round_max: 9, ..World::new(&[directory; 5]) };
        let mut operator = Operator::default();
        for (kind, way) in choices {
            // Otherwise the many ways of losing calls would crowd out all other moves.
            let moves = world.moves();
            let kinds: Vec<&[Move]> = moves.chunk_by(|a, b| matches!((a, b), (Move::Step(a, _), Move::Step(b, _)) if a == b)).collect();
            let next = *way.get(kinds[kind.index(kinds.len())]);
            assert_eq!(world.make(next), Ok(()), "{next:?} in {world:?}");
        }
        assert_eq!(operator.check(&world), Ok(()), "{world:?}");
    }
}
