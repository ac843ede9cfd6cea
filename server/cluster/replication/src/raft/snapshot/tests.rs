//! Tests snapshot transfers over a connection that breaks and damages data.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use proptest::prelude::*;
use quorate_ids::Term;
use quorate_proto::peer::{
    self, SnapshotRequest, SnapshotResponse, snapshot_request::Part, snapshot_response::Progress,
};
use quorate_runtime::disk::memory::MemoryDisk;
use quorate_storage::{CheckpointWriter, LargeValues, Space, StateFiles, ValueOptions};
use tokio::sync::mpsc;
use tonic::Status;

use super::{
    StoredSnapshot, begin,
    receive::{Offer, Receiver},
    send::{Broken, Transfer, Transfers},
};
use crate::raft::convert;

/// Fault of the connection during one call.
#[derive(Clone, Copy, Debug)]
enum Wire {
    Good,
    /// The connection breaks after this number of parts.
    Breaks(u64),
    /// A bit of this chunk is flipped.
    Damages(u64),
}

struct Member {
    disk: MemoryDisk,
    files: StateFiles,
}

async fn member() -> Member {
    member_on(MemoryDisk::new(|_| 0)).await
}

async fn member_on(disk: MemoryDisk) -> Member {
    let options = ValueOptions::default();
    let files = StateFiles::open(Arc::new(disk.clone()), options, Space::default());
    let files = files.await.unwrap();
    Member { disk, files }
}

impl Member {
    async fn begin(&self, index: u64) -> CheckpointWriter {
        let membership = peer::StoredMembership::default();
        let last = Some(convert::log_id(Term(2), index));
        begin(
            &self.files.checkpoints,
            last,
            &membership,
            LargeValues::Included,
        )
        .await
        .unwrap()
    }

    async fn write(&self, index: u64, chunks: u64) -> StoredSnapshot {
        let mut writer = self.begin(index).await;
        for chunk in 0..chunks {
            let text = format!("{index}/{chunk} ").repeat(chunk as usize % 40 + 1);
            writer.write(text.into()).await.unwrap();
        }
        let (written, reader) = writer.commit().await.unwrap();
        StoredSnapshot::new(written, reader)
    }

    fn file(&self, snapshot: &StoredSnapshot) -> Option<Vec<u8>> {
        let at = snapshot.read().position();
        self.disk
            .content(&format!("checkpoint-{:016x}-{:016x}", at.index, at.term))
    }
}

/// Returns the parts that arrive.
fn through(
    wire: Wire,
    parts: mpsc::Receiver<SnapshotRequest>,
    sent: Arc<AtomicU64>,
) -> impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin {
    let parts = stream::unfold(parts, |mut parts| async move {
        let part = parts.recv().await?;
        Some((part, parts))
    });
    let parts = parts.enumerate().map(move |(at, mut part)| {
        let at = at as u64;
        match (wire, &mut part.part) {
            (Wire::Breaks(after), _) if at >= after => {
                return Err(Status::unavailable("the connection is broken"));
            }
            (Wire::Damages(chunk), Some(Part::Chunk(damaged))) if at == chunk => {
                let mut bytes = damaged.content.to_vec();
                bytes[0] ^= 1;
                damaged.content = bytes.into();
            }
            _ => {}
        }
        sent.fetch_add(1, Ordering::Relaxed);
        Ok(part)
    });
    Box::pin(parts)
}

/// Runs one call. Returns the receiver's result and the number of parts that were sent.
async fn call(
    receiver: &Receiver,
    snapshot: &StoredSnapshot,
    wire: Wire,
) -> (Result<StoredSnapshot, Status>, u64) {
    let (parts, queue) = mpsc::channel(1);
    let (answers, heard) = mpsc::channel(4);
    let sent = Arc::<AtomicU64>::default();
    let offer = Offer {
        meta: snapshot.meta().unwrap(),
        membership: snapshot.membership().unwrap(),
        content: snapshot.content(),
        values: LargeValues::Included,
    };
    let heard = Box::pin(stream::unfold(heard, |mut heard| async move {
        let answer = heard.recv().await?;
        Some((answer, heard))
    }));
    let send = Transfer::new(heard, Transfers::new(member().await.files)).run(
        snapshot.read(),
        snapshot.content(),
        parts,
    );
    let receive = async {
        let mut parts = through(wire, queue, sent.clone());
        let received = receiver.receive(&offer, &mut parts, &answers).await;
        let end = match &received {
            Ok(_) => Ok(SnapshotResponse {
                progress: Some(Progress::Installed(peer::Vote::default())),
            }),
            Err(status) => Err(status.clone()),
        };
        answers.send(end).await.unwrap();
        received
    };
    let (vote, received) = tokio::join!(send, receive);
    match (&vote, &received) {
        (Ok(_), Ok(_)) | (Err(Broken::Refused(_)), Err(_)) => {}
        _ => panic!("sender and receiver have different results: {vote:?}"),
    }
    (received, sent.load(Ordering::Relaxed))
}

async fn assert_copied(from: &Member, to: &Member, snapshot: &StoredSnapshot) {
    assert_eq!(to.file(snapshot), from.file(snapshot), "the same bytes");
    assert_eq!(to.disk.names().len(), 1, "there are no other files");
}

#[tokio::test]
async fn resumes_an_interrupted_transfer() {
    let (from, to) = (member().await, member().await);
    let snapshot = from.write(10, 100).await;
    let receiver = Receiver::new(to.files.clone());
    let (received, sent) = call(&receiver, &snapshot, Wire::Breaks(60)).await;
    assert_eq!(received.err().unwrap().code(), tonic::Code::Unavailable);
    assert_eq!(sent, 60);
    // The sender has newer checkpoints now, and the file that it sends is already deleted.
    for index in [20, 30] {
        from.write(index, 3).await;
    }
    let name = format!("checkpoint-{:016x}-{:016x}", 10, 2);
    assert_eq!(from.disk.content(&name), None);
    let (received, sent) = call(&receiver, &snapshot, Wire::Good).await;
    assert_eq!(sent, 40, "only what was missing");
    let mut content = received.unwrap().read();
    while content.next().await.unwrap().is_some() {}
    assert_eq!(content.extent(), snapshot.content());
    assert_eq!(to.disk.names(), [name]);
}

#[tokio::test]
async fn detects_and_repeats_a_damaged_chunk() {
    let (from, to) = (member().await, member().await);
    let snapshot = from.write(10, 100).await;
    let receiver = Receiver::new(to.files.clone());
    let (received, _) = call(&receiver, &snapshot, Wire::Damages(30)).await;
    let status = received.err().unwrap();
    assert_eq!(status.code(), tonic::Code::DataLoss);
    assert!(status.message().contains("chunk 30"), "{status}");
    assert_eq!(to.files.checkpoints.latest(), None);
    let (received, sent) = call(&receiver, &snapshot, Wire::Good).await;
    assert!(received.is_ok());
    assert_eq!(sent, 70);
    assert_copied(&from, &to, &snapshot).await;
}

#[tokio::test]
async fn does_not_repeat_a_complete_transfer() {
    let (from, to) = (member().await, member().await);
    let snapshot = from.write(10, 50).await;
    let receiver = Receiver::new(to.files.clone());
    assert!(call(&receiver, &snapshot, Wire::Good).await.0.is_ok());
    let (received, sent) = call(&receiver, &snapshot, Wire::Good).await;
    assert!(received.is_ok());
    assert_eq!(sent, 0);
}

#[tokio::test]
async fn starts_over_for_another_checkpoint() {
    let (from, other, to) = (member().await, member().await, member().await);
    let snapshot = from.write(10, 50).await;
    // The same log position with different content: the two must not be mixed.
    let same_place = other.write(10, 51).await;
    let receiver = Receiver::new(to.files.clone());
    let (_, sent) = call(&receiver, &snapshot, Wire::Breaks(20)).await;
    assert_eq!(sent, 20);
    let (received, sent) = call(&receiver, &same_place, Wire::Good).await;
    assert!(received.is_ok());
    assert_eq!(sent, 51);
    assert_copied(&other, &to, &same_place).await;
}

#[tokio::test]
async fn removes_a_partial_file_that_is_no_longer_needed() {
    let (from, to) = (member().await, member().await);
    let snapshot = from.write(10, 50).await;
    let receiver = Receiver::new(to.files.clone());
    let (_, sent) = call(&receiver, &snapshot, Wire::Breaks(20)).await;
    assert_eq!(sent, 20);
    receiver.forget_up_to(9).await;
    assert_eq!(to.disk.names().len(), 1);
    receiver.forget_up_to(10).await;
    assert_eq!(to.disk.names().len(), 0);
}

#[tokio::test]
async fn asks_for_a_new_checkpoint_instead_of_sending_an_outdated_one() {
    let name = "checkpoint-0000000000000066-0000000000000001";
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/format");
    let content = std::fs::read(samples.join("v1").join(name)).unwrap();
    let disk = MemoryDisk::new(|_| 0);
    let file = disk.open_file(name, true).unwrap();
    file.write(0, content.into()).unwrap();
    let files = member_on(disk).await.files;
    let snapshot = StoredSnapshot::open(&files.checkpoints, files.checkpoints.latest().unwrap());
    let snapshot = snapshot.await.unwrap();

    let (transfers, (parts, mut sent)) = (Transfers::new(files), mpsc::channel(1));
    let transfer = Transfer::new(stream::empty(), transfers.clone());
    let ended = transfer
        .run(snapshot.read(), snapshot.content(), parts)
        .await;
    assert!(matches!(ended, Err(Broken::Outdated)), "{ended:?}");
    assert!(sent.recv().await.is_none());
    assert!(transfers.take_damaged());
}

#[tokio::test]
async fn reports_a_full_disk_and_removes_the_partial_file() {
    let (from, to) = (member().await, member().await);
    let mut writer = from.begin(10).await;
    for _ in 0..40 {
        let chunk = Bytes::from(vec![7; 64 << 10]);
        writer.write(chunk).await.unwrap();
    }
    let (written, reader) = writer.commit().await.unwrap();
    let snapshot = StoredSnapshot::new(written, reader);
    let receiver = Receiver::new(to.files.clone());
    to.disk.set_capacity_bytes(Some(2 << 20));
    let (received, _) = call(&receiver, &snapshot, Wire::Good).await;
    let status = received.err().unwrap();
    assert!(
        status.message().contains("cannot store the snapshot"),
        "{status}"
    );
    assert_eq!(to.disk.names().len(), 0);
    to.disk.set_capacity_bytes(None);
    assert!(call(&receiver, &snapshot, Wire::Good).await.0.is_ok());
    assert_copied(&from, &to, &snapshot).await;
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    /// Each chunk is accepted once, no matter how often the transfer is interrupted.
    #[test]
    fn sends_each_chunk_once_despite_interruptions(
        chunks in 1..200_u64,
        wires in prop::collection::vec((0..2_u8, 0..60_u64), 0..12),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let (from, to) = (member().await, member().await);
            let snapshot = from.write(10, chunks).await;
            let receiver = Receiver::new(to.files.clone());
            let (mut total, mut damaged) = (0, 0);
            for (kind, at) in wires {
                let wire = if kind == 0 { Wire::Breaks(at) } else { Wire::Damages(at) };
                let (received, sent) = call(&receiver, &snapshot, wire).await;
                let lost = received.is_err() && kind == 1;
                damaged += u64::from(lost);
                total += sent;
            }
            let (received, sent) = call(&receiver, &snapshot, Wire::Good).await;
            prop_assert!(received.is_ok());
            prop_assert_eq!(total + sent, chunks + damaged);
            prop_assert_eq!(to.file(&snapshot), from.file(&snapshot));
            Ok(())
        })?;
    }
}
