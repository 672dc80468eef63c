//! Consumer and share groups through a whole node.

use super::*;

fn join(group: &str, member: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

#[test]
fn groups_of_each_type_survive_a_restart() {
    let mut node = Node::start(&[]);
    let mut c = node.client();
    c.create("t", 3);
    c.alone("classic");
    // The broker chooses the member id in version 0.
    let joined = c.call(0, &join("consumer", ""));
    let (member, epoch) = (joined.member_id.expect("an id"), joined.member_epoch);
    let share = ShareGroupHeartbeatRequest {
        group_id: "share".into(),
        member_id: "m".into(),
        subscribed_topic_names: Some(vec!["t".into()]),
        ..Default::default()
    };
    assert_eq!(c.call(1, &share).error_code, 0);

    // Embedded members die with the broker's process.
    let crashed = node.crashed();
    let listed = crashed.client().call(5, &ListGroupsRequest::default()).groups;
    assert_eq!(listed.iter().map(|g| &*g.group_state).collect::<Vec<_>>(), ["Empty"; 3]);

    node.restart(&[]);
    let mut c = node.client();
    let group_ids = ["consumer", "share", "classic"].map(String::from).to_vec();
    for name in &group_ids {
        let request = ListGroupsRequest {
            types_filter: vec![name.to_uppercase()],
            states_filter: vec!["stable".into()],
        };
        let listed: Vec<_> = c.call(5, &request).groups.into_iter().map(|g| g.group_id).collect();
        assert_eq!(listed, [name.as_str()]);
    }
    let not_found = Code::GROUP_ID_NOT_FOUND.get();
    let request =
        ConsumerGroupDescribeRequest { group_ids: group_ids.clone(), ..Default::default() };
    let groups = c.call(1, &request).groups;
    assert_eq!(groups[0].members[0].assignment.topic_partitions[0].partitions, [0, 1, 2]);
    assert_eq!([groups[1].error_code, groups[2].error_code], [not_found; 2]);
    let groups = c.call(1, &ShareGroupDescribeRequest { group_ids, ..Default::default() }).groups;
    assert_eq!(groups[1].members[0].assignment.topic_partitions[0].topic_name, "t");

    for (member, member_epoch, code) in [
        (&*member, epoch, Code::NONE),
        (&*member, epoch - 1, Code::STALE_MEMBER_EPOCH),
        ("other", epoch, Code::UNKNOWN_MEMBER_ID),
    ] {
        let groups = vec![offset_fetch_request::OffsetFetchRequestGroup {
            group_id: "consumer".into(),
            member_id: Some(member.into()),
            member_epoch,
            topics: None,
        }];
        let fetched = c.call(9, &OffsetFetchRequest { groups, ..Default::default() });
        assert_eq!(Code(fetched.groups[0].error_code), code);
    }
}

#[test]
fn a_pattern_matches_whole_names_and_new_topics() {
    let node = Node::start(&[]);
    let mut c = node.client();
    let with_pattern = |pattern: &str| ConsumerGroupHeartbeatRequest {
        subscribed_topic_regex: Some(pattern.into()),
        ..join("g", "m")
    };
    for invalid in ["[", "a)(b", "(a{1000}){1000}"] {
        let code = Code(c.call(1, &with_pattern(invalid)).error_code);
        assert_eq!(code, Code::INVALID_REGULAR_EXPRESSION, "{invalid}");
    }
    c.create("ab", 1);
    let joined = c.call(1, &with_pattern("a|b"));
    assert!(joined.assignment.expect("an assignment").topic_partitions.is_empty());
    let created = c.create("b", 1);
    let next =
        ConsumerGroupHeartbeatRequest { member_epoch: joined.member_epoch, ..join("g", "m") };
    let topics = c.call(1, &next).assignment.expect("an assignment").topic_partitions;
    assert_eq!(topics.iter().map(|t| t.topic_id).collect::<Vec<_>>(), [created]);
}

#[test]
fn a_change_may_exceed_the_message_size_limit() {
    let mut node = Node::start(&[]);
    let mut c = node.client();
    let members = (0..15).map(|i| {
        let member_id = format!("{i:030000}");
        assert_eq!(c.call(1, &join("g", &member_id)).error_code, 0);
        leave_group_request::MemberIdentity { member_id, ..Default::default() }
    });
    let leave = LeaveGroupRequest {
        group_id: "g".into(),
        members: members.collect(),
        ..Default::default()
    };
    assert_eq!(c.call(5, &leave).error_code, 0);
    node.restart(&[]);
    assert_eq!(node.client().call(5, &ListGroupsRequest::default()).groups[0].group_state, "Empty");
}

#[test]
fn the_migration_policy_can_forbid_an_upgrade() {
    let node = Node::start(&[("group.consumer.migration.policy", "disabled")]);
    let mut c = node.client();
    let (member, generation) = c.alone("g");
    let message = c.call(1, &join("g", "m")).error_message.expect("an error");
    assert!(message.contains("group.consumer.migration.policy"), "{message}");
    assert_eq!(c.beat("g", &member, generation), Code::NONE);
}
