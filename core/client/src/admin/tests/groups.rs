//! Groups and their offsets against scripted brokers.

use super::*;

#[test]
fn groups_are_listed_by_all_brokers_and_one_that_fails_is_reported() {
    let s = script::<ListGroupsRequest>(3, |_, n, node, _| {
        let group = |id: &str| ListedGroup {
            group_id: id.into(),
            protocol_type: "consumer".into(),
            group_state: "Stable".into(),
            group_type: "classic".into(),
        };
        let (error_code, groups) = match node {
            1 if n < 3 => (Code::COORDINATOR_LOAD_IN_PROGRESS, vec![]),
            1 => (Code::NO_ERROR, vec![group("z"), group("twice")]),
            2 => (Code::CLUSTER_AUTHORIZATION_FAILED, vec![]),
            _ => (Code::NO_ERROR, vec![group("a"), group("twice")]),
        };
        Some(ListGroupsResponse { error_code: error_code.get(), groups, ..Default::default() })
    });
    let (groups, errors) = s.admin.list_groups(&["Stable"], &["classic"], LONG).unwrap();
    assert_eq!(groups.iter().map(|g| g.group_id.as_str()).collect::<Vec<_>>(), ["a", "twice", "z"]);
    assert_eq!(
        (groups[0].state.as_str(), groups[0].group_type.as_str(), groups[0].protocol_type.as_str()),
        ("Stable", "classic", "consumer")
    );
    assert_eq!(errors.len(), 1);
    assert!(
        errors[0].code == Code::CLUSTER_AUTHORIZATION_FAILED
            && errors[0].message().starts_with("broker 2: "),
        "{errors:?}"
    );
    assert!(
        s.asked()
            .iter()
            .all(|(_, r)| r.states_filter == ["Stable"] && r.types_filter == ["classic"])
    );
}

#[test]
fn a_group_is_described_by_its_coordinator_wherever_it_moved() {
    let s = script::<DescribeGroupsRequest>(2, |map, _, node, r| {
        map.coordinator = 2;
        let assigned = encode_assignment(&[("t".into(), 1), ("t".into(), 0)]);
        let member = |id: &str, assigned: &Bytes| DescribedGroupMember {
            member_id: id.into(),
            group_instance_id: text("i"),
            client_id: "c".into(),
            client_host: "/h".into(),
            member_assignment: assigned.clone(),
            ..Default::default()
        };

        let group = |id: &String| {
            let g = DescribedGroup {
                group_id: id.clone(),
                group_state: "Stable".into(),
                protocol_data: "range".into(),
                ..Default::default()
            };
            match id.as_str() {
                _ if node == 1 => DescribedGroup { error_code: Code::NOT_COORDINATOR.get(), ..g },
                "gone" => DescribedGroup {
                    error_code: Code::GROUP_ID_NOT_FOUND.get(),
                    error_message: text("Group gone not found."),
                    ..g
                },
                "secret" => {
                    DescribedGroup { error_code: Code::GROUP_AUTHORIZATION_FAILED.get(), ..g }
                }
                "connect" => DescribedGroup {
                    protocol_type: "connect".into(),
                    members: vec![member("m", &assigned)],
                    ..g
                },
                _ => {
                    let members = vec![
                        member("m", &assigned),
                        member("n", &Bytes::from_static(b"\x00\x01\x7f")),
                        member("o", &Bytes::new()),
                    ];
                    DescribedGroup {
                        protocol_type: "consumer".into(),
                        members,
                        authorized_operations: 5,
                        ..g
                    }
                }
            }
        };

        Some(DescribeGroupsResponse {
            groups: r.groups.iter().map(group).collect(),
            ..Default::default()
        })
    });

    // A broker without the newer group types.
    s.fleet.map.lock().only = &[(3, 0, 12), (10, 0, 4), (15, 0, 6), (18, 0, 3)];
    let rows = s.admin.describe_groups(&["g", "gone", "secret", "connect"], LONG).unwrap();
    assert_eq!(
        summarize(&rows),
        [
            "g: ok",
            "gone: ok",
            "secret: GROUP_AUTHORIZATION_FAILED Broker: Group authorization failed",
            "connect: ok"
        ]
    );

    let group = |i: usize| rows[i].1.as_ref().unwrap();
    let g = group(0);
    assert_eq!(
        (
            g.group_id.as_str(),
            g.state.as_str(),
            g.protocol.as_str(),
            g.coordinator.id,
            g.authorized_operations
        ),
        ("g", "Stable", "range", 2, 5)
    );

    let m = &g.members[0];
    assert_eq!(
        (
            m.member_id.as_str(),
            m.group_instance_id.as_deref(),
            m.client_id.as_str(),
            m.client_host.as_str()
        ),
        ("m", Some("i"), "c", "/h")
    );
    let mut assigned = m.assignment.clone();
    assigned.sort();
    assert_eq!(assigned, [tp("t", 0), tp("t", 1)]);
    assert!(g.members[1].assignment.is_empty() && g.members[2].assignment.is_empty());

    assert_eq!((group(1).state.as_str(), group(1).group_id.as_str()), ("Dead", "gone"));
    assert!(group(3).members[0].assignment.is_empty());
    assert_eq!(s.asked().iter().map(|a| a.0).collect::<Vec<_>>(), [1, 2]);
    assert!(s.asked()[0].1.include_authorized_operations);
}

#[test]
fn deleted_groups_have_their_own_outcomes() {
    let s = script::<DeleteGroupsRequest>(1, |_, n, _, r| {
        let row = |id: &String| {
            let code = match id.as_str() {
                "busy" => Code::NON_EMPTY_GROUP,
                "loading" if n == 0 => Code::COORDINATOR_LOAD_IN_PROGRESS,
                _ => Code::NO_ERROR,
            };
            DeletableGroupResult { group_id: id.clone(), error_code: code.get() }
        };
        Some(DeleteGroupsResponse {
            results: r.groups_names.iter().map(row).collect(),
            ..Default::default()
        })
    });
    let rows = s.admin.delete_groups(&["loading", "busy", "a"], LONG).unwrap();
    assert_eq!(
        summarize(&rows),
        ["loading: ok", "busy: NON_EMPTY_GROUP Broker: The group is not empty", "a: ok"]
    );
    assert_eq!(s.asked().iter().map(|a| a.1.groups_names.len()).collect::<Vec<_>>(), [3, 1]);
}

#[test]
fn a_groups_offsets_are_listed_once_they_are_stable() {
    let s = script::<OffsetFetchRequest>(1, |_, n, _, r| {
        let row = |p: i32| OffsetFetchResponsePartitions {
            partition_index: p,
            committed_offset: if p == 0 { 9 } else { -1 },
            committed_leader_epoch: 4,
            metadata: text(if p == 0 { "note" } else { "" }),
            error_code: if n == 0 && p == 0 { Code::UNSTABLE_OFFSET_COMMIT.get() } else { 0 },
        };
        let requested = &r.groups[0];
        let partitions =
            requested.topics.as_ref().map_or(vec![0], |t| t[0].partition_indexes.clone());
        let topics = vec![OffsetFetchResponseTopics {
            name: "t".into(),
            partitions: partitions.into_iter().map(row).collect(),
            ..Default::default()
        }];
        let group = OffsetFetchResponseGroup {
            group_id: requested.group_id.clone(),
            topics,
            ..Default::default()
        };
        Some(OffsetFetchResponse { groups: vec![group], ..Default::default() })
    });
    let rows =
        s.admin.list_group_offsets("g", Some(&[tp("t", 2), tp("t", 0)]), true, LONG).unwrap();
    assert_eq!(
        returned_offsets(&rows),
        [(2, OFFSET_INVALID, Code::NO_ERROR), (0, 9, Code::NO_ERROR)]
    );
    assert_eq!(
        (rows[1].metadata.as_deref(), rows[1].leader_epoch, rows[0].metadata.as_deref()),
        (Some("note"), 4, None)
    );
    let rows = s.admin.list_group_offsets("g", None, false, LONG).unwrap();
    assert_eq!(returned_offsets(&rows), [(0, 9, Code::NO_ERROR)]);
    let stable: Vec<_> =
        s.asked().iter().map(|(_, r)| (r.require_stable, r.groups[0].topics.is_some())).collect();
    assert_eq!(stable, [(true, true), (true, true), (false, false)]);
}

#[test]
fn a_groups_offsets_are_committed_and_deleted_per_partition() {
    let s = script::<OffsetCommitRequest>(2, |map, n, _, r| {
        map.coordinator = 2;
        let code = |p: i32| match (n, p) {
            (0, 0) => Code::NOT_COORDINATOR,
            (_, 1) => Code::UNKNOWN_TOPIC_OR_PART,
            _ => Code::NO_ERROR,
        };
        let row = |p: i32| OffsetCommitResponsePartition {
            partition_index: p,
            error_code: code(p).get(),
        };
        let topics = r.topics.iter().map(|t| OffsetCommitResponseTopic {
            name: t.name.clone(),
            partitions: t.partitions.iter().map(|p| row(p.partition_index)).collect(),
            ..Default::default()
        });
        Some(OffsetCommitResponse { topics: topics.collect(), ..Default::default() })
    });
    let mut first = tp("t", 0).at(5);
    first.metadata = text("note");
    first.leader_epoch = 3;
    let rows = s.admin.alter_group_offsets("g", &[first, tp("t", 1).at(6)], LONG).unwrap();
    assert_eq!(
        returned_offsets(&rows),
        [(0, 5, Code::NO_ERROR), (1, 6, Code::UNKNOWN_TOPIC_OR_PART)]
    );
    let requested = s.asked();
    assert_eq!(
        requested.iter().map(|a| (a.0, a.1.topics[0].partitions.len())).collect::<Vec<_>>(),
        [(1, 2), (2, 1)]
    );
    let (_, r) = &requested[1];
    let p = &r.topics[0].partitions[0];
    assert_eq!(
        (r.group_id.as_str(), r.generation_id_or_member_epoch, r.member_id.as_str()),
        ("g", -1, "")
    );
    assert_eq!(
        (p.committed_offset, p.committed_leader_epoch, p.committed_metadata.as_deref()),
        (5, 3, Some("note"))
    );
    assert_eq!(
        s.admin.alter_group_offsets("g", &[tp("t", 0).at(OFFSET_END)], LONG).unwrap_err().code,
        Code::INVALID_ARG
    );

    let s = script::<OffsetDeleteRequest>(1, |_, n, _, r| {
        if n == 0 {
            return Some(OffsetDeleteResponse {
                error_code: Code::NOT_COORDINATOR.get(),
                ..Default::default()
            });
        }
        if r.group_id == "gone" {
            return Some(OffsetDeleteResponse {
                error_code: Code::GROUP_ID_NOT_FOUND.get(),
                ..Default::default()
            });
        }
        let code = |p: i32| if p == 1 { Code::GROUP_SUBSCRIBED_TO_TOPIC } else { Code::NO_ERROR };
        let row = |p: i32| OffsetDeleteResponsePartition {
            partition_index: p,
            error_code: code(p).get(),
        };
        let topics = r.topics.iter().map(|t| OffsetDeleteResponseTopic {
            name: t.name.clone(),
            partitions: t.partitions.iter().map(|p| row(p.partition_index)).collect(),
        });
        Some(OffsetDeleteResponse { topics: topics.collect(), ..Default::default() })
    });
    let rows = s.admin.delete_group_offsets("g", &[tp("t", 1), tp("t", 0)], LONG).unwrap();
    assert_eq!(
        returned_offsets(&rows),
        [(1, OFFSET_INVALID, Code::GROUP_SUBSCRIBED_TO_TOPIC), (0, OFFSET_INVALID, Code::NO_ERROR)]
    );
    assert_eq!(
        s.fleet.map.lock().coordinator_asks,
        2,
        "the coordinator is asked for again after NOT_COORDINATOR"
    );
    assert_eq!(
        s.admin.delete_group_offsets("gone", &[tp("t", 0)], LONG).unwrap_err().code,
        Code::GROUP_ID_NOT_FOUND
    );
}

#[test]
fn a_streams_group_is_found_after_the_other_types_and_its_tasks_become_partitions() {
    use streams_group_describe_response as streams;
    let fleet = fleet(1, |_, _, h, _| {
        macro_rules! response {
            ($response:ident, $module:ident, $($field:ident: $value:expr),*) => {{
                let group = $module::DescribedGroup {
                    group_id: "app".into(), $($field: $value,)* ..Default::default()
                };
                answer(h, &$response { groups: vec![group], ..Default::default() })
            }};
        }

        let tasks = |p| vec![streams::TaskIds { subtopology_id: "0".into(), partitions: vec![p] }];
        let assignment = streams::Assignment {
            active_tasks: tasks(2),
            standby_tasks: tasks(3),
            ..Default::default()
        };
        let subtopology = streams::Subtopology {
            subtopology_id: "0".into(),
            source_topics: vec!["in".into()],
            repartition_source_topics: vec![streams::TopicInfo {
                name: "keyed".into(),
                ..Default::default()
            }],
            ..Default::default()
        };

        Some(match h.api_key {
            15 => response!(DescribeGroupsResponse, describe_groups_response,
                group_state: "Dead".into()),
            69 => response!(ConsumerGroupDescribeResponse, consumer_group_describe_response,
                error_code: Code::GROUP_ID_NOT_FOUND.get()),
            77 => response!(ShareGroupDescribeResponse, share_group_describe_response,
                error_code: Code::UNSUPPORTED_VERSION.get()),
            _ => response!(StreamsGroupDescribeResponse, streams, group_epoch: 7,
            members: vec![streams::Member { assignment, ..Default::default() }],
            topology: Some(streams::Topology {
                epoch: 0, subtopologies: Some(vec![subtopology])
            })),
        })
    });

    let admin = Admin::with_cluster(cluster(&fleet.first), "tests");
    let g = admin.describe_group_details(&["app"], LONG).unwrap().remove(0).1.unwrap();
    assert_eq!((g.group_type, g.group_epoch), (GroupType::Streams, Some(7)));
    assert_eq!(g.description.members[0].assignment, [tp("in", 2), tp("keyed", 2)]);
    assert_eq!(g.members[0].standby_tasks, ["0_3"]);
}
