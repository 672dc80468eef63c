//! Internal topics get replicas by themselves: whoever began alone and got company must not lose
//! its groups or its schemas with its first node. Pure; the controller asks now and then and makes
//! the moves.

use std::collections::BTreeMap;
use wellhead_state::controller::Move;
use wellhead_state::image::{Image, Partition, is_internal};

/// Moves that give the partitions of internal topics `factor` replicas, as far as there are
/// brokers. They begin with each of them in turn, so that their leaders spread. None for those that
/// move.
pub fn growth(image: &Image, factor: i16) -> Vec<Move> {
    let brokers: Vec<i32> = image.nodes().filter(|b| b.active()).map(|b| b.id).collect();
    let wanted = usize::try_from(factor).unwrap_or(0).min(brokers.len());
    let mut held: BTreeMap<i32, usize> = brokers.iter().map(|b| (*b, 0)).collect();
    // Kafka does not call the registry's topic internal, since its registry is a client.
    let of_the_system = |name: &str| is_internal(name) || name == wellhead_registry::TOPIC;
    let internal = || image.topics().filter(|t| of_the_system(&t.name));
    for b in internal().flat_map(|t| &t.partitions).flat_map(|p| p.replicas.iter()) {
        held.entry(*b).and_modify(|n| *n += 1);
    }
    let mut moves = Vec::new();
    for topic in internal() {
        let few = |p: &Partition| {
            p.replicas.len() < wanted && p.adding.is_empty() && p.removing.is_empty()
        };
        for (i, p) in topic.partitions.iter().enumerate().filter(|(_, p)| few(p)) {
            let mut replicas = p.replicas.to_vec();
            while replicas.len() < wanted {
                let free =
                    held.iter_mut().filter(|(b, _)| !replicas.contains(b)).min_by_key(|(_, n)| **n);
                let Some((broker, n)) = free else { break };
                *n += 1;
                replicas.push(*broker);
            }
            let first = i % replicas.len().max(1);
            replicas.rotate_left(first);
            moves.push(Move {
                topic: topic.name.to_string(),
                partition: i as i32,
                replicas: Some(replicas),
            });
        }
    }
    moves
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;
    use wellhead_state::image::{Broker, OFFSETS_TOPIC, Record, Settings};

    fn image(brokers: i32, partitions: &[&[i32]]) -> Image {
        let mut image = Image::new(Settings {
            cluster_id: "c".into(),
            node_id: 1,
            default_partitions: 1,
            default_replication_factor: 1,
        });
        let id = TopicId([7; 16]);
        let broker = |id: i32| {
            Record::Broker(Broker {
                id,
                incarnation: TopicId([id as u8; 16]),
                epoch: 0,
                endpoints: Vec::new(),
                features: Vec::new(),
                rack: None,
                fenced: id == 9,
                stopping: false,
                directories: Vec::new(),
            })
        };
        let mut records: Vec<Record> = (1..=brokers).chain([9]).map(broker).collect();
        for (name, id) in [(OFFSETS_TOPIC, id), ("other", TopicId([8; 16]))] {
            records.push(Record::Topic { name: name.into(), id });
            records.extend(partitions.iter().enumerate().map(|(i, replicas)| Record::Partition {
                topic: id,
                partition: i as i32,
                state: Partition {
                    replicas: (*replicas).into(),
                    isr: (*replicas).into(),
                    leader: replicas[0],
                    ..Partition::default()
                },
            }));
        }
        records.iter().for_each(|r| image.replay(r).unwrap());
        image
    }

    #[test]
    fn the_groups_of_a_first_node_spread_over_those_that_come() {
        let alone: &[&[i32]] = &[&[1], &[1], &[1]];
        assert_eq!(growth(&image(1, alone), 3), []);
        let two = growth(&image(2, alone), 3);
        assert!(
            two.iter()
                .all(|m| m.topic == OFFSETS_TOPIC
                    && m.replicas.as_ref().is_some_and(|r| r.len() == 2)),
            "{two:?}"
        );
        let four = growth(&image(4, alone), 3);
        let mut held = [0; 5];
        four.iter().flat_map(|m| m.replicas.iter().flatten()).for_each(|b| held[*b as usize] += 1);
        assert_eq!((four.len(), held), (3, [0, 3, 2, 2, 2]));
        assert_eq!(growth(&image(4, alone), 1), [], "as the properties say");
        assert_eq!(growth(&image(4, &[&[1, 2, 3], &[2, 3, 4]]), 3), []);
    }
}
