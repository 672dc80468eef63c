//! Stops a program of release 0.5.0 or earlier whose strings have changed their meaning.

use crate::run::deploy::target::ObservedState;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::expr::functions::spellings::CHANGED;
use wellhead_streams_plan::Checked;

impl ObservedState {
    pub fn check_spellings(&self, program: &Checked) -> Result<()> {
        let is_earlier = match &self.active {
            Some(active) => !active.has_postgres_strings,
            None => self.has_state(),
        };
        if !is_earlier {
            return Ok(());
        }

        let plan = program.plan.to_json();
        let used =
            CHANGED.iter().filter(|(name, ..)| plan.contains(&format!(r#""name":"{name}""#)));
        let remedies: Vec<_> = used.map(|(_, new, old)| format!("{old} for {new}")).collect();
        if remedies.is_empty() {
            return Ok(());
        }
        Err(Error::new(
            Code::STATE,
            format!(
                "the application was deployed before Wellhead 0.6.0, and the strings of its \
                 builders now have PostgreSQL's meaning. To continue with the earlier results, \
                 write {}. See docs/upgrade/from-0.5.md",
                remedies.join("; ")
            ),
        ))
    }
}
