//! Version numbers of the server.

/// The version of etcd that a member reports. Clients use it to choose features. It also decides how `Downgrade` is
/// answered. It is independent of the [cluster version](quorate_core::Version), by which members agree on formats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum EtcdVersion {
    #[default]
    #[value(name = "3.7.4")]
    #[expect(missing_docs, reason = "clap would show it in the help")]
    V3_7,
    #[value(name = "3.5.30")]
    #[expect(missing_docs, reason = "clap would show it in the help")]
    V3_5,
}

impl EtcdVersion {
    /// The version of a member. It has no suffix, because Patroni parses integers.
    pub fn server(self) -> &'static str {
        match self {
            Self::V3_7 => "3.7.4",
            Self::V3_5 => "3.5.30",
        }
    }

    /// The version of a cluster of such members.
    pub fn cluster(self) -> &'static str {
        match self {
            Self::V3_7 => "3.7.0",
            Self::V3_5 => "3.5.0",
        }
    }

    /// The version of their files, which 3.5 does not report.
    pub fn storage(self) -> Option<&'static str> {
        (self != Self::V3_5).then(|| self.cluster())
    }
}

/// The version of Quorate.
pub const QUORATE_VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit that the program was built from. `ci/package` sets it.
pub const COMMIT: Option<&str> = option_env!("QUORATE_GIT_SHA");

/// The output of `--version`, in the format of etcd, because tools parse the first line.
pub fn text(reported: EtcdVersion) -> String {
    format!(
        "etcd Version: {etcd}\n\
         Git SHA: {sha}\n\
         Rust Version: {rust}\n\
         OS/Arch: {os}/{arch}\n\
         Quorate Version: {QUORATE_VERSION}\n",
        etcd = reported.server(),
        sha = COMMIT.unwrap_or("Not provided"),
        rust = env!("CARGO_PKG_RUST_VERSION"),
        os = std::env::consts::OS,
        arch = go_arch(std::env::consts::ARCH),
    )
}

/// Converts the name of a CPU architecture to that used by Go, as in the output of etcd.
fn go_arch(arch: &str) -> &str {
    match arch {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_line_is_that_of_etcd() {
        let text = text(EtcdVersion::default());
        assert_eq!(text.lines().next(), Some("etcd Version: 3.7.4"));
        assert_eq!(text.lines().count(), 5);
        assert!(text.ends_with(&format!("Quorate Version: {QUORATE_VERSION}\n")));
    }
}
