//! The health of stored queries, sinks and queues, for `cluster status` and `doctor`. It covers
//! those that the user may see.

use serde_json::{Value, json};
use std::time::Duration;
use wellhead::admin::SharePartitionOffset;
use wellhead::{Admin, Code, Error};
use wellhead_session::stored::Client;

/// Bounds each request, since its node may be frozen.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct ApplicationHealth {
    /// The number of queries, sinks and queues that were checked.
    pub checked: usize,
    /// Empty if all is well.
    pub findings: Vec<Finding>,
}

pub struct Finding {
    /// Otherwise it may be intended, or pass by itself.
    pub is_failure: bool,
    /// Such as `sink orders`.
    pub subject: String,
    /// The rest of a sentence about the subject.
    pub what: String,
    pub advice: String,
}

impl ApplicationHealth {
    pub fn fetch(admin: &Admin, timeout: Duration) -> ApplicationHealth {
        let (mut health, timeout) = (Self::default(), timeout.min(REQUEST_TIMEOUT));
        match Client::from_admin(admin.clone()).describe_queries(timeout) {
            Ok(queries) => queries.iter().for_each(|query| health.add_query(query)),
            Err(error) => health.add_unchecked("state of stored queries", &error),
        }
        if let Err(error) = health.add_queues(admin, timeout) {
            health.add_unchecked("state of queues", &error);
        }
        health
    }

    pub fn to_json(&self) -> Value {
        let finding = |Finding { is_failure, subject, what, .. }: &Finding| json!({"subject": subject, "finding": what, "failed": is_failure});
        let findings: Vec<_> = self.findings.iter().map(finding).collect();
        json!({"checked": self.checked, "findings": findings})
    }

    fn add_query(&mut self, row: &Value) {
        self.checked += 1;
        let text = |column: &str| row[column].as_str().unwrap_or_default();
        let (kind, show) = if row.get("destination").is_some() {
            ("sink", "SHOW SINKS")
        } else {
            ("query", "SHOW QUERIES")
        };
        let (name, error) = (text("name"), row["error"].as_str());
        let cause = error.map_or_default(|error| format!(": {}", error.trim_end_matches('.')));
        let subject = format!("{kind} {name}");

        let stale = format!("Its results are out of date. {show} has its state.");
        let finding = match text("state") {
            "failed" | "parked" => Some((true, format!("has failed{cause}"), stale)),
            "waiting" | "pending" if error.is_some() => {
                Some((true, format!("is stalled{cause}"), stale))
            }
            "paused" => {
                let advice = format!("Retention keeps its input until you run RESUME {name}.");
                Some((false, "is paused".to_owned(), advice))
            }
            "running" if row["is_behind"] == true => {
                Some((false, "is behind its input".to_owned(), stale))
            }
            "running" => None,
            state => Some((false, format!("is {state}{cause}"), stale)),
        };
        if let Some((is_failure, what, advice)) = finding {
            self.add(is_failure, &subject, what, advice);
        }

        if let Some(letters @ 1..) = row["dead_letters"].as_u64() {
            let advice = format!("Its results lack them. Remove the cause, and run REPLAY {name}.");
            self.add(false, &subject, format!("has {letters} dead letter(s)"), advice);
        }
    }

    fn add_queues(&mut self, admin: &Admin, timeout: Duration) -> Result<(), Error> {
        let (groups, mut errors) = admin.list_groups(&[], &["share"], timeout)?;
        for group in groups.iter().filter(|group| group.group_type.eq_ignore_ascii_case("share")) {
            let partitions = admin.list_share_group_offsets(&group.group_id, timeout)?;
            self.add_queue(&group.group_id, group.state.eq_ignore_ascii_case("empty"), &partitions);
        }
        errors.pop().map_or(Ok(()), Err)
    }

    fn add_queue(&mut self, name: &str, lacks_workers: bool, partitions: &[SharePartitionOffset]) {
        self.checked += 1;
        let subject = format!("queue {name}");
        let total = |count: fn(&SharePartitionOffset) -> Option<i64>| -> i64 {
            partitions.iter().filter_map(count).sum()
        };
        let describe = format!("Run `wellhead group describe {name}`.");

        let (waiting, pending) = (total(|p| p.waiting), total(|p| p.dead_letter_pending));
        let due = total(|p| p.lag) - waiting - pending;
        if lacks_workers && due > 0 {
            let what = format!("has {due} job(s) that are due, and no worker");
            self.add(false, &subject, what, "Start its workers.".to_owned());
        }
        if pending > 0 {
            let what = format!("has {pending} failed job(s) without a dead letter yet");
            self.add(false, &subject, what, describe.clone());
        }
        if let lost @ 1.. = total(|p| p.lost) {
            let what = format!("has lost {lost} unfinished job(s) to retention or a deletion");
            self.add(false, &subject, what, describe.clone());
        }
        if let Some(error) = partitions.iter().find_map(|p| p.error.as_ref()) {
            self.add(true, &subject, format!("is unavailable: {}", error.message()), describe);
        }
    }

    /// A cluster that lacks the feature has nothing to check.
    fn add_unchecked(&mut self, subject: &str, error: &Error) {
        if !matches!(error.code, Code::UNSUPPORTED_FEATURE | Code::UNSUPPORTED_VERSION) {
            let advice = match error.sql_state() {
                wellhead_base::SqlState::CannotConnectNow => "Check again after the upgrade.",
                _ => "Check again when all nodes respond, as a user who may see it.",
            };
            self.add(false, subject, format!("is unknown: {}", error.message()), advice.to_owned());
        }
    }

    fn add(&mut self, is_failure: bool, subject: &str, what: String, advice: String) {
        self.findings.push(Finding { is_failure, subject: subject.to_owned(), what, advice });
    }
}
