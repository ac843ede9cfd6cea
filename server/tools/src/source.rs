//! The member of etcd that `quorate migrate` copies.

use std::{collections::BTreeMap, io::Write as _, path::Path, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{CallOptions, Client, Credentials, Rpc, Watch, prefix_range};
use quorate_core::{Import, kv::LeaseId};
use quorate_net::{ChannelOptions, Endpoint, url::Url};
use quorate_offline::import::{Imported, ImportedValues};
use quorate_proto::{
    core_responses,
    etcdserverpb::{
        AlarmRequest, AlarmType, LeaseLeasesRequest, LeaseTimeToLiveRequest, SnapshotRequest,
        StatusRequest, WatchCreateRequest, alarm_request::AlarmAction,
    },
    mvccpb::event::EventType,
};
use quorate_runtime::{clock, task};
use quorate_tls::{Tls, TlsOptions};
use tonic::Status;

use super::{Result, at, cli::MigrateCommand, progress::Progress, say, snapshot_file};

/// Time limit of a call, and for the next message of a stream. Hashing many keys takes long.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Time limit for the first answer of a member.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of leases that are read at the same time.
const LEASES_AT_ONCE: usize = 64;

/// One member. Most calls are answered from its own state, so all must reach the same one.
pub(super) struct Source {
    client: Client,
    member_id: u64,
}

impl Source {
    /// Connects to the first member that answers.
    pub(super) async fn connect(command: &MigrateCommand) -> Result<Self> {
        for url in command.from.clone().into_given().unwrap_or_default() {
            let client = client(command, &url)?;
            let impatient = client.with(|options| options.timeout = CONNECT_TIMEOUT);
            match impatient.call(StatusRequest {}).await {
                Ok(status) if status.is_learner => {
                    say(format!("{url}: a learner cannot be copied"))
                }
                Ok(status) => {
                    say(format!("{url}: version {}", status.version));
                    let member_id = status.header.unwrap_or_default().member_id;
                    return Ok(Self { client, member_id });
                }
                Err(status) => say(format!("{url}: {}", status.message())),
            }
        }
        Err("no member of --from can be copied".into())
    }

    pub(super) async fn call<R: Rpc>(&self, request: R) -> Result<R::Response> {
        Ok(self.client.call(request).await.map_err(text)?)
    }

    /// The revision that the member has applied.
    pub(super) async fn revision(&self) -> Result<i64> {
        let header = self
            .call(StatusRequest {})
            .await?
            .header
            .unwrap_or_default();
        match header.member_id == self.member_id {
            true => Ok(header.revision),
            false => Err("another member has answered; --from must not be a load balancer".into()),
        }
    }

    /// Reads a snapshot, through a temporary file beside `path`.
    pub(super) async fn copy(&self, path: &Path) -> Result<Imported> {
        let mut file = snapshot_file::temporary(path)?;
        let mut blobs = self.call(SnapshotRequest {}).await?;
        let (mut progress, mut saved) = (Progress::new("copying"), 0);
        while let Some(part) = in_time(blobs.message()).await?.map_err(text)? {
            file.write_all(&part.blob).map_err(at(path))?;
            saved += part.blob.len() as u64;
            let left = part.remaining_bytes;
            progress.show(
                saved,
                left,
                format_args!("{:.1} MB left", left as f64 / 1e6),
            );
        }
        drop(progress);
        task::run_blocking(move || snapshot_file::read(file)).await
    }

    /// Begins to receive the changes of keys that `data` lacks.
    pub(super) async fn follow(&self, copy: Imported) -> Result<Follower> {
        let Imported { data, values } = copy;
        let (key, range_end) = prefix_range("");
        let watch = self.client.watch(WatchCreateRequest {
            key,
            range_end,
            start_revision: data.revision + 1,
            fragment: true,
            ..WatchCreateRequest::default()
        });
        Ok(Follower {
            watch: watch.await?,
            data,
            values,
        })
    }

    /// Returns the granted time to live of all leases, in seconds.
    pub(super) async fn leases(&self) -> Result<BTreeMap<LeaseId, i64>> {
        let listed = self.call(LeaseLeasesRequest {}).await?.leases;
        let ids = listed
            .into_iter()
            .filter_map(|lease| LeaseId::new(lease.id));
        let leases = stream::iter(ids).map(async |id| {
            let request = LeaseTimeToLiveRequest {
                id: id.get(),
                keys: false,
            };
            Ok((id, self.call(request).await?.granted_ttl))
        });
        leases.buffer_unordered(LEASES_AT_ONCE).try_collect().await
    }

    /// Raises, clears or reads the alarm CORRUPT. Returns whether the response contains one. The member
    /// answers after it has applied all earlier writes.
    pub(super) async fn alarm(&self, action: AlarmAction) -> Result<bool> {
        let request = AlarmRequest {
            action: action.into(),
            member_id: self.member_id,
            alarm: AlarmType::Corrupt.into(),
        };
        Ok(!self.call(request).await?.alarms.is_empty())
    }
}

/// A copy whose keys follow those of the source.
pub(super) struct Follower {
    watch: Watch,
    pub(super) data: Import,
    values: ImportedValues,
}

impl Follower {
    /// Ends the watch, and returns the copy.
    pub(super) fn into_copy(self) -> Imported {
        let Self { data, values, .. } = self;
        Imported { data, values }
    }

    /// Adds changes until the copy has at least this revision.
    pub(super) async fn reach(&mut self, revision: i64, progress: &mut Progress) -> Result {
        let (data, mut sub) = (&mut self.data, 0);
        let first = data.revision;
        while data.revision < revision {
            let lag = revision.abs_diff(data.revision);
            progress.show(
                data.revision.abs_diff(first),
                lag,
                format_args!("{lag} revisions behind"),
            );
            // A response has whole revisions, with their changes in order.
            for event in in_time(self.watch.next()).await??.events {
                let kind = event.r#type();
                let kv = core_responses::key_value(event.kv.ok_or("an event has no key")?);
                sub = if kv.mod_revision == data.revision {
                    sub + 1
                } else {
                    0
                };
                match kind {
                    EventType::Put => {
                        if let Some(reference) = data.put_or_refer(sub, &kv) {
                            self.values.add(reference, kv.value);
                        }
                    }
                    EventType::Delete => data.delete(kv.mod_revision, sub, &kv.key),
                }
            }
        }
        Ok(())
    }
}

fn client(command: &MigrateCommand, url: &Url) -> Result<Client> {
    let tls = url.is_tls().then(|| {
        Tls::load(TlsOptions {
            cert_file: command.cert.clone(),
            key_file: command.key.clone(),
            trusted_ca_file: command.cacert.clone(),
            ..TlsOptions::default()
        })
    });
    let tls = tls.transpose()?.map(Arc::new);
    let credentials = match command.user.as_deref().map(|user| user.split_once(':')) {
        None => Credentials::None,
        Some(Some((name, password))) => Credentials::password(name, password),
        Some(None) => return Err("--user must have the form NAME:PASSWORD".into()),
    };
    let options = CallOptions {
        credentials,
        timeout: TIMEOUT,
        ..CallOptions::default()
    };
    let endpoint = Endpoint::of(url, tls.as_ref())?;
    Ok(Client::new(
        [endpoint],
        ChannelOptions::for_clients(),
        options,
    ))
}

async fn in_time<T>(message: impl Future<Output = T>) -> Result<T> {
    let silent = |_| format!("etcd has sent nothing for {TIMEOUT:?}");
    Ok(clock::timeout(TIMEOUT, message).await.map_err(silent)?)
}

fn text(status: Status) -> String {
    status.message().to_owned()
}
