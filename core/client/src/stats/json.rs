//! Formats statistics as librdkafka's JSON (its STATISTICS.md), for exporters and dashboards. Keys
//! that do not apply here have neutral values.

use super::{
    BrokerStats, GroupStats, PartitionStats, ProducerIdStats, Stats, TopicStats, TransactionStats,
};
use std::collections::{BTreeMap, HashMap};
use std::fmt::Write as _;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_wire::ApiKey;

/// A quoted and escaped JSON string.
struct Text<'a>(&'a str);
impl std::fmt::Display for Text<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_char('"')?;
        for c in self.0.chars() {
            match c {
                '"' => f.write_str("\\\"")?,
                '\\' => f.write_str("\\\\")?,
                c if c < ' ' => write!(f, "\\u{:04x}", c as u32)?,
                c => f.write_char(c)?,
            }
        }
        f.write_char('"')
    }
}

/// The consumer lag; -1 if either offset is unknown.
fn lag(end: i64, offset: i64) -> i64 {
    if end < 0 || offset < 0 { -1 } else { (end - offset).max(0) }
}
fn us(d: Option<Duration>) -> i64 {
    d.map_or(-1, |d| d.as_micros() as i64)
}

impl Stats {
    /// Formats the statistics as librdkafka's JSON. `kind` is "producer" or "consumer", and
    /// `wall_ms` is the current time.
    pub fn json(&self, kind: &str, wall_ms: i64) -> String {
        self.json_with(kind, wall_ms, None)
    }

    pub(crate) fn json_with(
        &self,
        kind: &str,
        wall_ms: i64,
        transaction: Option<TransactionStats>,
    ) -> String {
        let producer = kind == "producer";
        let mut out = String::with_capacity(4096 + 700 * self.partitions.len());
        let age = self.age.as_micros();

        let _ = write!(
            out,
            "{{\"name\":{},\"client_id\":{},\"type\":{},\"ts\":{},\"time\":{},\"age\":{age}",
            Text(&self.name(kind)),
            Text(&self.client_id),
            Text(kind),
            self.clock.as_micros(),
            wall_ms / 1000
        );
        let _ = write!(
            out,
            ",\"replyq\":{},\"msg_cnt\":{},\"msg_size\":{},\"msg_max\":{},\"msg_size_max\":{},\
             \"simple_cnt\":0,\"metadata_cache_cnt\":{}",
            self.events_waiting,
            if producer { self.waiting_records } else { 0 },
            if producer { self.waiting_bytes } else { 0 },
            self.records_max,
            self.bytes_max,
            self.topics_known
        );

        out.push_str(",\"brokers\":{");
        let mut led: HashMap<i32, Vec<&PartitionStats>> = HashMap::new();
        for p in &self.partitions {
            led.entry(p.leader).or_default().push(p);
        }
        for (i, b) in self.brokers.iter().enumerate() {
            comma(&mut out, i);
            broker(&mut out, b, led.get(&b.node).map_or(&[], |l| &l[..]), producer);
        }

        out.push_str("},\"topics\":{");
        self.topics_json(&mut out, producer);
        out.push('}');

        if let Some(g) = &self.group {
            group(&mut out, g);
        }
        if let Some(id) = &self.producer_id {
            let unused = TransactionStats { state: "Init", state_age: self.age, open: false };
            producer_id(&mut out, id, &transaction.unwrap_or(unused));
        }
        if let Some(e) = &self.fatal {
            let _ = write!(
                out,
                ",\"fatal\":{{\"error\":{},\"reason\":{},\"cnt\":1}}",
                Text(e.code.description()),
                Text(e.message())
            );
        }

        self.sums(&mut out, producer);
        out
    }

    fn topics_json(&self, out: &mut String, producer: bool) {
        let mut topics: BTreeMap<&str, Vec<&PartitionStats>> =
            self.topics.iter().map(|t| (&*t.topic, Vec::new())).collect_btree();
        for p in &self.partitions {
            topics.entry(&p.topic).or_default().push(p);
        }
        let known: HashMap<&str, &TopicStats> =
            self.topics.iter().map(|t| (&*t.topic, t)).collect();
        for (i, (name, partitions)) in topics.iter().enumerate() {
            comma(out, i);
            let none = TopicStats::default();
            let t = known.get(name).copied().unwrap_or(&none);
            let _ = write!(
                out,
                "{0}:{{\"topic\":{0},\"age\":{1},\"metadata_age\":{2},",
                Text(name),
                t.age.as_millis(),
                t.metadata_age.as_millis()
            );
            t.batch_bytes.json("batchsize", out);
            out.push(',');
            t.batch_records.json("batchcnt", out);
            out.push_str(",\"partitions\":{");
            for (i, p) in partitions.iter().enumerate() {
                comma(out, i);
                self.partition(out, p, producer);
            }
            if producer {
                // Records that wait for their topic's metadata have no partition yet.
                comma(out, partitions.len());
                let waiting = PartitionStats {
                    waiting_records: t.waiting_records,
                    waiting_bytes: t.waiting_bytes,
                    ..PartitionStats::new(t.topic.clone(), -1, -1)
                };
                self.partition(out, &waiting, producer);
            }
            out.push_str("}}");
        }
    }

    /// The last keys, and the end of the object.
    fn sums(&self, out: &mut String, producer: bool) {
        let sum = |f: fn(&BrokerStats) -> u64| self.brokers.iter().map(f).sum::<u64>();
        let (sent, got) = if producer { (self.records, 0) } else { (0, self.records) };
        let (sent_bytes, got_bytes) =
            if producer { (self.record_bytes, 0) } else { (0, self.record_bytes) };
        let _ = write!(
            out,
            ",\"tx\":{},\"tx_bytes\":{},\"rx\":{},\"rx_bytes\":{},\"txmsgs\":{sent},\
             \"txmsg_bytes\":{sent_bytes},\"rxmsgs\":{got},\"rxmsg_bytes\":{got_bytes}}}",
            sum(|b| b.tx),
            sum(|b| b.tx_bytes),
            sum(|b| b.rx),
            sum(|b| b.rx_bytes)
        );
    }

    fn partition(&self, out: &mut String, p: &PartitionStats, producer: bool) {
        let end = if self.read_committed && p.last_stable >= 0 { p.last_stable } else { p.high };
        let (queued, fetched) = if producer {
            ((p.waiting_records, p.waiting_bytes), (0, 0))
        } else {
            ((0, 0), (p.waiting_records, p.waiting_bytes))
        };
        let _ = write!(
            out,
            "\"{0}\":{{\"partition\":{0},\"broker\":{1},\"leader\":{1},\"desired\":{2},\
             \"unknown\":false,\"msgq_cnt\":{3},\"msgq_bytes\":{4},\"xmit_msgq_cnt\":0,\
             \"xmit_msgq_bytes\":0,\"fetchq_cnt\":{5},\"fetchq_size\":{6}",
            p.partition, p.leader, !producer, queued.0, queued.1, fetched.0, fetched.1
        );

        let _ = write!(
            out,
            ",\"fetch_state\":\"{}\",\"query_offset\":{},\"next_offset\":{},\"app_offset\":{},\
             \"stored_offset\":{},\"stored_leader_epoch\":{},\"commited_offset\":{},\
             \"committed_offset\":{},\"committed_leader_epoch\":{}",
            if producer { "none" } else { p.fetching },
            crate::OFFSET_INVALID,
            p.next,
            p.position,
            p.stored,
            p.stored_epoch,
            p.committed,
            p.committed,
            p.committed_epoch
        );

        let _ = write!(
            out,
            ",\"eof_offset\":{},\"lo_offset\":{},\"hi_offset\":{},\"ls_offset\":{},\
             \"consumer_lag\":{},\"consumer_lag_stored\":{},\"leader_epoch\":{}",
            if p.next >= 0 && p.next == p.high { p.next } else { crate::OFFSET_INVALID },
            p.low,
            p.high,
            p.last_stable,
            lag(end, p.committed),
            lag(end, p.stored),
            p.leader_epoch
        );

        let (sent, got) = if producer {
            ((p.records, p.record_bytes), (0, 0))
        } else {
            ((0, 0), (p.records, p.record_bytes))
        };
        let _ = write!(
            out,
            ",\"txmsgs\":{},\"txbytes\":{},\"rxmsgs\":{},\"rxbytes\":{},\"msgs\":{},\
             \"rx_ver_drops\":0,\"msgs_inflight\":{},\"next_ack_seq\":{},\"next_err_seq\":{},\
             \"acked_msgid\":{}}}",
            sent.0,
            sent.1,
            got.0,
            got.1,
            p.records + if producer { p.waiting_records + p.under_way } else { 0 },
            p.under_way,
            p.next_sequence,
            p.next_sequence,
            sent.0
        );
    }
}

/// API keys that are listed even with a count of 0, because applications look them up by name.
const OF_PRODUCERS: &[i16] = &[0, 2, 3, 10, 18, 22];
const OF_CONSUMERS: &[i16] = &[1, 2, 3, 8, 9, 10, 11, 12, 13, 14, 18];

/// librdkafka's name of a request.
fn request(key: i16) -> &'static str {
    match ApiKey::from_i16(key).map_or("Unknown", ApiKey::name) {
        "ApiVersions" => "ApiVersion",
        name => name,
    }
}

fn broker(out: &mut String, b: &BrokerStats, led: &[&PartitionStats], producer: bool) {
    let name = if b.node < 0 {
        format!("{}/bootstrap", b.address)
    } else {
        format!("{}/{}", b.address, b.node)
    };
    let _ = write!(
        out,
        "{0}:{{\"name\":{0},\"nodeid\":{1},\"nodename\":{2},\"source\":\"{3}\",\"state\":\"{4}\",\
         \"stateage\":{5}",
        Text(&name),
        b.node,
        Text(&b.address),
        if b.node < 0 { "configured" } else { "learned" },
        if b.connected { "UP" } else { "DOWN" },
        us(Some(b.state_age))
    );

    // Requests go to their connection at once: none waits here for being sent.
    let _ = write!(
        out,
        ",\"outbuf_cnt\":0,\"outbuf_msg_cnt\":0,\"waitresp_cnt\":{},\"waitresp_msg_cnt\":{}",
        b.under_way,
        led.iter().map(|p| p.under_way).sum::<u64>()
    );
    let _ = write!(
        out,
        ",\"tx\":{},\"txbytes\":{},\"txerrs\":{},\"txretries\":{},\"txidle\":{},\
         \"req_timeouts\":{}",
        b.tx,
        b.tx_bytes,
        b.tx_errors,
        b.retries,
        us(b.tx_idle),
        b.timeouts
    );
    let _ = write!(
        out,
        ",\"rx\":{},\"rxbytes\":{},\"rxerrs\":{},\"rxcorriderrs\":0,\"rxpartial\":0,\"rxidle\":{},\
         \"zbuf_grow\":0,\"buf_grow\":0,\"wakeups\":0,\"connects\":{},\"disconnects\":{},",
        b.rx,
        b.rx_bytes,
        b.rx_errors,
        us(b.rx_idle),
        b.connects,
        b.disconnects
    );

    b.queued.json("int_latency", out);
    out.push(',');
    super::Window::default().json("outbuf_latency", out);
    out.push(',');
    b.answers.json("rtt", out);
    out.push(',');
    b.throttled.json("throttle", out);

    out.push_str(",\"req\":{");
    let usual = if producer { OF_PRODUCERS } else { OF_CONSUMERS };
    let requests: BTreeMap<i16, u64> =
        usual.iter().map(|key| (*key, 0)).chain(b.requests.iter().copied()).collect_btree();
    for (i, (key, n)) in requests.iter().enumerate() {
        comma(out, i);
        let _ = write!(out, "{}:{n}", Text(request(*key)));
    }

    out.push_str("},\"toppars\":{");
    for (i, p) in led.iter().enumerate() {
        comma(out, i);
        let _ = write!(
            out,
            "{}:{{\"topic\":{},\"partition\":{}}}",
            Text(&format!("{}-{}", p.topic, p.partition)),
            Text(&p.topic),
            p.partition
        );
    }
    out.push_str("}}");
}

fn group(out: &mut String, g: &GroupStats) {
    let _ = write!(
        out,
        ",\"cgrp\":{{\"state\":{},\"stateage\":{},\"join_state\":{},\"rebalance_age\":{},\
         \"rebalance_cnt\":{},\"rebalance_reason\":{},\"assignment_size\":{}}}",
        Text(g.state),
        g.state_age.as_millis(),
        Text(g.join_state),
        g.rebalance_age.map_or(0, |d| d.as_millis()),
        g.rebalances,
        Text(&g.rebalance_reason),
        g.assigned
    );
}

fn producer_id(out: &mut String, id: &ProducerIdStats, transaction: &TransactionStats) {
    let _ = write!(
        out,
        ",\"eos\":{{\"idemp_state\":\"{}\",\"idemp_stateage\":{},\"txn_state\":\"{}\",\
         \"txn_stateage\":{},\"txn_may_enq\":{},\"producer_id\":{},\"producer_epoch\":{},\
         \"epoch_cnt\":{}}}",
        if id.id < 0 { "RequestPID" } else { "Assigned" },
        id.age.as_millis(),
        transaction.state,
        transaction.state_age.as_millis(),
        transaction.open,
        id.id,
        id.epoch,
        id.count
    );
}

fn comma(out: &mut String, i: usize) {
    if i > 0 {
        out.push(',');
    }
}
