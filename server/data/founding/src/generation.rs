//! `--generation`: restores for members whose earlier flags may return at any time, as after a rollback of Helm.
//!
//! Each generation has its own data directory and location for backups, so a restore deletes nothing. The members in
//! `--initial-cluster` ask each other for a [`Notice`], before they start and while they run. A generation begins in
//! these steps:
//!
//! 1. *All* members run with its flag, and none has its data. So no earlier generation serves.
//! 2. One of them restores the source to a temporary directory. Until here, the earlier flags still work.
//! 3. It records on its volume that the generation has begun. The others see that, and record it, too.
//! 4. When all have, it renames the directory, and starts as a cluster of its own. The others join.
//!
//! A member never serves a generation below the recorded one. So before the new generation serves, all listed volumes
//! refuse the old one. A volume that was not listed learns of it from the first member that answers.

mod survivor;

use std::fmt;

use quorate_ids::ClusterId;

pub use self::survivor::{LogEnd, OldLog};

/// A value of the flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generation {
    /// Counts from 1.
    pub number: u32,
    /// The words after the number. Without them, a later generation cannot begin.
    pub source: String,
}

impl Generation {
    /// The generation of all data that is older than the flag.
    pub const FIRST: Self = Self {
        number: 1,
        source: String::new(),
    };
}

impl fmt::Display for Generation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(format!("{} {}", self.number, self.source).trim_end())
    }
}

/// What a member tells the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The generation in its flags.
    pub wanted: Generation,
    /// The newest generation that is recorded on its volume.
    pub begun: Generation,
    /// The newest data on its volume.
    pub stored: Stored,
    /// Its log, if the source in its flags is a survivor.
    pub old_log: OldLog,
}

/// A data directory. The default stands for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// The number of its generation.
    pub number: u32,
    /// The ID of its cluster, if that is known.
    pub cluster_id: Option<ClusterId>,
    /// Whether that cluster was founded or restored with only this member.
    pub began_alone: bool,
}

impl Stored {
    /// Whether this member has begun another cluster in the generation of the `other`. That happens in a restore by hand,
    /// and if it loses its volume while it is the only listed member.
    pub fn replaces(self, other: Self) -> bool {
        self.began_alone
            && self.number == other.number
            && other.cluster_id.is_some()
            && self.cluster_id != other.cluster_id
    }
}

/// The name of another member, and its notice or the reason why there is none.
pub type Reply = (String, Result<Notice, String>);

/// What a member does to begin the generation in its flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role<'a> {
    /// It waits for the member with this name.
    Joins(&'a str),
    /// It restores a backup or a snapshot, or creates an empty store.
    Restores,
    /// It copies its own newest data.
    Survives,
    /// It has filled the temporary directory.
    HasRestored,
}

/// What the member does after a round of questions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It records that this generation has begun. Its notice may say so only when that is durable.
    Record(Generation),
    /// It starts with its data, or joins the members that have some.
    Start,
    /// All are empty in the first generation. It starts unless there are backups.
    Found,
    /// It reads the end of its old log, for the survivor to compare.
    ReadLog,
    /// It fills the temporary directory, unless this generation or a later one has backups.
    Restore,
    /// It gives that directory its final name.
    Publish,
    /// It asks again after a pause.
    Wait(Waiting),
}

/// Why a member does not start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Waiting {
    /// A later generation has begun, or this one with another source.
    #[error(
        "generation \"{0}\" has begun, so older data is kept, but not served; set the generation to \"{0}\" again; to go \
         back, or to use another source, restore as generation {next}",
        next = .0.number + 1
    )]
    Superseded(Generation),
    /// The named member has begun another cluster in this generation.
    #[error(
        "{0} has begun another cluster by itself; check its data; to keep that, empty the volume of this member; to keep \
         the data here, save a snapshot of {0}, and empty its volume"
    )]
    Replaced(String),
    /// The named members have other flags.
    #[error(
        "{0} must run with the same generation as this member; to go on, restart them with it (delete their pods)"
    )]
    OtherFlags(String),
    /// The named member has not answered. The second text is the error.
    #[error(
        "{0} does not answer ({1}), and may have data; a generation begins when all members in --initial-cluster run; \
         if its volume is lost, start it with an empty one (delete its claim)"
    )]
    Silent(String, String),
    /// The flag has only this number.
    #[error(
        "no member has data of generation {0}, and it names no source; give them their volumes back, or restore as \
         generation \"{next} backup\"",
        next = .0 + 1
    )]
    NoSource(u32),
    /// The named members have the next step.
    #[error("the next step of the restore is up to {0}; if this lasts, see the log there")]
    Busy(String),
    /// The named member has data of a later generation than the survivor.
    #[error("{0} has newer data than this member; name it as the survivor")]
    BetterSurvivor(String),
    /// Another member has a later log than the survivor.
    #[error(
        "{name} has a newer log than this member (revision {} against {}), so acknowledged writes may be lost; to keep \
         them, set the generation to \"{generation}\"; to give them up, add accept-loss to the present value; then \
         restart all members (delete their pods)",
        .revisions.0, .revisions.1
    )]
    NewerLog {
        /// That member.
        name: String,
        /// Its revision, and that of the survivor.
        revisions: (i64, i64),
        /// The value of the flag that makes it the survivor.
        generation: String,
    },
    /// The log of the named member cannot be compared with that of the survivor, for this reason.
    #[error(
        "{0} may have writes that this member lacks ({1}); to give them up, add accept-loss to the generation, and restart \
         all members (delete their pods); the restore deletes no data"
    )]
    UncomparedLog(String, String),
}

/// Returns the next step of the member with this notice, given one reply from each other member. With `accepts_loss`, a
/// survivor goes on even if others may have later writes.
pub fn step(own: &Notice, role: Role<'_>, accepts_loss: bool, replies: &[Reply]) -> Step {
    let Notice {
        wanted,
        begun,
        stored,
        old_log,
    } = own;
    let answers = replies
        .iter()
        .filter_map(|(name, it)| Some((name, it.as_ref().ok()?)));
    let named = |holds: &dyn Fn(&Notice) -> bool| {
        let names = answers
            .clone()
            .filter(|it| holds(it.1))
            .map(|it| it.0.clone());
        names.reduce(|all, next| format!("{all}, {next}"))
    };
    if let Some((_, later)) = answers.clone().find(|it| it.1.begun.number > begun.number) {
        return Step::Record(later.begun.clone());
    }
    let has_other_source = !wanted.source.is_empty() && wanted != begun;
    if begun.number > wanted.number || begun.number == wanted.number && has_other_source {
        return Step::Wait(Waiting::Superseded(begun.clone()));
    }
    if stored.number == wanted.number {
        return named(&|it| it.stored.replaces(*stored))
            .map_or(Step::Start, |it| Step::Wait(Waiting::Replaced(it)));
    }
    if named(&|it| it.stored.number == wanted.number).is_some() {
        return Step::Start;
    }
    let silent = replies
        .iter()
        .find_map(|(name, it)| Some(Waiting::Silent(name.clone(), it.clone().err()?)));
    let lacks_source = wanted.source.is_empty() && *wanted != Generation::FIRST;
    let other_flags = named(&|it| it.wanted != *wanted && !lacks_source).map(Waiting::OtherFlags);
    if let Some(waiting) = other_flags.or(silent) {
        return Step::Wait(waiting);
    }
    let better = named(&|it| it.stored.number > stored.number).filter(|_| role == Role::Survives);
    let loss = survivor::possible_loss(own, replies).filter(|_| !accepts_loss);
    match (role, better.map(Waiting::BetterSurvivor).or(loss)) {
        _ if *wanted == Generation::FIRST => Step::Found,
        _ if lacks_source => Step::Wait(Waiting::NoSource(wanted.number)),
        _ if *old_log == OldLog::Unread => Step::ReadLog,
        (Role::Joins(name), _) => Step::Wait(Waiting::Busy(name.to_owned())),
        (_, Some(objection)) => Step::Wait(objection),
        (Role::Restores | Role::Survives, None) => Step::Restore,
        (Role::HasRestored, None) if begun != wanted => Step::Record(wanted.clone()),
        (Role::HasRestored, None) => named(&|it| it.begun != *wanted)
            .map_or(Step::Publish, |it| Step::Wait(Waiting::Busy(it))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn generation(number: u32) -> Generation {
        let source = if number == 1 { "" } else { "backup" }.to_owned();
        Generation { number, source }
    }

    fn notice([wanted, begun, number]: [u32; 3]) -> Notice {
        Notice {
            wanted: generation(wanted),
            begun: generation(begun),
            stored: Stored {
                number,
                ..Stored::default()
            },
            old_log: OldLog::NotReported,
        }
    }

    #[test]
    fn decides_from_the_wanted_the_begun_and_the_stored_generations() {
        use {Role::*, Step::*, Waiting::*};
        let b = || "b".to_owned();
        for (own, role, peer, expected) in [
            ([1, 1, 0], Restores, Some([1, 1, 0]), Found),
            ([1, 1, 1], Restores, Some([2, 1, 1]), Start),
            ([1, 1, 1], Restores, None, Start),
            ([1, 1, 1], Restores, Some([1, 2, 2]), Record(generation(2))),
            ([1, 2, 1], Restores, None, Wait(Superseded(generation(2)))),
            ([2, 1, 1], Restores, Some([1, 1, 1]), Wait(OtherFlags(b()))),
            ([2, 1, 1], Restores, None, Wait(Silent(b(), String::new()))),
            ([2, 1, 1], Restores, Some([2, 1, 1]), Restore),
            (
                [2, 1, 0],
                Survives,
                Some([2, 1, 1]),
                Wait(BetterSurvivor(b())),
            ),
            (
                [2, 1, 1],
                HasRestored,
                Some([2, 1, 1]),
                Record(generation(2)),
            ),
            ([2, 2, 1], HasRestored, Some([2, 1, 1]), Wait(Busy(b()))),
            ([2, 2, 1], HasRestored, Some([2, 2, 1]), Publish),
            ([2, 2, 0], Restores, Some([2, 2, 2]), Start),
        ] {
            let replies = [(b(), peer.map(notice).ok_or_else(String::new))];
            assert_eq!(
                step(&notice(own), role, false, &replies),
                expected,
                "{own:?} {peer:?}"
            );
        }
    }

    #[test]
    fn the_source_can_be_dropped_but_not_changed() {
        for (source, stored, expected) in [
            ("", 2, Step::Start),
            ("", 0, Step::Wait(Waiting::NoSource(2))),
            ("empty", 2, Step::Wait(Waiting::Superseded(generation(2)))),
        ] {
            let mut own = notice([2, 2, stored]);
            own.wanted.source = source.to_owned();
            assert_eq!(step(&own, Role::Restores, false, &[]), expected);
        }
    }
}
