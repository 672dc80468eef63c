//! Checks the listeners, and the cluster as a client sees it.

use super::report::Findings;
use crate::address::{host, is_loopback, is_wildcard, try_connect};
use crate::application_health::{ApplicationHealth, Finding};
use crate::connect::Cluster;
use crate::fail::Failure;
use crate::global::Global;
use std::collections::BTreeMap;
use std::net::ToSocketAddrs;
use std::panic::resume_unwind;
use std::thread;
use std::time::{Duration, Instant};
use wellhead::admin::{ConfigResource, ResourceType};
use wellhead::{Admin, Code, Error, Metadata};

/// The longest wait for one of several nodes.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

pub fn listeners(
    found: &mut Findings,
    listeners: &str,
    advertised: Option<&str>,
    properties: &[(String, String)],
) {
    let open = listeners.split(',').map(str::trim).find(|l| !is_loopback(host(l)));
    match wellhead::Broker::listener_warnings(properties) {
        Ok(warnings) if warnings.is_empty() => {
            let who =
                if open.is_some() { "other hosts must authenticate" } else { "this machine alone" };
            found.ok("listeners", format!("{listeners}: {who}"));
        }
        Ok(warnings) => {
            for warning in warnings {
                found.warning("listeners", warning, "See docs/guides/tls.md.");
            }
        }
        Err(e) => found.warning("listeners", e.to_string(), "Correct this to have them checked."),
    }
    for a in advertised.into_iter().flat_map(|a| a.split(',')).map(str::trim) {
        if is_wildcard(host(a)) {
            found.problem(
                "advertised.listeners",
                format!("{a} is a wildcard address, to which clients cannot connect"),
                "Name the host as clients reach it.",
            );
        } else if open.is_some() && is_loopback(host(a)) {
            let advice = "Clients on other machines would connect to themselves. Name the host as they \
                 reach it, or remove the property.";
            found.problem(
                "advertised.listeners",
                format!("{a} is each client's own machine"),
                advice,
            );
        }
    }
}

pub fn cluster(found: &mut Findings, global: &Global) {
    const ABOUT: &str = "broker";
    let cluster = Cluster::new(global);
    let asked = global.bootstrap.is_some() || std::env::var_os("WELLHEAD_BOOTSTRAP").is_some();
    if let Err(e) = cluster.check_reachable() {
        return if asked {
            found.problem(ABOUT, e.to_string(), "Is it running, and is this its address?");
        } else {
            found.ok(
                ABOUT,
                format!("none at {}; check another with -b HOST:PORT", cluster.bootstrap),
            );
        };
    }

    let mut advice = "The listener there is not a Kafka-protocol broker, or requires TLS.";
    let answered = cluster.admin().and_then(|admin| {
        let begun = Instant::now();
        let metadata = admin.metadata(None, cluster.timeout).map_err(|e| {
            if e.code == Code::AUTHENTICATION {
                advice = "Check the user, the password and the mechanism.";
            }
            cluster.failure(&e)
        })?;
        Ok((admin, metadata, begun.elapsed()))
    });
    let (admin, metadata, took) = match answered {
        Ok(all) => all,
        Err(e) => return found.problem(ABOUT, e.to_string(), advice),
    };

    found.ok(
        ABOUT,
        format!(
            "{} answers in {:.1} ms: {} broker(s), {} topic(s)",
            cluster.bootstrap,
            took.as_secs_f64() * 1e3,
            metadata.brokers.len(),
            metadata.topics.len()
        ),
    );

    cluster_ids(found, &cluster);
    advertised(found, &cluster, &admin, &metadata);
    controller(found, &metadata);
    partitions(found, &metadata);
    single_replicas(found, &metadata);
    applications(found, &cluster, &admin);
    super::tier::check(found, &admin, &metadata, cluster.timeout);
    durability(found, &cluster, &admin, responsive_broker(&metadata));
}

/// The broker that returned the metadata. The client cannot identify it if the bootstrap address
/// is not the advertised one, such as `localhost` for `127.0.0.1`; the controller stands in then.
fn responsive_broker(metadata: &Metadata) -> i32 {
    let brokers = &metadata.brokers;
    let origin = brokers.iter().find(|b| **b == metadata.originating_broker);
    let controller = brokers.iter().find(|b| b.id == metadata.controller_id);
    origin.or(controller).or(brokers.first()).map_or(metadata.controller_id, |b| b.id)
}

/// Checks that all bootstrap addresses belong to one cluster.
fn cluster_ids(found: &mut Findings, cluster: &Cluster) {
    let addresses = cluster.addresses();
    if addresses.len() < 2 {
        return;
    }
    let describe = |address: &str| -> Result<_, Failure> {
        let mut one = cluster.clone();
        address.clone_into(&mut one.bootstrap);
        one.timeout = one.timeout.min(NODE_TIMEOUT);
        Ok(one.admin()?.describe_cluster(one.timeout)?)
    };
    // Concurrently, so that the timeouts of unresponsive addresses do not add up.
    let responses: Vec<_> = thread::scope(|scope| {
        let probes: Vec<_> = addresses.iter().map(|a| scope.spawn(|| describe(a))).collect();
        probes.into_iter().map(|probe| probe.join().unwrap_or_else(|e| resume_unwind(e))).collect()
    });
    let mut by_id: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (address, response) in addresses.into_iter().zip(responses) {
        match response {
            Ok(described) => by_id.entry(described.cluster_id).or_default().push(address),
            Err(e) => found.warning(
                "cluster id",
                format!("{address} was not checked: {e}"),
                "It may belong to another cluster. Check again when it responds.",
            ),
        }
    }
    if by_id.len() > 1 {
        let each: Vec<_> =
            by_id.iter().map(|(id, at)| format!("{id} at {}", at.join(", "))).collect();
        found.problem(
            "cluster id",
            format!("{} different clusters answer: {}", each.len(), each.join("; ")),
            "Clients write to whichever answers first. Correct the addresses, or stop the node \
             that founded a cluster of its own, save its records, and let it join with an empty \
             directory.",
        );
    }
}

/// Checks that each broker is reachable at its advertised address.
fn advertised(found: &mut Findings, cluster: &Cluster, admin: &Admin, metadata: &Metadata) {
    let far =
        !cluster.addresses().iter().all(|a| is_loopback(host(a)) || a.starts_with("embedded:"));
    let timeout = cluster.timeout.min(NODE_TIMEOUT);
    for b in metadata.brokers.iter().filter(|b| b.port > 0) {
        let address = format!("{}:{}", b.host, b.port);
        if is_wildcard(&b.host) || (far && is_loopback(&b.host)) {
            let advice = "Clients connect to this address after bootstrapping: set \
                 advertised.listeners to the host as clients reach it.";
            found.problem(
                "advertised address",
                format!("broker {} advertises {address}", b.id),
                advice,
            );
        } else if let Err(e) = try_connect(&address, timeout) {
            let unknown = (b.host.as_str(), b.port as u16).to_socket_addrs().is_err();
            let advice = if unknown {
                "That name is not known here: advertised.listeners must be a name that clients \
                 know."
            } else {
                "A firewall, or advertised.listeners names another address than clients reach."
            };
            found.problem(
                "advertised address",
                format!(
                    "broker {} advertises {address}, which is unreachable from here: {e}",
                    b.id
                ),
                advice,
            );
        } else if let Some(e) = probe_broker(admin, b.id, timeout) {
            found.problem(
                "advertised address",
                format!(
                    "broker {} accepts connections at {address}, but does not respond: {e}",
                    b.id
                ),
                "Its process is stalled, or this client cannot authenticate there.",
            );
        } else {
            found.ok("advertised address", format!("{address} is reachable"));
        }
    }
}

/// The error if this broker does not respond. An authorization error counts as a response.
fn probe_broker(admin: &Admin, broker: i32, timeout: Duration) -> Option<Error> {
    let resource = ConfigResource { kind: ResourceType::Broker, name: broker.to_string() };
    let response = admin.describe_configs(&[resource], timeout);
    let why = response.map_or_else(Some, |mut all| all.pop()?.1.err())?;
    let silent = [Code::TIMED_OUT, Code::UNKNOWN_BROKER, Code::SSL, Code::AUTHENTICATION];
    silent.contains(&why.code).then_some(why)
}

fn controller(found: &mut Findings, metadata: &Metadata) {
    if metadata.controller_id < 0 {
        found.problem(
            "cluster",
            "no reachable node knows a controller, so the metadata may be stale",
            "Too few nodes are up, or they do not reach each other: `wellhead cluster status`.",
        );
    }
}

fn partitions(found: &mut Findings, metadata: &Metadata) {
    let partitions =
        || metadata.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
    let broken: Vec<String> = partitions()
        .filter(|(_, p)| p.leader < 0)
        .map(|(t, p)| format!("{} [{}]", t.name, p.id))
        .collect();
    match broken.first() {
        Some(first) => found.problem(
            "partitions",
            format!("{} without a leader, {first} first", broken.len()),
            "The log of their broker says why.",
        ),
        None => found.ok("partitions", "each has a leader"),
    }
    let behind = partitions().filter(|(_, p)| p.isr.len() < p.replicas.len()).count();
    if behind > 0 {
        found.warning(
            "replicas",
            format!("{behind} partition(s) are under-replicated"),
            "A broker is down or slow; a second failure may lose what acks=1 acknowledged.",
        );
    }
}

/// Reports the topics of which a cluster has only one copy.
fn single_replicas(found: &mut Findings, metadata: &Metadata) {
    let topics = metadata.topics.iter();
    let single: Vec<_> =
        topics.filter(|topic| topic.partitions.iter().any(|p| p.replicas.len() == 1)).collect();
    if let Some(first) = single.first().filter(|_| metadata.brokers.len() > 1) {
        let (name, replicas) = (&first.name, metadata.brokers.len().min(3));
        found.warning(
            "replication factor",
            format!("{} topic(s) have one replica, {name} first", single.len()),
            format!(
                "One failed disk loses them: `wellhead topic alter {name} --replicas {replicas}`."
            ),
        );
    }
}

fn applications(found: &mut Findings, cluster: &Cluster, admin: &Admin) {
    const ABOUT: &str = "applications";
    let ApplicationHealth { checked, findings } = ApplicationHealth::fetch(admin, cluster.timeout);
    if checked > 0 && findings.is_empty() {
        found.ok(ABOUT, format!("all {checked} queries, sinks and queues work"));
    }
    for Finding { is_failure, subject, what, advice } in findings {
        let report = if is_failure { Findings::problem } else { Findings::warning };
        report(found, ABOUT, format!("the {subject} {what}"), advice);
    }
}

fn durability(found: &mut Findings, cluster: &Cluster, admin: &Admin, broker: i32) {
    let resource = ConfigResource { kind: ResourceType::Broker, name: broker.to_string() };
    let described = admin.describe_configs(&[resource], cluster.timeout);
    let entries = match described.and_then(|mut all| all.pop().map(|(_, r)| r).transpose()) {
        Ok(entries) => entries,
        Err(e) => {
            return found.warning(
                "durability",
                format!("not checked: {}", e.message()),
                "The check needs a responsive broker and the ACL DescribeConfigs on the cluster.",
            );
        }
    };
    let entry = entries.into_iter().flatten().find(|e| e.name == "wellhead.durability");
    match entry.and_then(|e| e.value).as_deref() {
        Some("page-cache") => found.warning(
            "durability",
            "page-cache: a power loss may lose acknowledged records",
            "That is Kafka's own default, which relies on replicas. With one node set \
             wellhead.durability=fsync.",
        ),
        Some(class) => {
            found
                .ok("durability", format!("{class}: acknowledged with acks=all means on the disk"));
        }
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::super::report::Level;
    use super::*;

    #[test]
    fn unreachable_addresses_are_reported() {
        let message = |l: &str, a: Option<&str>| {
            let mut found = Findings::default();
            listeners(&mut found, l, a, &[("listeners".to_owned(), l.to_owned())]);
            (found.levels("listeners"), found.levels("advertised.listeners"))
        };
        use Level::{Ok, Problem, Warning};
        assert_eq!(message("127.0.0.1:9092", None), (vec![Ok], vec![]));
        assert_eq!(message("PLAINTEXT://[::1]:9092,localhost:1", None), (vec![Ok], vec![]));
        assert_eq!(message("PLAINTEXT://:9092", None), (vec![Warning], vec![]));
        assert_eq!(
            message("0.0.0.0:9092", Some("PLAINTEXT://localhost:9092")),
            (vec![Warning], vec![Problem])
        );
        assert_eq!(message("0.0.0.0:9092", Some("0.0.0.0:9092")), (vec![Warning], vec![Problem]));
        assert_eq!(message("0.0.0.0:9092", Some("kafka.example:9092")), (vec![Warning], vec![]));
    }
}
