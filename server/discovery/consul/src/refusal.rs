//! Why a request is not answered.

/// An error, as the reader gets it. Where Consul has the same error, the text begins with Consul's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A parameter, or a part of the path.
    #[error("{0}")]
    Invalid(String),
    /// There is no user whose permissions apply.
    #[error("Permission denied: {0}")]
    Denied(String),
    /// The method is not GET or HEAD.
    #[error(
        "Quorate serves only the reading calls of Consul's API; register instances with `quorate register`, write \
         keys with `quorate kv`, and take locks with `etcdctl lock`"
    )]
    ReadOnly,
    /// The path is unknown.
    #[error(
        "Quorate does not have this call of Consul's API, and no sessions or service mesh; docs/develop/consul-api.md lists \
         the calls"
    )]
    UnknownCall,
    /// No keys are served.
    #[error(
        "this member serves no keys; start it with a --consul-kv-prefix that is not empty, such as /consul/"
    )]
    NoKeys,
    /// The request is for another data centre than this one.
    #[error("No path to datacenter: this is {0}; ask for that, or change --datacenter")]
    OtherDatacenter(String),
    /// The member has just started.
    #[error("No cluster leader: this member has not caught up yet; try again, or ask another one")]
    NotCaughtUp,
    /// The member may lack changes.
    #[error(
        "No cluster leader: ask another member, or accept what this one knows with ?stale, without ?max_stale or a \
         later ?index"
    )]
    NoLeader,
    /// The member stops.
    #[error("this member stops; ask another one")]
    Stopping,
    /// A value is damaged.
    #[error("a value cannot be read from the disk; ask another member")]
    Unreadable,
    /// As many queries wait as may.
    #[error("{0} blocking queries wait already; ask another member")]
    TooManyWaiters(usize),
    /// Other responses use all memory.
    #[error("other responses use up --memory-limit; try again, or ask another member")]
    NoMemory,
}

impl Refusal {
    /// The status of HTTP. It is never 404, which clients take for a missing key or node.
    pub fn status(&self) -> u16 {
        match self {
            Self::Invalid(_) => 400,
            Self::Denied(_) | Self::NoKeys => 403,
            Self::ReadOnly => 405,
            Self::TooManyWaiters(_) | Self::NoMemory => 429,
            Self::OtherDatacenter(_)
            | Self::NotCaughtUp
            | Self::NoLeader
            | Self::Stopping
            | Self::Unreadable => 500,
            Self::UnknownCall => 501,
        }
    }
}
