//! Runs a test again in a network namespace of its own, where it may listen on all addresses, and replace files
//! such as `/etc/hosts`.

use std::{env, fs, path::Path, process::Command, thread};

use super::{programs, skip};

/// Environment variable that is set in the namespace.
const INSIDE: &str = "QUORATE_TEST_NAMESPACE";

/// Gives the host these addresses. The default route has the first one.
const SETUP: &str = r#"PATH=$PATH:/usr/sbin:/sbin && ip link set lo up &&
    for n in 1 2 3; do ip address add 10.9.0.$n/32 dev lo; done &&
    ip route add default dev lo src 10.9.0.1 && exec "$@""#;

/// Returns whether this is the namespace. If not, runs the calling test there.
pub(crate) fn is_in_namespace() -> bool {
    if env::var_os(INSIDE).is_some() {
        return true;
    }
    let inside = |program: &Path| {
        let mut command = Command::new("unshare");
        command.args([
            "--user",
            "--map-root-user",
            "--net",
            "--mount",
            "sh",
            "-c",
            SETUP,
            "sh",
        ]);
        command.arg(program).env(INSIDE, "1");
        command
    };
    if !inside("true".as_ref())
        .output()
        .is_ok_and(|it| it.status.success())
    {
        skip(
            "test with several addresses",
            "needs network namespaces and `ip`",
        );
        return false;
    }
    // Nothing can be downloaded in the namespace.
    programs().for_each(drop);
    let mut test = inside(&env::current_exe().expect("a path"));
    let output = test
        .args([
            "--exact",
            thread::current().name().expect("that of the test"),
        ])
        .output();
    let output = output.expect("started");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("ok. 1 passed"), "{said}");
    false
}

/// Gives `/etc/NAME` this content, only inside the namespace. The new file is kept in `directory`.
pub(crate) fn replace_system_file(directory: &Path, name: &str, content: &str) {
    assert!(env::var_os(INSIDE).is_some(), "this is not the namespace");
    let file = directory.join(name);
    fs::write(&file, content).expect("writable");
    let mut mount = Command::new("mount");
    mount
        .arg("--bind")
        .arg(file)
        .arg(Path::new("/etc").join(name));
    assert!(mount.status().expect("started").success(), "{mount:?}");
}
