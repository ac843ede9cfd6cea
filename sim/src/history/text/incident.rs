//! The text form of incidents. Saved traces contain these texts, so they must not change.

use quorate_text::parse::{Parsed, number};

use super::{Text, pattern::text_form};
use crate::{
    history::{ConnectionFault, DiskFault, Incident, Partition, ProcessEvent, SlowLinks},
    plan::{AlarmName, FileKind},
};

const MENDED: &str = ": mended";
const GROUP: &str = " cut off from the rest";
const RING: &str = " cut off from all but their neighbours";

/// Parses the text of a `fault` record. Histories of real clusters may describe other faults than
/// the simulator has, so every text is valid.
pub(super) fn parse(text: &str) -> Incident {
    let other = |text: &str| Partition::Other(text.to_owned());
    Incident::parse(text).unwrap_or_else(|_| match text.strip_suffix(MENDED) {
        Some(text) => Incident::Mended(other(text)),
        None if text.contains(" cut off from ") => Incident::Cut(other(text)),
        None => Incident::Note(text.to_owned()),
    })
}

text_form!(Incident(write, read) {
    CutForGood { member } = "n{} cut off from members and clients, for good",
    DiskBreaks { member, fault } = "disk of n{} breaks: {}",
    DiskMended { member } = "disk of n{} is well",
    SyncsSlow { member, min_us, max_us } = "fsync of n{} takes {}..{} us",
    SyncsMended { member } = "fsync of n{} is mended",
    AllSyncsSlow = "all fsyncs are slow",
    AllSyncsMended = "all fsyncs are mended",
    Reset { member } = "a proxy resets the leader's connections with n{}",
    Refused { member } = "a proxy refuses the leader's connections with n{}",
    Accepted { member } = "a proxy accepts the leader's connections with n{}",
    Held { from, to } = "what n{} sends to n{} hangs",
    Released { from, to } = "what n{} sends to n{} hangs no more",
    ConnectionFails(fault) = "connections fail: {}",
    ConnectionMended(fault) = "connections work again: {}",
    ConnectionsBreak { member } = "connections of n{} with members break",
    ClockSkips { member, by_ms } = "clock of n{} skips {} ms",
    BackupStoreFails = "the store of backups fails once",
    BackupsMisled = "the backups become doubtful",
    HashFlips { member } = "a bit flips in the running hash of n{}",
    WallClockJumps { member, by_ms } = "wall clock of n{} jumps by {} ms",
    DelayEnds(links) = "no delay {}",
    Delayed { delay_ms, links } = "{} ms delay {}",
    AlarmRaised { alarm, member } = "alarm {} of n{} is raised",
    AlarmDisarmed { alarm, member } = "alarm {} of n{} is disarmed",
    ChangeRefused { reason } = "a change of the members is refused: {}",
    EtcdAcknowledges { lineage, revision, term } = "etcd before history {} acknowledges revision {} of term {}",
    Throttled { member, kbit_per_s } = "links of n{} carry {} kbit/s",
    Unthrottled { member } = "links of n{} are fast",
    HandOver { from, to } = "n{} is asked to hand over to n{}",
    Process { member, event } = "n{} {}",
});

fn write(incident: &Incident) -> String {
    match incident {
        Incident::Cut(partition) => partition.text(),
        Incident::Mended(partition) => partition.text() + MENDED,
        Incident::Note(text) => text.clone(),
        _ => unreachable!("other incidents have a pattern"),
    }
}

fn read(text: &str) -> Option<Parsed<Incident>> {
    let incident = match text.strip_suffix(MENDED) {
        Some(text) => Partition::parse(text).map(Incident::Mended),
        None => Partition::parse(text).map(Incident::Cut),
    };
    incident.is_ok().then_some(incident)
}

text_form!(ProcessEvent {
    LosesPower = "loses its power",
    LosesPowerAt(point) = "loses its power: at {}",
    Fails = "loses its power, for good",
    IsKilled = "is killed",
    IsToldToStop = "is told to stop",
    HasStopped = "has stopped",
    Halts(reason) = "halts: {}",
    StartsAgain = "starts again",
    IsPaused = "stands still",
    IsSuspended = "is suspended",
    Resumes = "goes on",
});

text_form!(DiskFault {
    SyncFails = "the next sync fails",
    WriteFails = "the next write fails",
    Stalls(for_ms) = "no sync ends for {} ms",
    StallsForGood = "no sync ends any more",
    FilesStall(files) = "no sync of {} files ends",
    IsFull(room_bytes) = "{} bytes are left",
    Rots { file, offset } = "a bit of {} flips at {}",
    IsZeroed { file, offset } = "a sector of {} becomes zero at {}",
    IsUnreadable { file, offset } = "reads of {} fail at {}",
    IsSetBack = "its directory is set back",
    Lies = "it only pretends to sync",
    IsWiped = "its directory is gone",
    HasOldCopy = "it has an older copy of its directory",
    ReadsFail(percent) = "reads are slow, and {} percent fail",
    ValuesRot(count) = "bits flip in {} values",
    HasBadSector(file) = "has a bad sector in {}",
    LosesFile(file) = "the file {} is lost",
});

text_form!(ConnectionFault {
    Hangs { caller, callee, at } = "those of n{} to n{} hang at n{}",
    Ends { caller, callee, at } = "those of n{} to n{} end at n{}",
    Refuses(member) = "n{} refuses peers",
    NoNewOnes = "new connections fail",
    Misdirected { meant, reached } = "those to n{} reach n{}",
});

text_form!(SlowLinks {
    Between { from, to } = "from n{} to n{}",
    Around(member) = "around n{}",
});

text_form!(FileKind {
    Log = "log",
    Values = "value",
    Checkpoints = "checkpoint",
});

text_form!(AlarmName {
    NoSpace = "NOSPACE",
    Corrupt = "CORRUPT",
});

text_form!(Partition(write_groups, read_groups) {
    Member(member) = "n{} cut off from members",
    MemberAndClients(member) = "n{} cut off from members and clients",
    OneWay { from, to } = "nothing arrives from n{} at n{}",
});

fn write_groups(partition: &Partition) -> String {
    let (members, rest) = match partition {
        Partition::Group(members) => (members, GROUP),
        Partition::Ring(members) => (members, RING),
        Partition::Other(text) => return text.clone(),
        _ => unreachable!("other partitions have a pattern"),
    };
    let names: Vec<String> = members.iter().map(|member| format!("n{member}")).collect();
    names.join(" ") + rest
}

fn read_groups(text: &str) -> Option<Parsed<Partition>> {
    let members = |names: &str| -> Parsed<Vec<u64>> {
        let member = |name: &str| number(name.strip_prefix('n').unwrap_or_default());
        names.split(' ').map(member).collect()
    };
    match text.strip_suffix(GROUP) {
        Some(names) => Some(members(names).map(Partition::Group)),
        None => Some(members(text.strip_suffix(RING)?).map(Partition::Ring)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every kind of incident, as saved traces have it.
    const SAVED: &str = "\
n1 loses its power
n1 loses its power: at log-purged
n1 loses its power, for good
n1 is killed
n1 is told to stop
n1 has stopped
n1 halts: failed to start: n2 cut off from the rest
n1 starts again
n1 stands still
n1 is suspended
n1 goes on
disk of n2 breaks: the next sync fails
disk of n2 breaks: the next write fails
disk of n2 breaks: no sync ends for 300 ms
disk of n2 breaks: no sync ends any more
disk of n2 breaks: 12 bytes are left
disk of n2 breaks: a bit of log-01 flips at 7
disk of n2 breaks: a sector of log-01 becomes zero at 7
disk of n2 breaks: reads of log-01 fail at 7
disk of n2 breaks: its directory is set back
disk of n2 breaks: its directory is gone
disk of n2 breaks: it has an older copy of its directory
disk of n2 breaks: reads are slow, and 10 percent fail
disk of n2 breaks: bits flip in 3 values
disk of n2 breaks: the file values-01 is lost
disk of n2 is well
fsync of n3 takes 1000..4000 us
fsync of n3 is mended
all fsyncs are slow
all fsyncs are mended
a proxy resets the leader's connections with n2
a proxy refuses the leader's connections with n2
a proxy accepts the leader's connections with n2
n1 cut off from members
n1 cut off from members and clients: mended
n1 cut off from members and clients, for good
n1 n3 cut off from the rest
n2 n1 n3 cut off from all but their neighbours: mended
nothing arrives from n1 at n2
what n1 sends to n2 hangs
what n1 sends to n2 hangs no more
connections fail: those of n1 to n2 hang at n1
connections fail: those of n1 to n2 end at n2
connections work again: n1 refuses peers
connections of n1 with members break
clock of n1 skips 40 ms
the store of backups fails once
the backups become doubtful
a bit flips in the running hash of n1
wall clock of n1 jumps by -5 ms
n1 is asked to hand over to n2
links of n1 carry 2000 kbit/s
links of n1 are fast
disk of n1 breaks: no sync of value files ends
40 ms delay from n1 to n2
no delay around n1
alarm CORRUPT of n1 is raised
alarm NOSPACE of n1 is disarmed
etcd before history 2 acknowledges revision 7 of term 6
a change of the members is refused: unhealthy cluster";

    #[test]
    fn texts_of_saved_traces_keep_their_meaning() {
        for text in SAVED.lines() {
            let incident = parse(text);
            assert!(!matches!(incident, Incident::Note(_)), "{text}");
            assert_eq!(incident.text(), text);
        }
    }

    #[test]
    fn other_texts_are_notes() {
        for text in ["n1 is asked to defragment", "crash of n2 for 300 ms", ""] {
            assert_eq!(parse(text), Incident::Note(text.to_owned()));
        }
    }
}
