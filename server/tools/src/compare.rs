//! `quorate member compare`: shows how much data stopped members have, so that an operator can choose one of
//! them after the majority of a cluster was lost.

use std::path::PathBuf;

use quorate_ids::MemberId;

use super::{
    Result, say,
    stopped::{self, Stopped, StoppedDirectory},
};

pub(crate) async fn run(directories: Vec<PathBuf>, is_strict: bool) -> Result {
    let values = stopped::open_values(&directories).await;
    let (mut ids, mut members, mut unreadable) = (Vec::new(), Vec::new(), Vec::new());
    for directory in &directories {
        match StoppedDirectory(directory)
            .read(&values, "use `quorate export --salvage`")
            .await
        {
            Ok((id, member, _)) => {
                ids.push(id);
                members.push(member);
            }
            Err(error) => unreadable.push(error.to_string()),
        }
    }
    if !members.is_empty() {
        print_table(&ids, &members);
    }
    if !unreadable.is_empty() {
        let errors = unreadable.join("\n");
        return Err(format!("{errors}\nNo member is recommended, because an unreadable directory may have the newest data.").into());
    }
    let newest = members.iter().max_by_key(|it| it.rank());
    let newest = newest.ok_or("no directory was given")?;
    let verdict = verdict(
        newest,
        &members,
        stopped::contradicting(newest, &members).await?,
    );
    let (Ok(last) | Err(last)) = &verdict;
    let remarks = members
        .iter()
        .filter_map(remark)
        .chain(stopped::uncompared_etcd_log(&members));
    for remark in remarks
        .chain(absent_voters(&ids, &members))
        .chain([last.clone()])
    {
        say(format!("\n{remark}"));
    }
    match verdict {
        Err(_) if is_strict => Err("no member is known to have all the data".into()),
        _ => Ok(()),
    }
}

fn print_table(ids: &[MemberId], members: &[Stopped]) {
    say(format!(
        "{:<16}  {:<16}  {:>6}  {:>10}  {:>10}  DIRECTORY",
        "NAME", "ID", "TERM", "LOG INDEX", "REVISION"
    ));
    for (id, member) in ids.iter().zip(members) {
        let (name, last, directory) = (&member.name, member.log.last, member.directory.display());
        say(format!(
            "{name:<16}  {id:<16x}  {:>6}  {:>10}  {:>10}  {directory}",
            last.term, last.index, last.revision
        ));
    }
}

fn remark(member: &Stopped) -> Option<String> {
    let fact = match (member.has_lost_end, member.origin_state) {
        (true, _) => "has lost the end of its log, which may have had acknowledged writes",
        (false, None) => "has only the log of etcd",
        (false, Some(_)) => return None,
    };
    Some(format!("{} {fact}.", member.name))
}

/// Warns if the members are no majority, because then all of them may be outdated.
fn absent_voters(ids: &[MemberId], members: &[Stopped]) -> Option<String> {
    let best = members.iter().max_by_key(|it| it.rank())?;
    (!best.log.is_quorum(ids)).then(|| {
        format!(
            "These are no majority of the voters, so they may lack acknowledged writes. Add the directories of {} if \
             they still exist, and check whether `quorate backup list` shows a higher revision.",
            best.voters_except(ids)
        )
    })
}

/// Recommends the member with the `best` log. The error says why no member has all the data.
fn verdict(
    best: &Stopped,
    members: &[Stopped],
    contradicting: Option<&Stopped>,
) -> Result<String, String> {
    if members.iter().any(|it| it.cluster_id != best.cluster_id) {
        return Err("These members belong to different clusters.".to_owned());
    }
    let is_dropped = |other: &&Stopped| members.iter().any(|it| it.has_dropped_writes_of(other));
    let (other, reason) = if let Some(other) = members.iter().find(|it| it.has_diverged) {
        (
            other,
            "has stopped because it has diverged from its cluster",
        )
    } else if let Some(other) = contradicting {
        (
            other,
            "has log entries that contradict the newest log, as after a rollback to old copies",
        )
    } else if let Some(other) = members.iter().find(|it| !it.has_lineage_of(best)) {
        (other, "was bootstrapped or restored separately")
    } else if let Some(other) = members.iter().find(is_dropped) {
        (
            other,
            "has more of etcd's log than the takeover has continued",
        )
    } else {
        return Ok(format!(
            "{} has the newest data. If the majority of the cluster is lost, start it with --force-new-cluster.",
            best.name
        ));
    };
    Err(format!(
        "{} {reason}, so a longer log need not have all of its writes. Compare the keys with `quorate inspect`, \
         and choose yourself.",
        other.name
    ))
}

#[cfg(test)]
mod tests {
    use quorate_founding::takeover::{EtcdLog, Mark};
    use quorate_ids::ClusterId;

    use super::*;

    /// A member of etcd has no origin.
    fn member(name: &str, origin: Option<&str>, term: u64, index: u64) -> Stopped {
        let last = Mark {
            term,
            index,
            revision: 3,
        };
        Stopped {
            directory: name.into(),
            name: name.to_owned(),
            cluster_id: ClusterId(2),
            origin_state: origin.map(|it| it.parse().unwrap()),
            log: EtcdLog {
                last,
                committed: origin.map_or(last, |_| Mark::default()),
                before: Default::default(),
                after: Default::default(),
            },
            chosen: None,
            has_lost_end: name == "c",
            has_diverged: false,
        }
    }

    #[track_caller]
    fn assert_says(members: &[Stopped], expected: &str) {
        let verdict = verdict(
            members.iter().max_by_key(|it| it.rank()).unwrap(),
            members,
            None,
        );
        assert_eq!(verdict.is_ok(), expected.ends_with("the newest data"));
        let (Ok(said) | Err(said)) = verdict;
        assert!(said.starts_with(expected), "{said}");
    }

    #[test]
    fn recommends_the_log_with_the_latest_term_and_index() {
        let logs = [("a", 2, 9), ("b", 3, 7), ("c", 3, 6)];
        let mut members = logs.map(|(name, term, index)| member(name, Some("none"), term, index));
        assert_says(&members, "b has the newest data");
        assert!(
            remark(&members[2])
                .unwrap()
                .starts_with("c has lost the end")
        );
        members[0].origin_state = "forced:0/1".parse().ok();
        assert_says(&members, "a was bootstrapped or restored separately");
        members[2].has_diverged = true;
        assert_says(&members, "c has stopped");
        members[0].cluster_id = ClusterId(7);
        assert_says(&members, "These members belong to different clusters");
    }

    #[test]
    fn a_log_of_quorate_wins_only_if_it_continues_those_of_etcd() {
        let mut members = vec![member("a", None, 2, 5), member("b", None, 2, 9)];
        assert_says(&members, "b has the newest data");
        members.push(member("d", Some("etcd/1"), 3, 1));
        let warning = stopped::uncompared_etcd_log(&members).unwrap();
        assert!(warning.contains("b has data of etcd"), "{warning}");
        members[2].chosen = Some(members[1].log.last);
        assert_eq!(stopped::uncompared_etcd_log(&members), None);
        assert_says(&members, "d has the newest data");
        members[2].chosen = Some(members[0].log.last);
        assert_says(&members, "b has more of etcd's log");
    }
}
