//! The parameters of a request. A call takes those that it knows, and [`Rest`] decides about the others.

use std::time::Duration;

use crate::Refusal;

/// These cannot narrow a result. The order by distance is any order, and there are no tokens or caches.
const WITHOUT_EFFECT: [&str; 4] = ["cached", "merge-central-config", "near", "token"];

/// These may name the only one that there is.
const SCOPES: [&str; 2] = ["ns", "partition"];

/// Which of the parameters that a call has not taken are refused.
#[derive(Clone, Copy)]
pub(crate) enum Rest {
    /// Those that would change Consul's answer. It ignores all others.
    Only(&'static [&'static str]),
    /// All, because Consul does not have this call.
    All,
}

pub(crate) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(crate) fn parse(text: &str) -> Self {
        Self(
            form_urlencoded::parse(text.as_bytes())
                .into_owned()
                .collect(),
        )
    }

    pub(crate) fn take_all(&mut self, name: &str) -> Vec<String> {
        let taken = self.0.extract_if(.., |(it, _)| it == name);
        taken.map(|(_, value)| value).collect()
    }

    /// Returns whether it was there. As in Consul, its value does not matter.
    pub(crate) fn take_flag(&mut self, name: &str) -> bool {
        !self.take_all(name).is_empty()
    }

    /// An empty value counts as none.
    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        let first = self.take_all(name).into_iter().next();
        first.filter(|it| !it.is_empty())
    }

    /// Without a value, it is true. The spellings are those of Go.
    pub(crate) fn take_bool(&mut self, name: &str) -> Result<bool, Refusal> {
        match self.take_all(name).first().map(String::as_str) {
            Some("" | "1" | "t" | "T" | "true" | "True" | "TRUE") => Ok(true),
            None | Some("0" | "f" | "F" | "false" | "False" | "FALSE") => Ok(false),
            Some(_) => Err(Refusal::Invalid(format!(
                "Invalid value for ?{name}: give true or false"
            ))),
        }
    }

    /// 0 counts as none.
    pub(crate) fn take_time(&mut self, name: &str) -> Result<Option<Duration>, Refusal> {
        let invalid = |_| Refusal::Invalid(format!("Invalid {name} time: give one such as 30s"));
        let time = self.take(name).map(|it| humantime::parse_duration(&it));
        Ok(time
            .transpose()
            .map_err(invalid)?
            .filter(|it| !it.is_zero()))
    }

    /// Refuses what was not taken, because the reader would get more than it has asked for.
    pub(crate) fn finish(self, rest: Rest) -> Result<(), Refusal> {
        let is_harmless = |(name, value): &&(String, String)| match name.as_str() {
            name if matches!(rest, Rest::Only(refused) if !refused.contains(&name)) => true,
            name if SCOPES.contains(&name) => value.is_empty() || value == "default",
            "filter" | "peer" | "node-meta" | "sameness-group" => value.is_empty(),
            name => WITHOUT_EFFECT.contains(&name),
        };
        match self.0.iter().find(|it| !is_harmless(it)) {
            None => Ok(()),
            Some((name, _)) => Err(Refusal::Invalid(format!(
                "Quorate does not support ?{} in this call; remove it. Instances can be selected by \
                 their service, ?tag and ?passing",
                name.escape_debug()
            ))),
        }
    }
}
