//! ACLs, credentials and elections against scripted brokers.

use super::*;
use crate::admin::security::{Acl, AclFilter, ScramChange, ScramCredential};
use wellhead_wire::messages::create_acls_response::AclCreationResult;
use wellhead_wire::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl,
};
use wellhead_wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use wellhead_wire::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use wellhead_wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};

fn acl(name: &str) -> Acl {
    Acl {
        resource_type: 2,
        name: name.into(),
        pattern: 3,
        principal: "User:ann".into(),
        host: "*".into(),
        operation: 3,
        permission: 3,
    }
}

#[test]
fn acls_are_created_by_the_controller_each_with_its_outcome() {
    let s = script::<CreateAclsRequest>(2, |map, n, node, r| {
        map.controller = 2;
        let code = |name: &str| match name {
            "late" if node != 2 => Code::NOT_CONTROLLER,
            "bad" => Code::INVALID_REQUEST,
            _ => Code::NO_ERROR,
        };
        assert!(n < 2, "what is final is not asked for again");
        let results = r.creations.iter().map(|c| AclCreationResult {
            error_code: code(&c.resource_name).get(),
            error_message: None,
        });
        Some(CreateAclsResponse { results: results.collect(), ..Default::default() })
    });
    let codes: Vec<_> = s
        .admin
        .create_acls(&[acl("late"), acl("bad"), acl("t")], LONG)
        .unwrap()
        .into_iter()
        .map(|r| r.err().map(|e| e.code))
        .collect();
    assert_eq!(codes, [None, Some(Code::INVALID_REQUEST), None]);
    let requested = s.asked();
    assert_eq!(
        requested.iter().map(|(node, r)| (*node, r.creations.len())).collect::<Vec<_>>(),
        [(1, 3), (2, 1)]
    );
    let c = &requested[0].1.creations[2];
    assert_eq!(
        (c.resource_type, c.resource_name.as_str(), c.resource_pattern_type, c.principal.as_str()),
        (2, "t", 3, "User:ann")
    );
    assert_eq!((c.host.as_str(), c.operation, c.permission_type), ("*", 3, 3));
}

#[test]
fn acls_are_found_and_a_broker_without_an_authorizer_says_so() {
    let s = script::<DescribeAclsRequest>(1, |_, _, _, r| {
        if r.resource_type_filter == 3 {
            return Some(DescribeAclsResponse {
                error_code: Code::SECURITY_DISABLED.get(),
                error_message: text("none here"),
                ..Default::default()
            });
        }
        let of = |principal: &str| AclDescription {
            principal: principal.into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
        };
        let resources = vec![DescribeAclsResource {
            resource_type: 2,
            resource_name: "t".into(),
            pattern_type: 3,
            acls: vec![of("User:ann"), of("User:bob")],
        }];
        Some(DescribeAclsResponse { resources, ..Default::default() })
    });
    let found = s.admin.describe_acls(&AclFilter::default(), LONG).unwrap();
    assert_eq!(found, [acl("t"), Acl { principal: "User:bob".into(), ..acl("t") }]);
    let e = s
        .admin
        .describe_acls(&AclFilter { resource_type: 3, ..Default::default() }, LONG)
        .unwrap_err();
    assert_eq!((e.code, e.message()), (Code::SECURITY_DISABLED, "none here"));
    let (_, any) = &s.asked()[0];
    assert_eq!(
        (any.resource_type_filter, any.pattern_type_filter, any.operation, any.permission_type),
        (1, 1, 1, 1)
    );
    assert_eq!(
        (&any.resource_name_filter, &any.principal_filter, &any.host_filter),
        (&None, &None, &None)
    );
}

#[test]
fn delete_acls_reports_partial_failures() {
    let s = script::<DeleteAclsRequest>(1, |_, _, _, r| {
        let of = |name: &str, code: Code| DeleteAclsMatchingAcl {
            error_code: code.get(),
            resource_type: 2,
            resource_name: name.into(),
            principal: "User:ann".into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
            ..Default::default()
        };
        let both = DeleteAclsFilterResult {
            matching_acls: vec![of("gone", Code::NO_ERROR), of("kept", Code::UNKNOWN)],
            ..Default::default()
        };
        let refused = DeleteAclsFilterResult {
            error_code: Code::INVALID_REQUEST.get(),
            ..Default::default()
        };
        assert_eq!(r.filters.len(), 2);
        Some(DeleteAclsResponse { filter_results: vec![both, refused], ..Default::default() })
    });
    let rows = s.admin.delete_acls(&[AclFilter::default(), AclFilter::default()], LONG).unwrap();
    assert_eq!(
        (rows[0].acls.as_slice(), rows[0].error.as_ref().map(|e| e.code)),
        (&[acl("gone")][..], Some(Code::UNKNOWN))
    );
    assert_eq!(
        (rows[1].acls.len(), rows[1].error.as_ref().map(|e| e.code)),
        (0, Some(Code::INVALID_REQUEST))
    );
}

#[test]
fn credentials_are_reported_by_user_and_changed_without_the_password() {
    let s = script::<DescribeUserScramCredentialsRequest>(1, |_, _, _, r| {
        let row = |name: &str| DescribeUserScramCredentialsResult {
            user: name.into(),
            error_code: if name == "bob" { Code::RESOURCE_NOT_FOUND.get() } else { 0 },
            credential_infos: vec![CredentialInfo { mechanism: 1, iterations: 8192 }],
            ..Default::default()
        };
        let results = r.users.iter().flatten().map(|u| row(&u.name)).collect();
        Some(DescribeUserScramCredentialsResponse { results, ..Default::default() })
    });
    let rows = s.admin.describe_scram(Some(&["ann", "bob"]), LONG).unwrap();
    assert_eq!(rows[0].1.as_ref().unwrap(), &[ScramCredential { mechanism: 1, iterations: 8192 }]);
    assert_eq!(rows[1].1.as_ref().unwrap_err().code, Code::RESOURCE_NOT_FOUND);
    assert_eq!(
        s.admin.describe_scram(Some(&["ann", "ann"]), LONG).unwrap_err().code,
        Code::INVALID_ARG
    );
    s.admin.describe_scram(None, LONG).unwrap();
    assert!(s.asked()[1].1.users.is_none());

    let s = script::<AlterUserScramCredentialsRequest>(1, |map, _, _, _| {
        map.lacking = Some(AlterUserScramCredentialsRequest::API_KEY);
        Some(AlterUserScramCredentialsResponse::default())
    });
    let credential = ScramCredential { mechanism: 2, iterations: 4096 };
    let set = ScramChange::Set { credential, salt: vec![1], salted: vec![2, 3] };
    s.admin
        .alter_scram(
            &[("ann".into(), set), ("bob".into(), ScramChange::Delete { mechanism: 1 })],
            LONG,
        )
        .unwrap();
    let (_, r) = &s.asked()[0];
    let u = &r.upsertions[0];
    assert_eq!(
        (u.name.as_str(), u.mechanism, u.iterations, &u.salt[..], &u.salted_password[..]),
        ("ann", 2, 4096, &[1][..], &[2, 3][..])
    );
    assert_eq!((r.deletions[0].name.as_str(), r.deletions[0].mechanism), ("bob", 1));
}

#[test]
fn an_unsupported_api_is_reported() {
    let s = script::<AlterUserScramCredentialsRequest>(1, |_, _, _, _| None);
    s.fleet.map.lock().lacking = Some(AlterUserScramCredentialsRequest::API_KEY);
    assert_eq!(s.admin.alter_scram(&[], LONG).unwrap_err().code, Code::UNSUPPORTED_FEATURE);
}

#[test]
fn leaders_are_elected_for_some_partitions_or_all() {
    let s = script::<ElectLeadersRequest>(1, |_, _, _, r| {
        let one = |topic: &str, partition_id, code: Code| ReplicaElectionResult {
            topic: topic.into(),
            partition_result: vec![PartitionResult {
                partition_id,
                error_code: code.get(),
                error_message: None,
            }],
        };
        let replica_election_results = match &r.topic_partitions {
            Some(_) => vec![one("a", 1, Code::NO_ERROR), one("b", 0, Code::ELECTION_NOT_NEEDED)],
            None => Vec::new(),
        };
        Some(ElectLeadersResponse { replica_election_results, ..Default::default() })
    });
    let rows = s.admin.elect_leaders(true, Some(&[tp("b", 0), tp("a", 1)]), LONG).unwrap();
    assert_eq!(
        rows.iter().map(|(p, r)| (p.clone(), r.as_ref().err().map(|e| e.code))).collect::<Vec<_>>(),
        [(tp("a", 1), None), (tp("b", 0), Some(Code::ELECTION_NOT_NEEDED)),]
    );
    assert!(s.admin.elect_leaders(false, None, LONG).unwrap().is_empty());
    let requested = s.asked();
    assert_eq!((requested[0].1.election_type, requested[1].1.election_type), (1, 0));
    assert_eq!(requested[0].1.topic_partitions.as_ref().map(Vec::len), Some(2));
}
