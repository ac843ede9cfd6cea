//! Hides the passwords in flags wherever the flags are shown.

/// Stands for a password.
const HIDDEN: &str = "(hidden)";

/// Returns the value of a flag as it may be shown. The name of the flag has no dashes in front.
pub(super) fn shown(flag: &str, value: &str) -> String {
    match (flag, value.split_once(':')) {
        ("discovery-password", _) if !value.is_empty() => HIDDEN.to_owned(),
        ("discovery-user", Some((name, _))) => format!("{name}:{HIDDEN}"),
        _ => without_user(value).unwrap_or_else(|| value.to_owned()),
    }
}

/// Hides the user and the password in a URL, such as that of a proxy. A key of S3 may contain slashes.
fn without_user(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let (user, rest) = rest.rsplit_once('@')?;
    user.contains(':')
        .then(|| format!("{scheme}://{HIDDEN}@{rest}"))
}

/// Returns a command line as it may be shown. A value follows its flag after `=`, or as the next argument.
pub fn without_passwords(arguments: &[String]) -> Vec<String> {
    let mut before = "";
    let hide = |argument: &'_ String, before: &str| match argument.split_once('=') {
        Some((flag, value)) if flag.starts_with('-') && shown(before, argument) == *argument => {
            format!("{flag}={}", shown(flag.trim_start_matches('-'), value))
        }
        _ => shown(before, argument),
    };
    let mut all = Vec::new();
    for argument in arguments {
        all.push(hide(argument, before));
        before = argument.trim_start_matches('-');
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden_in_every_spelling() {
        for (given, expected) in [
            ("--discovery-password=p=q", "--discovery-password=(hidden)"),
            (
                "-discovery-password -p=q --name a",
                "-discovery-password (hidden) --name a",
            ),
            ("--discovery-user u:p", "--discovery-user u:(hidden)"),
            (
                "--discovery-proxy=http://u:p@h:1",
                "--discovery-proxy=http://(hidden)@h:1",
            ),
            (
                "--backup-to s3://k:s/t@b/c",
                "--backup-to s3://(hidden)@b/c",
            ),
            ("-discovery-user=u:p", "-discovery-user=u:(hidden)"),
            (
                "--discovery-user=u --name=a:b",
                "--discovery-user=u --name=a:b",
            ),
        ] {
            let arguments: Vec<String> = given.split(' ').map(str::to_owned).collect();
            assert_eq!(without_passwords(&arguments).join(" "), expected);
        }
    }
}
