//! The warnings and the first error of one execution of a program.

use crate::wait::lock;
use std::collections::HashSet;
use std::sync::{Mutex, OnceLock};
use wellhead::streams::run::DroppedRecords;
use wellhead::streams::run::dropped::{DropReason, Example};
use wellhead_base::Error;
use wellhead_query::Program;
use wellhead_query::warnings::QueryWarnings;

#[derive(Default)]
pub struct Run {
    pub warnings: QueryWarnings,
    /// A data frame can run again, and logs its warnings, since nothing follows its rows.
    pub is_data_frame: bool,
    /// DataFusion passes on only the text of an error.
    pub error: OnceLock<Error>,
    logged: Mutex<HashSet<String>>,
}

impl Run {
    pub fn new(program: &Program, is_data_frame: bool) -> Run {
        let mut warnings = program.warnings.clone();
        if is_data_frame {
            warnings = QueryWarnings::default();
            warnings.add_failures(program.warnings.failures());
        }
        Run { warnings, is_data_frame, ..Run::default() }
    }

    pub fn fail(&self, error: &Error) -> &Error {
        self.error.get_or_init(|| error.clone())
    }

    /// Those of one topic, or of all inputs.
    pub fn dropped_records(&self, topic: Option<&str>) -> DroppedRecords {
        let mut dropped = DroppedRecords::default();
        for rows in self.warnings.all().iter().filter(|u| topic.is_none_or(|t| t == u.topic)) {
            let is_record = rows.partition >= 0;
            dropped.add(DropReason::Unreadable, &rows.topic, rows.count, || Example {
                partition: is_record.then_some(rows.partition),
                offset: is_record.then_some(rows.offset),
                line: (!is_record).then_some(rows.offset as u64),
                reason: rows.why.clone(),
            });
        }
        dropped
    }

    pub fn log_once(&self, line: &str) {
        if self.is_data_frame && lock(&self.logged).insert(line.to_owned()) {
            tracing::warn!("{line}");
        }
    }

    pub fn log_failures(&self) {
        for failure in self.warnings.failures().iter() {
            let (kind, example) = (failure.kind.name(), &failure.example);
            self.log_once(&format!("{kind}: {example}; dropped_records() has the count"));
        }
    }
}
