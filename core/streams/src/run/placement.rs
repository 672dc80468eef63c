//! Detects which partitioner wrote a source, and which sources must be repartitioned to be
//! copartitioned. No I/O: the caller reads the records.
//!
//! librdkafka hashes with CRC-32, Java with murmur2, and Sarama with FNV-1a. A repartition uses the
//! partitioner of the topic that its rows are joined with. A source is itself repartitioned if it
//! has a different partitioner, partition count or key encoding, as with Connect's JSON. A custom
//! partitioner is left alone for a source that is not joined, as long as no key is seen in two
//! partitions.
//!
//! A running application checks every key of a table and 64 keys of each batch of a stream. After a
//! mismatch, all its processes rejoin with the corrected plan.
//!
//! Producers spread empty and missing keys over all partitions; a table's sink does not. A source
//! is repartitioned when such a record of a table, a SQL group, a ranking or an OVER window is in
//! the wrong partition.

use super::manifest::Placement;
use crate::format::{Decoder, Encoder, Format, InputCheck, NULL_KEY, SourceDecoder};
use crate::types::Type;
use std::collections::{BTreeMap, HashMap, HashSet};
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;
use wellhead_client::RecordSet;
use wellhead_expr::Field;
use wellhead_record::partitioner::Partitioner;
use wellhead_streams_engine::engine::{
    KeyEncoding, KeyGroup, key_groups, partition_of, short_name, upstream_subtopologies,
};
use wellhead_streams_engine::state::rows::{self, Rows};
use wellhead_streams_plan::{Checked, Kind, NodeKind, NodeOp, Source, SourceKind};

/// The defaults of librdkafka, of Java and of Sarama.
const KNOWN_PARTITIONERS: [Partitioner; 3] =
    [Partitioner::ConsistentRandom, Partitioner::Murmur2Random, Partitioner::Fnv1aRandom];
/// How many keys throughout each batch of a stream are checked, and how many at its end, where a
/// change of its producer begins. Of a table, all are.
const CHECKED_KEYS: usize = 32;
/// Fewer keys could fit an earlier partition count by chance.
const GROWTH_KEYS_MIN: usize = 16;

/// The offset of a suspect that is an empty key in a table's state, and not a record.
pub const STORED_EMPTY_KEY: i64 = -1;

pub fn source(plan: &Checked, at: usize) -> &Source {
    let NodeKind::Plan(NodeOp::Source(source)) = &plan.nodes[at].kind else {
        unreachable!("node {at} is a source")
    };
    source
}

/// The name of the repartition that corrects a source's placement.
pub fn repartition_name(topic: &str) -> String {
    format!("placement-{}", short_name(topic))
}

/// Whether the group's encoder may be used. That of a registry would register a schema.
fn can_encode(group: &KeyGroup) -> bool {
    !group.repartitions.is_empty()
        || !matches!(group.encoding.format, Format::Registered(_))
            && group.encoding.encoder().is_ok()
}

/// The plan in which the chosen source topics are repartitioned by their keys.
pub fn repartitioned(plan: &Checked, chosen: impl Fn(&str) -> bool) -> Checked {
    let groups = key_groups(plan);
    let sources: BTreeMap<usize, bool> =
        groups.iter().flat_map(|g| g.sources.iter().map(|at| (*at, can_encode(g)))).collect_btree();
    let mut out = plan.clone();
    for (at, encodes) in sources.into_iter().rev() {
        let Source { topic, key_format, .. } = source(plan, at);
        if chosen(topic) {
            out.insert_repartition(
                at,
                None,
                repartition_name(topic),
                encodes.then(|| key_format.clone()),
            );
        }
    }
    out
}

/// A task cannot wait for rows that it has to send itself. So where a stream is joined with a
/// repartitioned form of itself, the other side is repartitioned too.
pub fn without_self_joins(plan: &Checked) -> Checked {
    let mut out = plan.clone();
    for name in plan.nodes.iter().filter_map(|n| Some(&n.store.as_ref()?.name)) {
        let nodes = &out.nodes;
        let at = nodes.iter().position(|n| n.store.as_ref().is_some_and(|s| s.name == *name));
        let at = at.expect("stores keep their names");
        let [left, right] = nodes[at].inputs[..] else { continue };
        let feeding = upstream_subtopologies(&out);
        let is_repartition = |n: usize| matches!(nodes[n].kind, NodeKind::Move { .. });
        let returns = |n: usize| {
            let from = || nodes[nodes[n].inputs[0].node].subtopology;
            is_repartition(n) && feeding[from()].contains(&nodes[at].subtopology)
        };
        let direct = match (left.node, right.node) {
            (l, r) if nodes[l].shape != Kind::Stream || nodes[r].shape != Kind::Stream => continue,
            (l, r) if returns(l) && !is_repartition(r) => r,
            (l, r) if returns(r) && !is_repartition(l) => l,
            _ => continue,
        };
        let format = KeyEncoding::declared(&out, direct).format;
        out.insert_repartition(direct, Some(at), format!("{name}-self"), Some(format));
    }
    out
}

/// Re-encodes a source's keys as a repartition would. The producer's encoding may differ.
pub struct KeyReader {
    codec: Option<(SourceDecoder, Box<dyn Encoder>)>,
    key: Vec<Field>,
    checks_empty: bool,
    checks_missing: bool,
}

type KeyAtOffset<'a> = (i64, Option<&'a [u8]>);

/// Whether producers spread records with this key over all partitions.
pub fn is_blank(key: Option<&[u8]>) -> bool {
    key.is_none_or(<[u8]>::is_empty)
}

impl KeyReader {
    pub fn new(source: &Source, group: &KeyGroup) -> Result<KeyReader> {
        let verbatim = source.key_format == group.encoding.format
            && !source.format.is_debezium()
            && match source.key_format {
                Format::Text => source.key[0].ty == Type::String,
                Format::Raw | Format::Int32 | Format::Int64 => true,
                _ => false,
            };
        let mut codec = None;
        if !verbatim && can_encode(group) {
            let decoder = SourceDecoder::key(source, &source.key, &InputCheck::default())?;
            codec = Some((decoder, group.encoding.encoder()?));
        }
        let is_stream = source.kind == SourceKind::Stream;
        let checks_missing = is_stream && group.groups_nulls;
        Ok(KeyReader {
            codec,
            key: source.key.clone(),
            checks_empty: checks_missing || !is_stream,
            checks_missing,
        })
    }

    fn is_checked(&self, key: Option<&[u8]>) -> bool {
        #[cfg(test)]
        if is_blank(key) && super::planted::Bug::BlankKeysAreNotPlaced.is_planted() {
            return false;
        }
        key.map_or(self.checks_missing, |key| self.checks_empty || !key.is_empty())
    }

    fn has_blank_key(&self, set: &RecordSet) -> bool {
        self.checks_empty && set.keys().any(|key| is_blank(key) && self.is_checked(key))
    }

    /// Calls `each` with every `step`th record and the last ones, if their partition matters, and
    /// with their re-encoded keys.
    pub fn read(
        &mut self,
        set: &RecordSet,
        step: usize,
        mut each: impl FnMut(KeyAtOffset<'_>, &[u8]),
    ) -> Result<()> {
        let tail = set.len().saturating_sub(CHECKED_KEYS);
        let records = (0..tail).step_by(step).chain(tail..set.len()).filter_map(|i| set.get(i));
        let mut records: Vec<KeyAtOffset<'_>> =
            records.filter(|r| self.is_checked(r.key)).map(|r| (r.offset, r.key)).collect();
        let Some((decoder, encoder)) = &mut self.codec else {
            for record in records {
                each(record, record.1.filter(|key| *key != NULL_KEY).unwrap_or_default());
            }
            return Ok(());
        };
        let mut decode = |records: &[KeyAtOffset<'_>]| {
            decoder.decode(&records.iter().map(|r| r.1).collect::<Vec<_>>())
        };
        let mut decoded = decode(&records);
        if !decoded.bad.is_empty() {
            // The engine reports these records.
            let bad: HashSet<i64> = decoded.bad.iter().map(|(row, _)| records[*row].0).collect();
            records.retain(|(offset, _)| !bad.contains(offset));
            decoded = decode(&records);
        }
        decoded.stop.map_or(Ok(()), Err)?;
        let mut keys = Rows::default();
        encoder.encode(
            &rows::key_columns(&self.key, &decoded.columns),
            &mut keys.bytes,
            &mut keys.ends,
        )?;
        records.into_iter().zip(keys.iter()).for_each(|(record, key)| each(record, key));
        Ok(())
    }
}

pub struct SampledKey {
    pub key: Vec<u8>,
    pub partition: i32,
    /// The application has processed the record.
    pub consumed: bool,
    pub is_blank: bool,
}

/// The sampled keys and the recorded placement of one source.
pub struct SourceSample<'a> {
    pub source: &'a Source,
    pub partitions: i32,
    pub recorded: Option<&'a Placement>,
    pub keys: Vec<SampledKey>,
    /// How many offsets the application has processed, including those that have expired.
    pub consumed: usize,
}

impl SourceSample<'_> {
    /// Whether a known partitioner wrote the keys, some of them before partitions were added. Then
    /// a key may be in two partitions, though a sample of a large topic rarely has both records.
    fn has_grown(&self) -> bool {
        let explains = |partitioner| {
            let fits = |k: &SampledKey, n| partition_of(partitioner, &k.key, n) == k.partition;
            self.keys.iter().any(|k| !fits(k, self.partitions))
                && self.keys.iter().all(|k| (k.partition + 1..=self.partitions).any(|n| fits(k, n)))
        };
        // Every key fits a single partition.
        let telling = self.keys.iter().filter(|k| k.partition > 0).map(|k| &k.key);
        telling.collect::<HashSet<_>>().len() >= GROWTH_KEYS_MIN
            && KNOWN_PARTITIONERS.into_iter().any(explains)
    }
}

/// What existing state requires of a group.
pub struct PlacementConstraints {
    pub partitions: i32,
    pub partitioner: Option<Partitioner>,
    pub has_state: bool,
    /// The sources are joined, and need the same number of partitions.
    pub joined: bool,
}

pub struct PlacementDecision {
    /// None: a custom partitioner that keeps equal keys together.
    pub partitioner: Option<Partitioner>,
    /// Per source.
    pub repartitioned: Vec<bool>,
    /// Records were processed in other partitions than those that their keys have from now on.
    pub misplaced: bool,
}

pub fn decide(
    group: &KeyGroup,
    sources: &[SourceSample<'_>],
    needs: &PlacementConstraints,
) -> PlacementDecision {
    let hashable = can_encode(group) || needs.partitions == 1;
    let fits =
        |p, k: &SampledKey| hashable && partition_of(p, &k.key, needs.partitions) == k.partition;
    let already = |s: &SourceSample<'_>| s.recorded.is_some_and(|r| r.repartitioned);
    let must_repartition = |p, s: &SourceSample<'_>| {
        already(s) || s.partitions != needs.partitions || !s.keys.iter().all(|k| fits(p, k))
    };
    let misplaced = |p| {
        let keys = sources.iter().filter(|s| !already(s)).flat_map(|s| &s.keys);
        keys.filter(|k| k.consumed && !fits(p, k)).count()
    };
    let recorded =
        sources.iter().find_map(|s| Partitioner::parse(s.recorded?.partitioner.as_deref()?));
    // The recorded partitioner placed the state. Only a sample of all processed records can show
    // that another one would have done the same.
    let sampled = sources.iter().flat_map(|s| &s.keys).filter(|k| k.consumed).count();
    let exhaustive = sampled > 0 && sampled >= sources.iter().map(|s| s.consumed).sum();
    let settled = needs.has_state && recorded.is_some() && !exhaustive;
    let cost = |p: &Partitioner| {
        // A repartitioned table needs a changelog, so it costs more than a stream.
        let weight = |s: &SourceSample<'_>| 1 + s.source.kind as usize * sources.len();
        let moved: usize = sources.iter().filter(|s| must_repartition(*p, s)).map(weight).sum();
        let unexplained = sources.iter().filter(|s| {
            s.keys
                .iter()
                .any(|k| !k.consumed && partition_of(*p, &k.key, s.partitions) != k.partition)
        });
        let changes = Some(*p) != recorded;

        (
            misplaced(*p),
            changes && needs.has_state && moved > 0,
            moved,
            unexplained.count(),
            changes,
        )
    };
    let best = needs
        .partitioner
        .or(recorded.filter(|_| settled))
        .or(KNOWN_PARTITIONERS.into_iter().min_by_key(cost))
        .unwrap_or(KNOWN_PARTITIONERS[0]);
    let repartitioned: Vec<bool> = sources.iter().map(|s| must_repartition(best, s)).collect();

    let mut seen = HashMap::new();
    let mut keys = sources.iter().flat_map(|s| &s.keys);
    let unproven = needs.has_state && recorded.is_none() && keys.clone().count() < CHECKED_KEYS;

    // A sample cannot prove that two topics agree. It is trusted only where they have run so.
    let custom = (repartitioned.contains(&true) || unproven && needs.partitions > 1)
        && !settled
        && !sources.iter().any(SourceSample::has_grown)
        && group.repartitions.is_empty()
        && needs.partitioner.is_none()
        && (sources.len() == 1 || needs.has_state && recorded.is_none())
        && sources.iter().all(|s| {
            let fewer = s.partitions < needs.partitions && !needs.joined && sources.len() > 1;
            !already(s) && (s.partitions == needs.partitions || fewer)
        })
        && keys.all(|k| !k.is_blank && *seen.entry(&k.key).or_insert(k.partition) == k.partition);
    if custom {
        return PlacementDecision {
            partitioner: None,
            repartitioned: vec![false; sources.len()],
            misplaced: false,
        };
    }
    PlacementDecision { partitioner: Some(best), repartitioned, misplaced: misplaced(best) > 0 }
}

/// Checks the key placement of one source at run time.
pub struct PlacementMonitor {
    reader: KeyReader,
    pub placement: Placement,
    table: bool,
    records: usize,
    /// Doubles with each suspect, since a custom partitioner makes every record one.
    quiet_until: usize,
}

impl PlacementMonitor {
    pub fn all(
        plan: &Checked,
        sources: &BTreeMap<String, Placement>,
    ) -> Result<BTreeMap<String, PlacementMonitor>> {
        let mut out = BTreeMap::new();
        for group in key_groups(plan) {
            for &at in &group.sources {
                let (source, table) = (source(plan, at), plan.nodes[at].shape == Kind::Table);
                if let Some(placement) = sources.get(&source.topic).filter(|p| p.partitions > 1) {
                    let (reader, placement) = (KeyReader::new(source, &group)?, placement.clone());
                    let monitor =
                        PlacementMonitor { reader, placement, table, records: 0, quiet_until: 0 };
                    out.insert(source.topic.clone(), monitor);
                }
            }
        }
        Ok(out)
    }

    fn partitioner(&self) -> Option<Partitioner> {
        Partitioner::parse(self.placement.partitioner.as_deref()?)
    }

    /// Whether a row with the empty key would be out of place in this partition of a table.
    pub fn excludes_empty_key(&self, partition: i32) -> bool {
        self.table
            && self.reader.codec.is_none()
            && self.reader.is_checked(Some(&[]))
            && self.partitioner().map(|p| partition_of(p, &[], self.placement.partitions))
                != Some(partition)
    }

    /// The offset of a record that calls for a new decision.
    pub fn suspect(&mut self, set: &RecordSet) -> Result<Option<i64>> {
        self.records += set.len();
        let has_blank_key = self.reader.has_blank_key(set);
        if self.records < self.quiet_until && !has_blank_key {
            return Ok(None);
        }

        let step =
            if self.table || has_blank_key { 1 } else { set.len().div_ceil(CHECKED_KEYS).max(1) };
        let (mut suspect, partitioner) = (None, self.partitioner());
        self.reader.read(set, step, |(offset, _), key| {
            let expected = partitioner.map(|p| partition_of(p, key, self.placement.partitions));
            suspect = suspect.or((expected != Some(set.partition)).then_some(offset));
        })?;
        if suspect.is_some() {
            self.quiet_until = self.records * 2;
        }
        Ok(suspect)
    }
}
