//! Checks the rule behind linearizable reads and keep-alives: a member confirms one only if it was in the
//! leader's term after that began, as shown by its answer to a later request, or by its own request for
//! the read.
//!
//! A broken rule gives a wrong answer only if another leader has just been elected. This oracle needs no
//! such coincidence.

use super::{Finding, seconds};
use crate::history::{History, Told};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    for (record, at_ns, member, told) in history.reports() {
        let basis = match *told {
            Told::Confirms { witnesses, voters } if witnesses <= voters / 2 => {
                format!("only {witnesses} of {voters} voters had shown their term since it began")
            }
            Told::Relies { is_later: false } => {
                "it had asked the leader before it began".to_owned()
            }
            _ => continue,
        };
        let at = seconds(at_ns);
        let text = format!("n{member} confirmed a read or a keep-alive at {at}, but {basis}");
        return Finding::err(text, [record]);
    }
    Ok(())
}
