//! The initial members of a cluster from `--initial-cluster`, and the IDs derived from them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_ids::{ClusterId, MemberId};
use quorate_net::url::{UnresolvedHost, Url, UrlError};

use super::Discovery;
use crate::{cli::ClusterState, ids};

/// Values of the `--initial-…` flags. They are only used until the member has data; from then on,
/// its data determines its identity and the other members. Until then, invalid values are an error,
/// as in etcd.
#[derive(Clone, Debug)]
pub struct Initial {
    pub(super) name: String,
    pub(super) advertised: Vec<Url>,
    /// If not set, the cluster consists of this member only.
    pub(super) list: Option<String>,
    pub(super) token: String,
    pub(super) state: ClusterState,
    /// How the other members are found, if there is no list.
    pub(super) discovery: Option<Discovery>,
}

/// Values of `--join` and `--replace`.
#[derive(Clone, Debug)]
pub struct JoinConfig {
    /// Peer URLs of running members.
    pub urls: Vec<Url>,
    /// Name or ID, in hexadecimal, of a member that is removed first.
    pub replaced: Option<String>,
    /// Whether it is added as a learner.
    pub is_learner: bool,
    /// `--max-learners`.
    pub learners_max: usize,
}

/// The cluster that a member forms or joins at its first start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialCluster {
    /// Whether the cluster is formed or joined.
    pub state: ClusterState,
    /// ID of the cluster if it is formed by these members.
    pub cluster_id: ClusterId,
    /// ID of this member, which is one of `members`.
    pub member_id: MemberId,
    /// All members, sorted by ID.
    pub members: Vec<InitialMember>,
}

/// A member in the initial configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMember {
    /// Derived from the peer URLs and the cluster token.
    pub id: MemberId,
    /// Name of the member.
    pub name: String,
    /// URLs for connections from other members; sorted, never empty.
    pub peer_urls: Vec<Url>,
}

/// Reason why the list of members is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// An entry does not have the form `name=url`.
    #[error("--initial-cluster has {0:?}; write each member as NAME=http://HOST:PORT")]
    Entry(String),
    /// An entry has an invalid URL.
    #[error(
        "error setting up initial cluster: {error}; write each member as NAME=http://HOST:PORT"
    )]
    Url {
        /// The error in the URL.
        error: UrlError,
    },
    /// The list contains a URL twice.
    #[error("initial cluster {0} has duplicate url; each peer URL belongs to one member")]
    DuplicateUrl(String),
    /// The list does not contain this member.
    #[error(
        "couldn't find local name {name:?} in the initial cluster configuration; add \
         {name}=<its peer URL> to --initial-cluster, or set --name to one of: {known}"
    )]
    UnknownName {
        /// Name of this member.
        name: String,
        /// The names in the list.
        known: String,
    },
    /// The list contains a URL for this member that it does not advertise.
    #[error(
        "--initial-cluster has {name}={url} but missing from \
         --initial-advertise-peer-urls={advertised}; give both the same URLs"
    )]
    NotAdvertised {
        /// Name of this member.
        name: String,
        /// The URL.
        url: Url,
        /// The advertised URLs.
        advertised: String,
    },
    /// This member advertises a URL that is missing in the list.
    #[error(
        "--initial-advertise-peer-urls has {url} but missing from --initial-cluster={listed}; \
         give both the same URLs"
    )]
    NotListed {
        /// The URL.
        url: Url,
        /// The value of `--initial-cluster`.
        listed: String,
    },
    /// The listed and the advertised URLs of this member differ in their text, and cannot be compared.
    #[error(
        "{0}; --initial-cluster and --initial-advertise-peer-urls have different hosts for this member, so both \
         must resolve; correct the name or its DNS record, or give both flags the same URLs"
    )]
    Unresolved(#[from] UnresolvedHost),
}

impl Initial {
    /// The peer URLs in `--initial-cluster` at which this member does not answer itself, if there are any.
    pub(super) fn other_urls(&self) -> Option<Vec<Url>> {
        let all = parse(self.list.as_ref()?).ok()?.into_values().flatten();
        let others: Vec<Url> = all.filter(|it| !self.advertised.contains(it)).collect();
        Some(others).filter(|it| !it.is_empty())
    }

    /// Returns the flags that describe this member and its cluster, as `quorate restore` and `etcdutl`
    /// take them.
    pub fn to_flags(&self) -> String {
        let urls: Vec<&str> = self.advertised.iter().map(Url::as_str).collect();
        let alone: Vec<_> = urls
            .iter()
            .map(|url| format!("{}={url}", self.name))
            .collect();
        format!(
            "--name {} --initial-advertise-peer-urls {} --initial-cluster {} --initial-cluster-token {}",
            self.name,
            urls.join(","),
            self.list.clone().unwrap_or_else(|| alone.join(",")),
            self.token
        )
    }

    /// Whether members may use TLS for their peer URLs.
    pub(super) fn has_tls(&self) -> bool {
        let list = self.list.as_deref().unwrap_or_default();
        self.discovery.is_some()
            || self.advertised.iter().any(Url::is_tls)
            || list.contains("https://")
            || list.contains("unixs://")
    }

    /// Name of this member.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether the cluster is formed or joined.
    pub fn state(&self) -> ClusterState {
        self.state
    }

    /// The peer URLs that this member advertises.
    pub fn advertised(&self) -> &[Url] {
        &self.advertised
    }

    /// How the other members are found, if they are not in the flags.
    pub fn discovery(&self) -> Option<&Discovery> {
        self.discovery.as_ref()
    }

    /// The domain whose SRV records list the members. As in etcd, their certificates may be valid for
    /// it if no CA is configured.
    pub(super) fn domain(&self) -> Option<String> {
        match &self.discovery {
            Some(Discovery::Srv(service)) if !service.domain.is_empty() => {
                Some(service.domain.trim_end_matches('.').to_owned())
            }
            _ => None,
        }
    }

    /// Returns the same settings with the members that were found, in the form of
    /// `--initial-cluster`.
    pub fn with_list(&self, list: String) -> Self {
        Self {
            list: Some(list),
            ..self.clone()
        }
    }

    /// Returns the settings of a cluster with this token that has only this member.
    pub fn alone(&self, token: String) -> Self {
        Self {
            list: None,
            token,
            ..self.clone()
        }
    }

    /// If this member is a pod that the list has in another namespace of Kubernetes, returns that namespace.
    pub fn foreign_namespace(&self) -> Option<String> {
        let namespace = |url: &Url| match url.as_str().split(['.', ':']).collect::<Vec<_>>()[..] {
            [_scheme, _pod, _service, namespace, "svc", ..] => Some(namespace.to_owned()),
            _ => None,
        };
        let members = parse(self.list.as_deref()?).ok()?;
        let listed = namespace(members.get(&self.name)?.first()?)?;
        (listed != namespace(self.advertised.first()?)?).then_some(listed)
    }

    /// Derives the initial cluster. Blocks on the system's resolver if the listed URLs of this
    /// member differ from the advertised ones.
    ///
    /// # Errors
    /// See [`ClusterError`].
    pub fn cluster(&self) -> Result<InitialCluster, ClusterError> {
        let urls_by_name = match &self.list {
            Some(list) => {
                let members = parse(list)?;
                check_own_entry(&self.name, &self.advertised, list, &members)?;
                members
            }
            None => BTreeMap::from([(self.name.clone(), self.advertised.clone())]),
        };
        let with_id = |(name, peer_urls): (String, Vec<Url>)| InitialMember {
            id: ids::member_id(&peer_urls, &self.token),
            name,
            peer_urls,
        };
        let mut members: Vec<_> = urls_by_name.into_iter().map(with_id).collect();
        members.sort_by_key(|member| member.id);
        let own = members.iter().find(|member| member.name == self.name);
        Ok(InitialCluster {
            state: self.state,
            cluster_id: ids::cluster_id(members.iter().map(|member| member.id)),
            member_id: own.expect("the list contains this member").id,
            members,
        })
    }
}

impl InitialCluster {
    /// The entry of this member.
    pub fn own(&self) -> &InitialMember {
        let own = self
            .members
            .iter()
            .find(|member| member.id == self.member_id);
        own.expect("the cluster contains this member")
    }
}

/// Parses `name=url,name=url`. A name can have several entries with different URLs.
fn parse(list: &str) -> Result<BTreeMap<String, Vec<Url>>, ClusterError> {
    let mut members: BTreeMap<String, Vec<Url>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for entry in list
        .split(',')
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
    {
        let (name, url) = entry
            .split_once('=')
            .filter(|(name, _)| !name.is_empty())
            .ok_or_else(|| ClusterError::Entry(entry.to_owned()))?;
        let url = Url::parse(url)
            .and_then(|url| url.require_host().map(|()| url))
            .map_err(|error| ClusterError::Url { error })?;
        if !seen.insert(url.clone()) {
            return Err(ClusterError::DuplicateUrl(list.to_owned()));
        }
        members.entry(name.trim().to_owned()).or_default().push(url);
    }
    for urls in members.values_mut() {
        urls.sort();
    }
    Ok(members)
}

/// Checks that the listed URLs of this member are the same as the advertised ones.
fn check_own_entry(
    name: &str,
    advertised: &[Url],
    list: &str,
    members: &BTreeMap<String, Vec<Url>>,
) -> Result<(), ClusterError> {
    let Some(listed) = members.get(name) else {
        let known: Vec<&str> = members.keys().map(String::as_str).collect();
        return Err(ClusterError::UnknownName {
            name: name.to_owned(),
            known: known.join(", "),
        });
    };
    for url in listed {
        if !url.is_among(advertised)? {
            let texts: Vec<&str> = advertised.iter().map(Url::as_str).collect();
            return Err(ClusterError::NotAdvertised {
                name: name.to_owned(),
                url: url.clone(),
                advertised: texts.join(","),
            });
        }
    }
    for url in advertised {
        if !url.is_among(listed)? {
            return Err(ClusterError::NotListed {
                url: url.clone(),
                listed: list.to_owned(),
            });
        }
    }
    Ok(())
}
