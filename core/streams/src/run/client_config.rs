//! The properties of a program's clients: what was given, but for what a program decides by itself.
//!
//! Owns: which properties these are. With any of them set otherwise, offsets would be committed
//! whose state is not, or state would be kept that its offsets do not know. One configuration often
//! serves all clients of a service, so that they are no mistakes: ours count, and
//! `Clients::ignored` says so. Everything else is checked before anything starts.

use super::dead_members;
use wellhead_base::props::{client::TABLE, find, nearest};
use wellhead_base::{Error, Result};

type Pairs = Vec<(String, String)>;

/// A program commits by itself, together with its state.
const CONSUMER_OVERRIDES: &[(&str, &str)] = &[
    ("enable.auto.commit", "false"),
    ("auto.offset.reset", "earliest"),
    // Where the last records are none of ours (marks of transactions, compaction), only this tells
    // of the end.
    ("enable.partition.eof", "true"),
    ("isolation.level", "read_committed"),
    // Topics are made with the partitions that the program needs, or not at all.
    ("allow.auto.create.topics", "false"),
];
/// The partitions of one number go to one member, so that a task's inputs are never split.
const MEMBER_OVERRIDE: (&str, &str) = ("partition.assignment.strategy", "copartitioned");
/// What a program's member has unless it is told otherwise. A group that changes waits for the next
/// heartbeat of everybody in it: with the clients' 3 s a program that is started beside itself, as
/// a notebook's cell is, took as long to begin.
const MEMBER_DEFAULTS: &[(&str, &str)] = &[("heartbeat.interval.ms", "500")];
/// Changelogs have every change once and in order, and each report tells where they end.
const PRODUCER_OVERRIDES: &[(&str, &str)] =
    &[("acks", "all"), ("enable.idempotence", "true"), ("delivery.report.only.error", "false")];
/// What a program's producer has unless it is told otherwise.
const PRODUCER_DEFAULTS: &[(&str, &str)] = &[
    ("linger.ms", "1"),
    ("queue.buffering.max.messages", "2000000"),
    ("queue.buffering.max.kbytes", "262144"),
];

/// In the `client.id` of a member that reads and writes the markers of repartition topics.
pub const MARKER_PROTOCOL_TAG: &str = "-wh.2";

/// A program's own properties, by Kafka Streams' names where it has them.
pub const STREAMS_PROPERTIES: &[&str] = &[
    "application.id",
    "commit.interval.ms",
    "snapshot.interval.ms",
    "repartition.purge.interval.ms",
    "state.dir",
    "replication.factor",
    "create.sources",
    "poll.records",
    "state.rebuild",
    "max.timestamp.ahead.ms",
    "processing.guarantee",
];

/// The error for a property that neither a program nor its clients have.
pub fn check_property_name(name: &str) -> Result<()> {
    if find(TABLE, name).is_some() {
        return Ok(());
    }
    let names = TABLE.iter().flat_map(|p| std::iter::once(p.name).chain(p.aliases.iter().copied()));
    let suggestion = nearest(STREAMS_PROPERTIES.iter().copied().chain(names), name)
        .map(|n| format!(" (did you mean \"{n}\"?)"))
        .unwrap_or_default();
    Err(Error::invalid_arg(format!("No such configuration property: \"{name}\"{suggestion}")))
}

/// What was given, under the names of the table.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    properties: Pairs,
}

impl ClientConfig {
    pub fn new(properties: &[(String, String)]) -> Result<ClientConfig> {
        let one = |(k, v): &(String, String)| {
            check_property_name(k)?;
            let p = find(TABLE, k).expect("it is known");
            Ok((p.name.to_owned(), p.check(v)?))
        };
        Ok(ClientConfig { properties: properties.iter().map(one).collect::<Result<_>>()? })
    }
    /// Whether clients could be made of them. Connects to nobody.
    pub fn check(&self, application: &str) -> Result<()> {
        if self.get("bootstrap.servers").is_none_or(|v| v.trim().is_empty()) {
            return Err(Error::invalid_arg(
                "bootstrap.servers is missing: a program needs the cluster that it reads from",
            ));
        }
        wellhead_client::check_properties(self.member(application))?;
        wellhead_client::check_properties(self.producer("consistent_random"))
    }
    /// What was given, of an admin.
    pub fn admin(&self) -> &[(String, String)] {
        &self.properties
    }
    /// The last one counts, as everywhere.
    fn get(&self, name: &str) -> Option<&str> {
        self.properties.iter().rev().find(|(k, _)| k == name).map(|(_, v)| v.as_str())
    }
    fn with_overrides(&self, ours: &[(&str, &str)]) -> Pairs {
        let others = self
            .properties
            .iter()
            .filter(|(k, _)| k != "group.id" && ours.iter().all(|(o, _)| o != k));
        others
            .cloned()
            .chain(ours.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())))
            .collect()
    }
    /// Of a consumer without a group.
    pub fn reader(&self) -> Pairs {
        self.with_overrides(CONSUMER_OVERRIDES)
    }
    /// Of a member of the application's group.
    pub fn member(&self, application: &str) -> Pairs {
        let mut out = owned(MEMBER_DEFAULTS);
        out.extend(self.with_overrides(&[CONSUMER_OVERRIDES, &[MEMBER_OVERRIDE]].concat()));
        out.push(("group.id".to_owned(), application.to_owned()));
        let id = format!("{}{MARKER_PROTOCOL_TAG}", self.get("client.id").unwrap_or(application));
        out.push(("client.id".to_owned(), dead_members::client_id(&id).unwrap_or(id)));
        out
    }
    /// `partitioner` is for the sinks' rows, unless the program was given another one: where a
    /// moved row goes is decided before.
    pub fn producer(&self, partitioner: &str) -> Pairs {
        let partitioner = ("partitioner", partitioner);
        let defaults = PRODUCER_DEFAULTS
            .iter()
            .chain([&partitioner])
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        defaults
            .chain(
                self.with_overrides(PRODUCER_OVERRIDES)
                    .into_iter()
                    .filter(|(k, v)| !conflicts_with_idempotence(k, v)),
            )
            .collect()
    }
    /// The group that was given beside the application's own. An earlier release had the offsets in
    /// it.
    pub fn other_group(&self, application: &str) -> Option<&str> {
        self.get("group.id").filter(|g| !g.is_empty() && *g != application)
    }
    /// Whether streams without a committed offset begin behind their last record
    /// (`auto.offset.reset`).
    pub fn starts_from_latest(&self) -> bool {
        self.get("auto.offset.reset") == Some("latest")
    }
    /// A sentence for each property that was given and does not count.
    pub fn ignored(&self, application: &str) -> Vec<String> {
        let mut out = Vec::new();
        for (k, ours) in
            CONSUMER_OVERRIDES.iter().chain([&MEMBER_OVERRIDE]).chain(PRODUCER_OVERRIDES)
        {
            let same =
                |v: &str| find(TABLE, k).and_then(|p| p.check(ours).ok()).is_some_and(|o| o == v);
            // The worker applies it.
            let honoured = *k == "auto.offset.reset";
            if let Some(v) = self.get(k).filter(|v| !honoured && !same(v)) {
                out.push(format!(
                    "{k}={v} has no effect on a program of streams, which needs {ours}"
                ));
            }
        }
        if let Some(v) = self.other_group(application) {
            out.push(format!(
                "group.id={v} has no effect on a program of streams: its group is its \
                 application.id"
            ));
        }
        let not = self.properties.iter().filter(|(k, v)| conflicts_with_idempotence(k, v));
        out.extend(not.map(|(k, v)| {
            format!("{k}={v} has no effect on a program of streams, whose producer is idempotent")
        }));
        out
    }
}

fn owned(pairs: &[(&str, &str)]) -> Pairs {
    pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
}

/// Whether an idempotent producer refuses the value.
fn conflicts_with_idempotence(name: &str, value: &str) -> bool {
    name == "retries" && value == "0"
        || name == "max.in.flight.requests.per.connection"
            && value.parse::<u32>().is_ok_and(|n| n > 5)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clients(properties: &[(&str, &str)]) -> ClientConfig {
        let properties: Pairs =
            properties.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        ClientConfig::new(&properties).expect("they are known")
    }
    /// The value that a client would have.
    fn last<'a>(pairs: &'a Pairs, name: &str) -> Option<&'a str> {
        pairs.iter().rev().find(|(k, _)| k == name).map(|(_, v)| v.as_str())
    }

    /// Each of these was overridden by a configuration that a program shares with other clients:
    /// with enable.auto.commit a crash lost 60 of 60 counted records.
    #[test]
    fn what_a_program_decides_cannot_be_overridden_and_is_said_aloud() {
        let properties = [
            ("enable.auto.commit", "true"),
            ("enable.partition.eof", "false"),
            ("isolation.level", "read_uncommitted"),
            ("allow.auto.create.topics", "true"),
            ("partition.assignment.strategy", "range"),
            ("group.id", "orders"),
            ("acks", "1"),
            ("enable.idempotence", "false"),
            ("delivery.report.only.error", "true"),
            ("retries", "0"),
            ("max.in.flight", "6"),
        ];
        let c = clients(&[&[("bootstrap.servers", "a:1")], &properties[..]].concat());
        let (member, reader, producer) = (c.member("counts"), c.reader(), c.producer("consistent"));
        for (k, ours) in CONSUMER_OVERRIDES {
            assert_eq!((last(&member, k), last(&reader, k)), (Some(*ours), Some(*ours)), "{k}");
        }
        assert_eq!(last(&member, MEMBER_OVERRIDE.0), Some(MEMBER_OVERRIDE.1));
        assert_eq!((last(&member, "group.id"), last(&reader, "group.id")), (Some("counts"), None));
        for (k, ours) in PRODUCER_OVERRIDES {
            assert_eq!(last(&producer, k), Some(*ours), "{k}");
        }
        c.check("counts").expect("clients can be made of them");
        let said = c.ignored("counts");
        assert_eq!(said.len(), properties.len(), "{said:#?}");
        assert!(
            said[0].starts_with("enable.auto.commit=true has no effect on a program of streams"),
            "{}",
            said[0]
        );
    }

    #[test]
    fn what_says_the_same_is_no_remark_and_the_rest_is_the_clients() {
        let c = clients(&[
            ("bootstrap.servers", "a:1"),
            ("acks", "-1"),
            ("enable.auto.commit", "0"),
            ("linger.ms", "9"),
            ("partitioner", "murmur2"),
        ]);
        assert_eq!(c.ignored("counts"), Vec::<String>::new());
        let producer = c.producer("consistent_random");
        assert_eq!(
            (last(&producer, "linger.ms"), last(&producer, "partitioner")),
            (Some("9"), Some("murmur2"))
        );
        assert!(!c.starts_from_latest());
        let c = clients(&[("auto.offset.reset", "largest")]);
        assert!(c.starts_from_latest() && c.ignored("counts").is_empty());
        assert_eq!(
            last(&c.member("counts"), "auto.offset.reset"),
            Some("earliest"),
            "records that are gone are no reason to skip others"
        );
        assert!(clients(&[("auto.offset.reset", "error")]).ignored("counts").is_empty());
    }

    /// One beside itself began after 3 s, and a second one took over a partition as late.
    #[test]
    fn a_member_hears_soon_that_its_group_changes() {
        let c = clients(&[("bootstrap.servers", "a:1")]);
        let soon =
            last(&c.member("counts"), "heartbeat.interval.ms").and_then(|v| v.parse::<u32>().ok());
        assert!(soon.is_some_and(|ms| ms < 1000), "{soon:?}");
        let c = clients(&[("bootstrap.servers", "a:1"), ("heartbeat.interval.ms", "2000")]);
        assert_eq!(
            last(&c.member("counts"), "heartbeat.interval.ms"),
            Some("2000"),
            "what was given counts"
        );
        c.check("counts").expect("clients can be made of them");
    }

    #[test]
    fn mistakes_are_told_before_anything_starts() {
        let e = check_property_name("commit.interval").unwrap_err();
        assert!(e.message().contains("did you mean \"commit.interval.ms\"?"), "{e}");
        let e = clients(&[("acks", "all")]).check("counts").unwrap_err();
        assert!(e.message().contains("bootstrap.servers is missing"), "{e}");
        let e = clients(&[("bootstrap.servers", "a:1"), ("transactional.id", "t")])
            .check("counts")
            .unwrap_err();
        assert!(e.message().contains("transactional.id"), "{e}");
    }
}
