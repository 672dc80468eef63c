//! Queues (share groups) and their dead letters.

use super::consumers;
use crate::request::{Request, single};
use crate::session::TIMEOUT;
use serde::Deserialize;
use serde_json::{Value, json};
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::RedriveOptions;

pub fn list(request: &Request<'_>) -> Result<Value> {
    let mut queues = consumers::listings(request)?;
    queues.retain(consumers::is_queue);
    let all = consumers::for_each(request, &queues, |queue| partitions(request, &queue.group_id));
    let rows = queues.iter().zip(all).map(|(queue, partitions)| {
        json!({ "name": queue.group_id, "state": queue.state, "partitions": partitions })
    });
    Ok(json!({ "queues": rows.collect::<Value>() }))
}

pub fn describe(request: &Request<'_>) -> Result<Value> {
    let name = request.name()?;
    let group = single(request.admin().describe_groups(&[&name], TIMEOUT))?;
    if group.state == "Dead" {
        return Err(Error::new(Code::GROUP_ID_NOT_FOUND, format!("there is no queue {name}")));
    }
    let topic = request.optional("Dead letters", request.admin().dead_letter_topic(&name, TIMEOUT));
    Ok(json!({
        "name": name,
        "state": group.state,
        "members": group.members.iter().map(consumers::member_json).collect::<Value>(),
        "partitions": partitions(request, &name)?,
        "dead_letters_known": topic.is_some(),
        "dead_letter_topic": topic,
    }))
}

fn partitions(request: &Request<'_>, group: &str) -> Result<Vec<Value>> {
    let rows = request.admin().list_share_group_offsets(group, TIMEOUT)?.into_iter().map(|p| {
        let warnings = p.warnings.iter().map(String::as_str);
        for warning in warnings.chain(p.error.as_ref().map(Error::message)) {
            request.warn(format!("{group}, {}: {warning}", p.partition));
        }
        json!({
            "topic": &*p.partition.topic,
            "partition": p.partition.partition,
            "start": p.start_offset,
            "lag": p.lag,
            "in_flight": p.in_flight,
            "waiting": p.waiting,
            "dead_lettered": p.dead_lettered,
            "discarded": p.discarded,
            "lost": p.lost,
        })
    });
    Ok(rows.collect())
}

pub fn redrive(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Redrive {
        name: String,
        dry_run: bool,
        max_records: u64,
    }
    let Redrive { name, dry_run, max_records } = request.args()?;
    let mut options = RedriveOptions::default();
    (options.dry_run, options.max_records) = (dry_run, Some(max_records));
    let report = request.admin().redrive(&name, &options, TIMEOUT)?;
    Ok(json!({
        "redriven": report.redriven,
        "duplicates": report.duplicates,
        "unrecoverable": report.unrecoverable,
    }))
}
