//! The rules. `cases.txt` has violations of each.

mod bans;
mod citations;
mod crates;
mod log_codes;
mod modules;
mod oracles;
pub(super) mod size;
mod texts;

use super::{Report, Tree};

type Check = fn(&Tree, Report<'_>);

pub(super) const RULES: &[(&str, Check)] = &[
    ("core is pure", bans::impure_core),
    ("core has few dependencies", bans::core_dependencies),
    ("dependencies point down", crates::upward_dependencies),
    ("dependencies are used", crates::unused_dependencies),
    ("openraft stays in its module", bans::openraft),
    ("madsim stays in the seams", bans::madsim),
    ("simulated code is deterministic", bans::nondeterminism),
    ("select is biased", bans::unbiased_select),
    ("files belong to a crate", modules::undeclared_files),
    ("server modules have no cycles", modules::server_cycles),
    ("files are short", size::too_long_files),
    ("functions are short", size::too_long_functions),
    ("no unfinished work", texts::unfinished_work),
    ("oracles are listed and tested", oracles::untested),
    ("warnings have a code", log_codes::unexplained),
    ("crates have a README", texts::missing_readmes),
    ("links resolve", texts::broken_links),
    ("cited sections exist", citations::missing_sections),
    ("no machine-specific paths", texts::machine_paths),
];
