use std::{error::Error, io::Cursor};

use proptest::prelude::*;
use quorate_core::{Command, Entry, StateMachine, View, alarm::AlarmAction, auth::Author};
use quorate_model::transitions;

use super::*;
use crate::{DigestCheck, Export, digest::DIGEST_BYTES};

/// The approximate revision for which commands are generated.
const REVISION: i64 = 20;

fn apply(machine: &mut StateMachine, commands: Vec<Command>) {
    for command in commands {
        let index = machine.applied_index() + 1;
        machine.apply(Entry {
            index,
            term: 1,
            time_ms: index,
            author: Author::Member,
            command,
        });
    }
}

fn export(view: &View) -> Vec<u8> {
    let export = Export::new(view).expect("short names");
    let bytes = export.bytes();
    let file: Vec<u8> = export.flat_map(Result::unwrap).collect();
    assert_eq!(file.len() as u64, bytes + DIGEST_BYTES);
    file
}

fn import(file: Vec<u8>, view: &View, bump_revision: i64) -> Result<StateMachine, Box<dyn Error>> {
    let mut check = DigestCheck::new(file.len() as u64)?;
    file.chunks(1_000).for_each(|part| check.update(part));
    check.finish()?;
    let mut data = Snapshot::read(Cursor::new(file))?.data;
    assert_eq!(data.revision, view.revision());
    data.bump_revision(bump_revision);
    Ok(data.finish(view.members().iter().cloned().collect())?)
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(200) })]

    /// A snapshot contains everything that is stored of keys, leases, users and roles.
    #[test]
    fn an_imported_state_has_the_same_snapshot(
        commands in prop::collection::vec(transitions::command(REVISION), 0..60),
        more in prop::collection::vec(transitions::command(REVISION), 0..20),
    ) {
        let mut machine = StateMachine::new();
        apply(&mut machine, commands);
        // A new cluster has no alarms.
        let clear = machine.alarms().map(|alarm| Command::Alarm {
            action: AlarmAction::Deactivate,
            alarm,
        });
        let clear = clear.collect();
        apply(&mut machine, clear);
        let file = export(&machine);
        let mut imported = import(file.clone(), &machine, 0).expect("valid");
        if machine.applied_index() > 0 {
            imported.skip(machine.applied_index(), 1);
        }
        imported.validate();
        prop_assert_eq!(export(&imported), file);
        for revision in machine.compact_revision().max(1) + 1..=machine.revision() {
            prop_assert_eq!(imported.hash_kv(revision), machine.hash_kv(revision));
        }
        // It can be used and restored like any other.
        apply(&mut imported, more);
        while imported.compact_step(1) {}
        imported.validate();
        let restored = StateMachine::from_checkpoint(imported.checkpoint()).expect("valid");
        prop_assert_eq!(restored.state_hash(), imported.state_hash());
    }

    #[test]
    fn old_revisions_are_compacted_if_the_revision_is_increased(
        commands in prop::collection::vec(transitions::command(REVISION), 0..60),
    ) {
        const BUMP: i64 = 1_000;
        let mut machine = StateMachine::new();
        apply(&mut machine, commands);
        let imported = import(export(&machine), &machine, BUMP).expect("valid");
        imported.validate();
        let revision = machine.revision() + BUMP;
        prop_assert_eq!((imported.revision(), imported.compact_revision()), (revision, revision));
        prop_assert_eq!(imported.live_keys(), machine.live_keys());
    }
}

#[test]
fn damaged_files_are_refused() {
    let machine = StateMachine::new();
    let file = export(&machine);
    let mut changed = file.clone();
    changed[5_000] ^= 1;
    let error = import(changed, &machine, 0)
        .expect_err("damaged")
        .to_string();
    assert!(error.starts_with("expected sha256 "), "{error}");
    let database = file[..file.len() - DIGEST_BYTES as usize].to_vec();
    let error = import(database.clone(), &machine, 0)
        .expect_err("incomplete")
        .to_string();
    assert!(
        error.starts_with("snapshot missing hash but --skip-hash-check=false"),
        "{error}"
    );
    Snapshot::read(Cursor::new(database)).expect("valid");
}
