//! Takeovers under load, in which members are killed at random times, and may go back to etcd.

use std::{ops::Range, path::Path, time::Duration};

use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng as _},
};

use super::{Etcd, assert_all_kept, switch};
use crate::harness::{Member, Writers, run};

/// Number of kills before all members are switched for good.
const KILLS: usize = 8;

async fn take_over(etcd: &Etcd, directory: &Path, seed: u64) {
    let mut stream = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |limit: u64| stream.next_u64() % limit;
    let count = [1, 3, 3, 3, 3, 5][below(6) as usize];
    // The database lags behind the log, and members send snapshots.
    let flags = [
        [
            "--backend-batch-interval=100ms",
            "--backend-batch-interval=2s",
        ][below(2) as usize],
        ["--snapshot-count=100000", "--snapshot-count=150"][below(2) as usize],
    ];
    let mut cluster = etcd.start(directory, count, &flags).await;
    let writers = Writers::start(&cluster.clients(), 2, "w/");
    writers.write(50).await;
    for _ in 0..KILLS {
        let member = &mut cluster.members[below(count as u64) as usize];
        match below(4) {
            0 => go_back(etcd, member),
            _ => switch(member),
        }
        // The kills are to hit every step of a start, which takes some ten milliseconds.
        let magnitude = 4 + below(7);
        let pause_ms = below(1 << magnitude);
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
    }
    cluster.members.iter_mut().for_each(switch);
    cluster.leader().await;
    writers.write(20).await;
    assert_all_kept(&writers.stop().await, &cluster).await;
}

/// etcd exits if Quorate has taken its directory.
fn go_back(etcd: &Etcd, member: &mut Member) {
    member.kill();
    member.set_program(&etcd.server);
    member.start();
}

fn take_over_with(seeds: Range<u64>) {
    let Some(etcd) = Etcd::find() else { return };
    for seed in seeds {
        println!("seed {seed}");
        run(async |directory| take_over(&etcd, &directory, seed).await);
    }
}

#[test]
fn random_kills_lose_nothing() {
    take_over_with(0..2);
}

#[test]
#[ignore = "takes ten minutes"]
fn random_kills_lose_nothing_in_a_hundred_clusters() {
    take_over_with(100..200);
}
