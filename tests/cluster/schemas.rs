//! A schema registry workload. An id must identify the same schema on every node, permanently.

use crate::{STUCK, until};
use wellhead_client::{Admin, PartitionMetadata};
use wellhead_net::http::{HttpEndpoint, HttpRequest};

/// The status and body of an answer; None without one.
pub fn ask(url: &str, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
    let headers = &[("Content-Type", "application/json")];
    let place = HttpEndpoint::parse(url).expect("an address");
    let response = place.request(&HttpRequest { method, path, headers, body }, None).ok()?;
    Some((response.status, String::from_utf8(response.body).expect("text")))
}

fn schema(name: &str) -> String {
    format!(r#"{{"type":"fixed","name":"{name}","size":1}}"#)
}

/// Registers the named schema under a subject of that name. Returns its id or the error.
pub fn register(url: &str, name: &str) -> Result<i32, String> {
    let body = format!("{{\"schema\":{:?}}}", schema(name));
    let reply = ask(url, "POST", &format!("/subjects/{name}/versions"), &body);
    let id = |text: &str| text.strip_prefix("{\"id\":")?.split(',').next()?.parse().ok();
    reply.as_ref().and_then(|(_, text)| id(text)).ok_or_else(|| format!("{reply:?}"))
}

/// This node knows the schema by its id, and as its subject's only version.
pub fn knows(url: &str, name: &str, id: i32) {
    let get = |path: String| {
        // A time without a leader is no answer, and a busy machine may make it long.
        until(&path, || ask(url, "GET", &path, "").filter(|reply| reply.0 != 500))
    };
    assert_eq!(get(format!("/schemas/ids/{id}/schema")), (200, schema(name)), "at {url}");
    assert_eq!(get(format!("/subjects/{name}/versions")), (200, "[1]".into()), "at {url}");
}

/// Waits until the registry's topic has a leader and so many replicas in sync.
pub fn in_sync(admin: &Admin, replicas: usize) -> PartitionMetadata {
    until(&format!("the schemas have {replicas} replicas in sync"), || {
        let mut response = admin.metadata(Some("_schemas"), STUCK).ok()?;
        let partition = response.topics.pop()?.partitions.pop()?;
        (partition.leader >= 0 && partition.isr.len() == replicas).then_some(partition)
    })
}
