//! Coverage, balance and stickiness of the assignors.

use super::*;
use wellhead_base::env::Rng;

type Assignor = fn(&[Subscriber<'_>]) -> Vec<Assignment>;

fn topics(counts: &[i32]) -> Topics {
    (1..).zip(counts).map(|(id, count)| (TopicId([id; 16]), *count)).collect()
}

/// Members beyond `previous` are new.
fn run(assignor: Assignor, members: &[Topics], previous: &[Assignment]) -> Vec<Assignment> {
    let none = Assignment::new();
    let subscribers = members.iter().enumerate().map(|(i, topics)| Subscriber {
        instance_id: None,
        topics: topics.clone(),
        previous: previous.get(i).unwrap_or(&none),
    });
    assignor(&subscribers.collect::<Vec<_>>())
}

fn revoked(before: &[Assignment], after: &[Assignment]) -> usize {
    before.iter().zip(after).map(|(before, after)| before.difference(after).count()).sum()
}

#[test]
fn uniform_moves_the_minimum_among_a_thousand_members() {
    let members = vec![topics(&[1_000; 10]); 1_000];
    let before = run(uniform, &members[1..], &[]);
    let joined = run(uniform, &members, &before);
    assert!(joined.iter().all(|assignment| assignment.len() == 10));
    assert_eq!(revoked(&before, &joined), 10);
    assert_eq!(revoked(&joined[1..], &run(uniform, &members[1..], &joined[1..])), 0);
}

#[test]
fn uniform_gives_a_new_member_a_part_of_each_topic() {
    let members = vec![topics(&[4, 4]); 2];
    let after = run(uniform, &members, &run(uniform, &members[1..], &[]));
    assert_eq!(by_topic(&after[1]).map(|(_, indexes)| indexes.len()).collect::<Vec<_>>(), [2, 2]);
}

#[test]
fn range_copartitions_topics_in_the_order_of_instance_ids() {
    let previous = &Assignment::new();
    let subscribers = [None, Some("b"), Some("a")].map(|instance_id| Subscriber {
        instance_id,
        topics: topics(&[5, 5]),
        previous,
    });
    for (assignment, expected) in range(&subscribers).iter().zip([&[4][..], &[2, 3], &[0, 1]]) {
        assert_eq!(by_topic(assignment).map(|t| t.1).collect::<Vec<_>>(), [expected, expected]);
    }
}

#[test]
fn shared_spreads_many_members_over_few_partitions() {
    let (members, mut assignments) = (vec![topics(&[4]); 40], Vec::new());
    for size in 1..=members.len() {
        assignments = run(shared, &members[..size], &assignments);
    }
    let sharing = |index| assignments.iter().flatten().filter(|p| p.1 == index).count();
    assert_eq!([0, 1, 2, 3].map(sharing), [10; 4]);
}

/// Includes members without any topic (KAFKA-16930), and previous assignments that overlap or name
/// partitions that no longer exist.
#[test]
fn any_subscriptions_are_covered_and_balanced() {
    let (mut rng, mut previous) = (Rng::seeded(1), Vec::new());
    for _ in 0..300 {
        let all = topics(&[(); 4].map(|()| 1 + rng.below(9) as i32));
        let members: Vec<Topics> = (0..rng.below(8))
            .map(|_| all.clone().into_iter().filter(|_| rng.below(2) == 0).collect())
            .collect();
        let wanted: Assignment =
            members.iter().flatten().flat_map(|(id, n)| (0..*n).map(|i| (*id, i))).collect();
        let results = [uniform, range, shared].map(|assignor| run(assignor, &members, &previous));
        for result in &results {
            assert_eq!(result.iter().flatten().copied().collect::<Assignment>(), wanted);
            assert!(
                result.iter().zip(&members).all(|(a, m)| a.iter().all(|p| m.contains_key(&p.0)))
            );
        }
        let [even, ranges, overlapping] = results;
        assert_eq!([&even, &ranges].map(|r| r.iter().flatten().count()), [wanted.len(); 2]);
        for (i, topics) in members.iter().enumerate() {
            let mut spare = even.iter().filter(|other| other.len() > even[i].len() + 1).flatten();
            assert!(!spare.any(|p| topics.contains_key(&p.0)), "{even:?}");
            assert_eq!(overlapping[i].is_empty(), topics.is_empty());
        }
        assert_eq!(run(uniform, &members, &even), even);
        previous = overlapping;
    }
}
