//! The findings of the checks, as text or JSON.

use crate::fail::CommandResult;
use crate::global::Global;
use crate::output;
use serde_json::json;
use std::borrow::Cow;

/// The number of lines of one kind in the text output. `--json` has all of them.
const SHOWN_MAX: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Ok,
    Warning,
    Problem,
}
impl Level {
    fn name(self) -> &'static str {
        match self {
            Level::Ok => "ok",
            Level::Warning => "warning",
            Level::Problem => "problem",
        }
    }
}

/// The result of one check and its remedy.
#[derive(Debug)]
pub struct Finding {
    pub level: Level,
    pub subject: Cow<'static, str>,
    pub observation: String,
    pub advice: Option<String>,
}

#[derive(Default, Debug)]
pub struct Findings(pub Vec<Finding>);

impl Findings {
    pub fn add(
        &mut self,
        level: Level,
        about: impl Into<Cow<'static, str>>,
        seen: impl Into<String>,
        advice: Option<String>,
    ) {
        self.0.push(Finding { level, subject: about.into(), observation: seen.into(), advice });
    }
    pub fn ok(&mut self, about: &'static str, seen: impl Into<String>) {
        self.add(Level::Ok, about, seen, None);
    }
    pub fn warning(
        &mut self,
        about: &'static str,
        seen: impl Into<String>,
        advice: impl Into<String>,
    ) {
        self.add(Level::Warning, about, seen, Some(advice.into()));
    }
    pub fn problem(
        &mut self,
        about: &'static str,
        seen: impl Into<String>,
        advice: impl Into<String>,
    ) {
        self.add(Level::Problem, about, seen, Some(advice.into()));
    }
    pub fn count(&self, level: Level) -> usize {
        self.0.iter().filter(|f| f.level == level).count()
    }

    pub fn print(&self, global: &Global) -> CommandResult {
        let mut out = output::Out::stdout(global.json);
        if out.json {
            let row = |f: &Finding| {
                json!({
                    "level": f.level.name(),
                    "about": f.subject,
                    "seen": f.observation,
                    "advice": f.advice,
                })
            };
            out.value(&self.0.iter().map(row).collect())?;
            return out.flush();
        }

        let mut alike = 0;
        for (i, f) in self.0.iter().enumerate() {
            // One damaged disk produces the same finding for many partitions.
            let same = |other: Option<&Finding>| {
                other.is_some_and(|o| o.level == f.level && o.advice == f.advice)
            };
            alike = if i > 0 && same(self.0.get(i - 1)) { alike + 1 } else { 0 };
            if alike < SHOWN_MAX || f.level == Level::Ok {
                out.line(&format!("{:<8} {}: {}", f.level.name(), f.subject, f.observation))?;
            }

            if same(self.0.get(i + 1)) {
                continue;
            }
            if alike >= SHOWN_MAX && f.level != Level::Ok {
                out.line(&format!(
                    "{:<8} and {} more of this kind; --json has all of them",
                    "",
                    alike + 1 - SHOWN_MAX
                ))?;
            }
            if let Some(advice) = &f.advice {
                out.line(&format!("{:<8} {advice}", ""))?;
            }
        }

        if self.count(Level::Problem) == 0 {
            out.line(&format!("No problem was found, {} warning(s).", self.count(Level::Warning)))?;
        }
        out.flush()
    }

    /// The levels of the findings about one subject.
    #[cfg(test)]
    pub fn levels(&self, about: &str) -> Vec<Level> {
        self.0.iter().filter(|f| f.subject == about).map(|f| f.level).collect()
    }
}
