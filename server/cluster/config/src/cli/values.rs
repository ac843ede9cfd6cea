//! Types of flag values.

use quorate_net::url::{Url, UrlError};

/// Value of `--initial-cluster-state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum ClusterState {
    /// The cluster is new. This member forms it together with the others.
    New,
    /// The cluster exists, and this member has been added to it.
    Existing,
}

/// Value of `--auto-compaction-mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum CompactionMode {
    /// Keeps the revisions of a period.
    #[value(alias = "")]
    Periodic,
    /// Keeps a number of revisions.
    Revision,
}

/// Value of `--metrics`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum MetricsLevel {
    /// Everything except for the times of calls.
    #[value(alias = "")]
    Basic,
    /// Also the time that the calls of each method take.
    Extensive,
}

/// The URLs of a flag, sorted and without duplicates, as in etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlList(pub(crate) Vec<Url>);

impl UrlList {
    /// Parses URLs separated by commas. An empty text means that the flag is not set.
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        if text.is_empty() {
            return Ok(Self(Vec::new()));
        }
        let mut urls = text
            .split(',')
            .map(Url::parse)
            .collect::<Result<Vec<_>, _>>()?;
        urls.sort();
        urls.dedup();
        Ok(Self(urls))
    }

    /// Returns the URLs, or `None` if the list is empty.
    pub fn into_given(self) -> Option<Vec<Url>> {
        Some(self.0).filter(|urls| !urls.is_empty())
    }
}
