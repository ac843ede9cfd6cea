//! `quorate services`: lists instances and their health.

use quorate_client::Client;
use quorate_dns::{Health, Instance, InstanceKey, Malformed, Prefix};
use quorate_proto::mvccpb::KeyValue;
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::{
    Result,
    advice::word,
    cli::{Output, ServicesCommand},
    connection::Connection,
    say,
    text::{escape, table},
};

struct Row<'a> {
    key: InstanceKey<'a>,
    instance: Instance,
    health: Health,
}

pub(crate) async fn run(command: ServicesCommand) -> Result {
    let connection = Connection::new(&command.connection).await?;
    let kvs = read(&connection.client, &command).await.map_err(|status| {
        let next_step = match status.code() {
            Code::PermissionDenied => {
                "name a service that this user may read, or give another --user"
            }
            _ => "check --endpoints and --user, or run `quorate doctor`",
        };
        let next_step = connection.advice.complete(next_step);
        format!(
            "cannot read {}: {}; {next_step}",
            command.prefix,
            escape(status.message().as_bytes())
        )
    })?;
    let (mut rows, mut malformed) = (Vec::new(), Vec::new());
    for kv in &kvs {
        match Row::of(kv, &command.prefix) {
            Ok(row) => rows.push(row),
            Err(reason) => malformed.push((escape(&kv.key), reason.to_string())),
        }
    }
    rows.sort_by(|one, other| one.key.cmp(&other.key));
    if command.output == Output::Json {
        let instances: Value = rows.iter().map(Row::to_json).collect();
        let malformed: Value = malformed
            .iter()
            .map(|(key, reason)| json!({ "key": key, "reason": reason }))
            .collect();
        say(format!(
            "{:#}",
            json!({ "instances": instances, "malformed": malformed })
        ));
        return Ok(());
    }
    match rows.is_empty() {
        true => say(format!(
            "No instance is registered. Add one with: {}",
            connection.advice.command(&format!(
                "quorate register NAME --address HOST:PORT --prefix {}",
                word(&command.prefix)
            ))
        )),
        false => table(
            ["SERVICE", "INSTANCE", "ADDRESS", "TAGS", "WEIGHT", "HEALTH"],
            rows.iter().map(Row::cells),
        ),
    }
    for (key, reason) in malformed {
        say(format!("{key} is malformed: {}", escape(reason.as_bytes())));
    }
    Ok(())
}

/// Reads all keys at one revision, so that an instance whose health changes is listed once.
async fn read(
    client: &Client,
    command: &ServicesCommand,
) -> std::result::Result<Vec<KeyValue>, Status> {
    let folders = match &command.name {
        Some(name) => command.prefix.folders(name).into(),
        None => vec![command.prefix.to_string()],
    };
    let (mut all, mut revision) = (Vec::new(), 0);
    for folder in folders {
        let kvs;
        (kvs, revision) = client.list(folder, revision).await?;
        all.extend(kvs);
    }
    Ok(all)
}

impl<'a> Row<'a> {
    fn of(kv: &'a KeyValue, prefix: &Prefix) -> std::result::Result<Self, Malformed> {
        let key = prefix.split(&kv.key)?;
        let (instance, health) = Instance::decode(&kv.value, key.is_failing)?;
        Ok(Self {
            key,
            instance,
            health,
        })
    }

    fn id(&self) -> String {
        escape(
            self.instance
                .id
                .as_ref()
                .map_or(self.key.id, String::as_bytes),
        )
    }

    fn state(&self) -> &'static str {
        match self.health {
            Health::Passing => "passing",
            Health::Warning(_) => "warning",
            Health::Failing(_) => "failing",
        }
    }

    fn cells(&self) -> [String; 6] {
        [
            self.key.service.to_string(),
            self.id(),
            self.instance.address.to_string(),
            escape(self.instance.tags.join(",").as_bytes()),
            self.instance.weight.to_string(),
            match &self.health {
                Health::Passing => self.state().to_owned(),
                other => format!("{}: {}", self.state(), escape(other.output().as_bytes())),
            },
        ]
    }

    fn to_json(&self) -> Value {
        json!({
            "service": self.key.service.as_str(),
            "id": self.id(),
            "node": self.instance.node(),
            "address": self.instance.address.to_string(),
            "tags": self.instance.tags,
            "meta": self.instance.meta,
            "weight": self.instance.weight,
            "health": self.state(),
            "output": self.health.output(),
        })
    }
}
