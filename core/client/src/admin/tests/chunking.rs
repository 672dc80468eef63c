//! Tests that large calls are split into requests within the broker's limits.

use super::*;
use wellhead_base::limits::{
    CLIENT_REQUEST_ELEMENTS_MAX, METADATA_RECORDS_PER_REQUEST_MAX, REQUEST_ELEMENTS_MAX,
};

const MANY: usize = 2 * CLIENT_REQUEST_ELEMENTS_MAX + 5;

#[test]
fn offsets_of_many_partitions_are_asked_for_in_several_requests() {
    let s = script::<ListOffsetsRequest>(1, |_, _, _, r| {
        let row = |p: i32| ListOffsetsPartitionResponse {
            partition_index: p,
            offset: i64::from(p),
            ..Default::default()
        };
        let topics = r.topics.iter().map(|t| ListOffsetsTopicResponse {
            name: t.name.clone(),
            partitions: t.partitions.iter().map(|p| row(p.partition_index)).collect(),
        });
        Some(ListOffsetsResponse { topics: topics.collect(), ..Default::default() })
    });
    s.fleet.map.lock().leaders = vec![1; MANY];
    let specs: Vec<_> = (0..MANY as i32).rev().map(|p| (tp("t", p), OffsetSpec::Latest)).collect();
    let rows = s.admin.list_offsets(&specs, false, LONG).unwrap();
    assert!(rows.iter().zip(&specs).all(
        |(r, s)| r.0 == s.0 && r.1.as_ref().is_ok_and(|l| l.offset == i64::from(s.0.partition))
    ));
    let sizes: Vec<usize> = s
        .asked()
        .iter()
        .map(|(_, r)| r.topics.iter().map(|t| 1 + t.partitions.len()).sum())
        .collect();
    assert!(sizes.len() == 3 && sizes.iter().all(|n| *n < REQUEST_ELEMENTS_MAX), "{sizes:?}");
}

#[test]
fn offsets_of_a_group_are_committed_and_fetched_in_several_requests() {
    let offsets: Vec<_> = (0..MANY as i32).map(|p| tp("t", p).at(7)).collect();
    let s = script::<OffsetCommitRequest>(1, |_, n, _, r| {
        // The second is refused, and the others stay committed.
        let code = if n == 1 { Code::OFFSET_METADATA_TOO_LARGE.get() } else { 0 };
        let row = |p: i32| OffsetCommitResponsePartition { partition_index: p, error_code: code };
        let topics = r.topics.iter().map(|t| OffsetCommitResponseTopic {
            name: t.name.clone(),
            partitions: t.partitions.iter().map(|p| row(p.partition_index)).collect(),
            ..Default::default()
        });
        Some(OffsetCommitResponse { topics: topics.collect(), ..Default::default() })
    });
    let rows = s.admin.alter_group_offsets("g", &offsets, LONG).unwrap();
    assert_eq!(
        (s.asked().len(), rows.iter().filter(|r| r.error.is_some()).count()),
        (3, CLIENT_REQUEST_ELEMENTS_MAX)
    );

    let s = script::<OffsetFetchRequest>(1, |_, _, _, r| {
        let row = |p: &i32| OffsetFetchResponsePartitions {
            partition_index: *p,
            committed_offset: 7,
            ..Default::default()
        };
        let topics = r.groups[0].topics.iter().flatten().map(|t| OffsetFetchResponseTopics {
            name: t.name.clone(),
            partitions: t.partition_indexes.iter().map(row).collect(),
            ..Default::default()
        });
        let group = OffsetFetchResponseGroup {
            group_id: "g".into(),
            topics: topics.collect(),
            ..Default::default()
        };
        Some(OffsetFetchResponse { groups: vec![group], ..Default::default() })
    });
    let requested: Vec<_> = offsets.iter().map(TopicPartitionOffset::tp).collect();
    let rows = s.admin.list_group_offsets("g", Some(&requested), false, LONG).unwrap();
    assert!(s.asked().len() == 3 && rows.len() == MANY && rows.iter().all(|r| r.offset == 7));
}

/// A controller makes so many records for one request; the largest topic begins with as many
/// partitions as that and gets the others.
#[test]
fn a_topic_of_many_partitions_is_made_in_steps() {
    const MAX: usize = METADATA_RECORDS_PER_REQUEST_MAX;
    let made: Arc<Mutex<Vec<i32>>> = Arc::default();
    let seen = made.clone();
    let fleet = fleet(2, move |map, _, h, body| {
        let mut r = Reader::new(body);
        match h.api_key {
            CreateTopicsRequest::API_KEY => {
                let r = CreateTopicsRequest::decode(&mut r, h.api_version).unwrap();
                let size: usize =
                    r.topics.iter().map(|t| 1 + t.configs.len() + t.num_partitions as usize).sum();
                assert!(size <= MAX, "{size}");
                seen.lock().push(r.topics[0].num_partitions);
                map.leaders = vec![1; r.topics[0].num_partitions as usize];
                Some(answer(
                    h,
                    &created(r.topics.into_iter().map(|t| (t.name, Code::NO_ERROR, None))),
                ))
            }

            CreatePartitionsRequest::API_KEY => {
                let r = CreatePartitionsRequest::decode(&mut r, h.api_version).unwrap();
                let t = &r.topics[0];
                assert!(t.count as usize - map.leaders.len() <= MAX);
                seen.lock().push(t.count);
                map.leaders = vec![1; t.count as usize];
                let row =
                    CreatePartitionsTopicResult { name: t.name.clone(), ..Default::default() };
                Some(answer(
                    h,
                    &CreatePartitionsResponse { results: vec![row], ..Default::default() },
                ))
            }
            _ => None,
        }
    });

    let admin = Admin::with_cluster(cluster(&fleet.first), "tests");
    let large =
        NewTopic { name: "large".into(), partitions: 25_000, replication: 1, ..Default::default() };
    assert_eq!(
        summarize(&admin.create_topics(std::slice::from_ref(&large), LONG, false).unwrap()),
        ["large: ok"]
    );
    assert_eq!(*made.lock(), [MAX as i32 - 1, 2 * MAX as i32 - 1, 25_000]);

    assert_eq!(
        summarize(&admin.create_partitions(&[("large", 36_000, vec![])], LONG, false).unwrap()),
        ["large: ok"]
    );
    assert_eq!(made.lock()[3..], [25_000 + MAX as i32, 36_000]);

    // What two brokers cannot hold is refused before the first step.
    made.lock().clear();
    let huge = NewTopic { name: "huge".into(), partitions: 40_001, ..large };
    assert_eq!(admin.create_topics(&[huge], LONG, false).unwrap_err().code, Code::POLICY_VIOLATION);
    let grown = admin.create_partitions(&[("large", 40_001, vec![])], LONG, false).unwrap();
    assert_eq!(grown[0].1.as_ref().unwrap_err().code, Code::POLICY_VIOLATION);
    assert!(made.lock().is_empty());

    // Small ones share requests.
    let small: Vec<_> = (0..MAX)
        .map(|i| NewTopic {
            name: format!("t{i}"),
            partitions: 1,
            replication: 1,
            ..Default::default()
        })
        .collect();
    assert!(admin.create_topics(&small, LONG, false).unwrap().iter().all(|(_, r)| r.is_ok()));
    assert_eq!(made.lock().len(), 2);
}
