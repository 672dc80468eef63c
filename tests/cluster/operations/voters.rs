//! AddRaftVoter and RemoveRaftVoter.

use crate::harness::{Cluster, wait_for};
use wellhead_base::Code;
use wellhead_cluster_tests::until;
use wellhead_cluster_tests::workload::ask;
use wellhead_wire::messages::describe_quorum_request::{PartitionData, TopicData};
use wellhead_wire::messages::describe_quorum_response::{PartitionData as Quorum, ReplicaState};
use wellhead_wire::messages::{AddRaftVoterRequest, DescribeQuorumRequest, RemoveRaftVoterRequest};

fn describe(address: &str) -> Quorum {
    let log = TopicData {
        topic_name: "__cluster_metadata".into(),
        partitions: vec![PartitionData::default()],
    };
    let request = DescribeQuorumRequest { topics: vec![log] };
    until("the quorum has a leader", || {
        ask(address, &request, 2)?.topics.pop()?.partitions.pop().filter(|p| p.error_code == 0)
    })
}

fn ids(replicas: &[ReplicaState]) -> Vec<i32> {
    replicas.iter().map(|replica| replica.replica_id).collect()
}

#[test]
fn an_operator_replaces_the_leading_voter_and_the_choice_lasts_until_a_voter_is_lost() {
    let mut cluster = Cluster::start(3, "-c wellhead.voter.absence.max.ms=3000");
    cluster.join("-c wellhead.voter.absence.max.ms=3000");
    let address = cluster.node(4).address.clone();
    let before = describe(&address);
    let (spare, old_leader) = (&before.observers[0], before.leader_id);
    let leader = before.current_voters.iter().find(|v| v.replica_id == old_leader).unwrap();
    let add = |cluster_id: Option<&str>| {
        let request = AddRaftVoterRequest {
            cluster_id: cluster_id.map(str::to_owned),
            timeout_ms: 30_000,
            voter_id: spare.replica_id,
            voter_directory_id: spare.replica_directory_id,
            ..AddRaftVoterRequest::default()
        };
        Code(ask(&address, &request, 1).unwrap().error_code)
    };
    assert_eq!(add(Some("another")), Code::INCONSISTENT_CLUSTER_ID);
    assert_eq!([add(None), add(None)], [Code::NONE, Code::DUPLICATE_VOTER]);
    assert_eq!(describe(&address).current_voters.len(), 4);

    let request = RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: old_leader,
        voter_directory_id: leader.replica_directory_id,
    };
    let remove = || Code(ask(&address, &request, 0).unwrap().error_code);
    assert_eq!(remove(), Code::NONE);
    wait_for("the change is committed", || remove() == Code::VOTER_NOT_FOUND);
    cluster.run("topic create t");
    let after = describe(&address);
    assert_eq!(ids(&after.observers), [old_leader]);
    assert_ne!(after.leader_id, old_leader);

    let lost = ids(&after.current_voters).into_iter().find(|id| *id != 4).unwrap();
    cluster.node(lost).kill();
    wait_for("the controller chooses again", || ids(&describe(&address).observers) == [lost]);
}
