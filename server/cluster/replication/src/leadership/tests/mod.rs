//! Runs the scripts in `testdata/leadership`, whose README explains their commands.

mod properties;
mod world;

use std::{fs, path::Path};

use self::world::World;

/// Returns the script with the output of each command in place of the expected one.
fn run(script: &str) -> String {
    let (mut world, mut result) = (World::new(|max| max / 2), String::new());
    for line in script.lines().filter(|line| !line.starts_with('>')) {
        result += &format!("{line}\n");
        if !line.is_empty() && !line.starts_with('#') {
            for output in world.execute(line) {
                result += &format!("> {output}\n");
            }
        }
    }
    result
}

#[test]
fn the_scripts_show_what_the_machine_does() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/leadership");
    let paths = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    let paths: Vec<_> = paths
        .filter(|it| it.extension().unwrap() == "txt")
        .collect();
    assert!(!paths.is_empty());
    for path in paths {
        let script = fs::read_to_string(&path).unwrap();
        let found = run(&script);
        if std::env::var_os("UPDATE_SCRIPTS").is_some() {
            fs::write(&path, &found).unwrap();
            continue;
        }
        for (number, (expected, found)) in (1..).zip(script.lines().zip(found.lines())) {
            assert_eq!(found, expected, "{}:{number}", path.display());
        }
        assert_eq!(found, script, "the end of {}", path.display());
    }
}
