//! Version numbers of the server.

/// The etcd version whose API is provided. Clients use it to decide which features are available.
pub const ETCD_VERSION: &str = "3.5.30";

/// The version of Quorate.
pub const QUORATE_VERSION: &str = env!("CARGO_PKG_VERSION");

/// The output of `--version`, in the format of etcd, because tools parse the first line.
pub fn text() -> String {
    format!(
        "etcd Version: {ETCD_VERSION}\n\
         Git SHA: {sha}\n\
         Rust Version: {rust}\n\
         OS/Arch: {os}/{arch}\n\
         Quorate Version: {QUORATE_VERSION}\n",
        sha = option_env!("QUORATE_GIT_SHA").unwrap_or("Not provided"),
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
    fn newest_cluster_version_has_this_api() {
        let version = quorate_core::Version::LATEST.of_api().to_string();
        let api = version.strip_suffix('0').expect("it ends with 0");
        assert!(ETCD_VERSION.starts_with(api));
    }

    #[test]
    fn first_line_is_that_of_etcd() {
        let text = text();
        assert_eq!(text.lines().next(), Some("etcd Version: 3.5.30"));
        assert_eq!(text.lines().count(), 5);
        assert!(text.ends_with(&format!("Quorate Version: {QUORATE_VERSION}\n")));
    }
}
