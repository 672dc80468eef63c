//! `wellhead txn`: lists, describes and aborts transactions (KIP-664).

use crate::args::txn::{STATES, Txn};
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use crate::output::Out;
use crate::stderr::note;
use crate::topic;
use serde_json::{Value, json};
use wellhead::admin::{ProducerState, TransactionDescription};
use wellhead::streams::expr::format_millis;
use wellhead::{Admin, Code, TopicPartition};

pub fn run(global: &Global, command: Txn) -> CommandResult {
    let cluster = Cluster::new(global);
    let mut tool = TxnTool { admin: cluster.admin()?, cluster, out: Out::stdout(global.json) };
    match command {
        Txn::List { topic: Some(topic), .. } => tool.list_open(&topic),
        Txn::List { state, .. } => tool.list(&state),
        Txn::Describe { ids } => tool.describe(&ids),
        Txn::Abort {
            topic: Some(topic), partition: Some(p), start_offset: Some(offset), ..
        } => tool.abort_hanging(TopicPartition::new(topic, p), offset),
        Txn::Abort { id, .. } => tool.abort(&id.unwrap_or_default()),
    }?;
    tool.out.flush()
}

struct TxnTool {
    cluster: Cluster,
    admin: Admin,
    out: Out,
}

/// A transaction that has no marker in one partition.
struct OpenTransaction {
    tp: TopicPartition,
    start_offset: i64,
    producer: ProducerState,
    /// Its transactional id and state. None if it is hanging.
    owner: Option<(String, String)>,
}

impl TxnTool {
    fn list(&mut self, states: &[String]) -> CommandResult {
        let wanted = |state: &&str| states.iter().any(|s| s.eq_ignore_ascii_case(state));
        let states: Vec<&str> = STATES.into_iter().filter(wanted).collect();
        let listed = self.admin.list_transactions(&states, &[], None, self.cluster.timeout);
        let (mut listed, errors) = listed.map_err(|e| self.cluster.failure(&e))?;
        for e in &errors {
            note(format_args!("not all coordinators responded: {}", e.message()));
        }
        listed.sort_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
        let rows = listed.iter().map(|t| {
            [
                json!(t.transactional_id),
                json!(t.state),
                json!(t.producer_id),
                json!(t.coordinator_id),
            ]
        });
        self.print_rows(["transactional_id", "state", "producer_id", "coordinator"], rows)
    }

    fn list_open(&mut self, name: &str) -> CommandResult {
        let found = topic::one(&self.cluster, &self.admin, name)?;
        let partitions: Vec<_> =
            found.partitions.iter().map(|p| TopicPartition::new(name, p.id)).collect();
        let rows = self.open_with_owners(&partitions)?.into_iter().map(|open| {
            let (id, state) = open.owner.unzip();
            [
                json!(open.tp.partition),
                json!(open.start_offset),
                json!(open.producer.producer_id),
                json!(id),
                json!(state.as_deref().unwrap_or("Hanging")),
            ]
        });
        self.print_rows(
            ["partition", "start_offset", "producer_id", "transactional_id", "state"],
            rows,
        )
    }

    fn describe(&mut self, ids: &[String]) -> CommandResult {
        let mut values = Vec::new();
        for id in ids {
            let mut t = self.description(id)?;
            t.partitions.sort();
            if self.out.json {
                let partitions: Value =
                    t.partitions.iter().map(|tp| json!([&*tp.topic, tp.partition])).collect();
                values.push(json!({
                    "transactional_id": id,
                    "state": t.state,
                    "producer_id": t.producer_id,
                    "producer_epoch": t.producer_epoch,
                    "timeout_ms": t.timeout_ms,
                    "start_time_ms": t.start_time_ms,
                    "coordinator": t.coordinator_id,
                    "partitions": partitions,
                }));
                continue;
            }
            let started = t.start_time_ms.and_then(format_millis);
            self.out.line(&format!(
                "{id}: {}, producer {}, epoch {}, coordinator {}, timeout {} ms{}",
                t.state,
                t.producer_id,
                t.producer_epoch,
                t.coordinator_id,
                t.timeout_ms,
                started.map_or_default(|time| format!(", started {time}"))
            ))?;
            if !t.partitions.is_empty() {
                let rows = t.partitions.iter().map(|tp| [json!(&*tp.topic), json!(tp.partition)]);
                self.print_rows(["topic", "partition"], rows)?;
            }
        }
        if self.out.json { self.out.one_or_many(values) } else { Ok(()) }
    }

    fn abort(&mut self, id: &str) -> CommandResult {
        let state = self.description(id)?.state;
        if state != "Ongoing" {
            let hint = if state.starts_with("Prepare") {
                "Its outcome is decided. It ends once all its partitions are available."
            } else {
                "`wellhead txn list --state Ongoing` shows those that can be aborted."
            };
            let message = format!("{id} has no ongoing transaction: its state is {state}");
            return Err(Failure::new(message).hint(hint));
        }
        let outcomes = self.admin.fence_producers(&[id], self.cluster.timeout);
        let fenced = outcomes.and_then(|all| all.into_iter().try_for_each(|(_, outcome)| outcome));
        fenced.map_err(|e| self.cluster.failure(&e))?;
        if self.out.json {
            return self.out.value(&json!({ "transactional_id": id, "fenced": true }));
        }
        self.out.line(&format!("Fenced {id}, and aborted what it had not committed."))
    }

    fn abort_hanging(&mut self, tp: TopicPartition, start_offset: i64) -> CommandResult {
        let open = self.open_with_owners(std::slice::from_ref(&tp))?;
        let Some(open) = open.into_iter().find(|open| open.start_offset == start_offset) else {
            let message = format!("No open transaction starts at offset {start_offset} of {tp}");
            let hint = format!("`wellhead txn list --topic {}` shows them.", tp.topic);
            return Err(Failure::new(message).hint(hint));
        };
        if let Some((id, _)) = open.owner {
            let message = format!("The transaction is not hanging: it belongs to {id}");
            let hint = format!("`wellhead txn abort {id}` aborts it in all its partitions.");
            return Err(Failure::new(message).hint(hint));
        }
        let (p, timeout) = (open.producer, self.cluster.timeout);
        let coordinator_epoch = p.coordinator_epoch.max(0);
        self.admin
            .abort_transaction(&tp, p.producer_id, p.producer_epoch, coordinator_epoch, timeout)
            .map_err(|e| self.cluster.failure(&e))?;
        if self.out.json {
            return self.out.value(&json!({ "producer_id": p.producer_id, "aborted": true }));
        }
        self.out.line(&format!("Aborted the transaction at offset {start_offset} of {tp}."))
    }

    fn description(&self, id: &str) -> Result<TransactionDescription> {
        let outcomes = self.admin.describe_transactions(&[id], self.cluster.timeout);
        match outcomes.map_err(|e| self.cluster.failure(&e))?.pop() {
            Some((_, Ok(description))) => Ok(description),
            Some((_, Err(e))) if e.code != Code::TRANSACTIONAL_ID_NOT_FOUND => {
                Err(self.cluster.failure(&e))
            }
            _ => Err(Failure::new(format!("There is no transactional id \"{id}\""))
                .hint("`wellhead txn list` shows them.")),
        }
    }

    /// Fails unless all coordinators respond, since a transaction would wrongly seem to hang.
    fn open_with_owners(&self, partitions: &[TopicPartition]) -> Result<Vec<OpenTransaction>> {
        let mut all = self.open_transactions(partitions)?;
        if all.is_empty() {
            return Ok(all);
        }
        let producer_ids: Vec<i64> = all.iter().map(|open| open.producer.producer_id).collect();
        let listed = self.admin.list_transactions(&[], &producer_ids, None, self.cluster.timeout);
        let listed = listed.and_then(|(listed, mut errors)| errors.pop().map_or(Ok(listed), Err));
        for listing in listed.map_err(|e| self.cluster.failure(&e))? {
            let t = self.description(&listing.transactional_id)?;
            for open in all.iter_mut().filter(|open| open.producer.producer_id == t.producer_id) {
                if t.partitions.contains(&open.tp) || t.state.starts_with("Prepare") {
                    open.owner = Some((listing.transactional_id.clone(), t.state.clone()));
                }
            }
        }
        // A transaction that ended during the queries has no owner either.
        let still_open = self.open_transactions(partitions)?;
        all.retain(|open| {
            let same = |o: &OpenTransaction| o.tp == open.tp && o.start_offset == open.start_offset;
            open.owner.is_some() || still_open.iter().any(same)
        });
        Ok(all)
    }

    fn open_transactions(&self, partitions: &[TopicPartition]) -> Result<Vec<OpenTransaction>> {
        let (Self { cluster, admin, .. }, mut open) = (self, Vec::new());
        let described = admin.describe_producers(partitions, cluster.timeout);
        for (tp, producers) in described.map_err(|e| cluster.failure(&e))? {
            for producer in producers.map_err(|e| cluster.failure(&e))? {
                if let Some(start_offset) = producer.transaction_start_offset {
                    let tp = tp.clone();
                    open.push(OpenTransaction { tp, start_offset, producer, owner: None });
                }
            }
        }
        open.sort_by_key(|open| (open.tp.partition, open.start_offset));
        Ok(open)
    }

    /// Prints a table, or a JSON array of objects with these keys.
    fn print_rows<const N: usize>(
        &mut self,
        keys: [&str; N],
        rows: impl Iterator<Item = [Value; N]>,
    ) -> CommandResult {
        if self.out.json {
            let object = |row: [Value; N]| keys.into_iter().zip(row).collect::<Value>();
            return self.out.value(&rows.map(object).collect());
        }
        let cell = |value| match value {
            Value::Null => "-".to_owned(),
            Value::String(text) => text,
            other => other.to_string(),
        };
        let head = keys.map(|key| key.to_uppercase().replace('_', "-"));
        let rows: Vec<Vec<String>> = rows.map(|row| row.map(cell).into()).collect();
        self.out.table(&head.each_ref().map(String::as_str), &rows)
    }
}
