//! Parses and builds the names of live, stray and deleted partition directories and their files.

use crate::checkpoint as names;
use crate::segment::parse_name;
use std::fmt::Write;
use wellhead_base::TopicId;
use wellhead_base::ids::topic_name_valid;

/// The files of the journal's ring, in the data directory.
pub(crate) const JOURNAL_FILES: [&str; 2] = ["wellhead-journal-0", "wellhead-journal-1"];

/// Marks the source of a move between data directories. It holds the name of the copy.
pub(crate) const MOVE_MARKER: &str = "wellhead-moved";

/// Says which erasure markers of a partition are pending.
pub(crate) const ERASURES: &str = "wellhead-erasures";

/// `topic-0` to its parts.
pub(crate) fn parse_dir_name(name: &str) -> Option<(&str, i32)> {
    let (topic, partition) = name.rsplit_once('-')?;
    let number: i32 = partition.parse().ok()?;
    (topic_name_valid(topic) && number >= 0 && number.to_string() == partition)
        .then_some((topic, number))
}

/// Kafka's `topic-0.<id>-<suffix>`, shortened to 255 bytes. `n`, from 1, makes the name unique.
pub(crate) fn suffixed_dir_name(
    topic: &str,
    partition: i32,
    id: TopicId,
    n: u32,
    suffix: &str,
) -> String {
    let mut tail = format!("-{partition}.{:032x}", u128::from_be_bytes(id.0));
    if n > 1 {
        let _ = write!(tail, "_{n}");
    }
    let _ = write!(tail, "-{suffix}");
    let room = 255usize.saturating_sub(tail.len());
    format!("{}{tail}", &topic[..topic.len().min(room)])
}

/// Whether a folder of this name was left by a deletion: `topic-0.<id>-delete`.
pub(crate) fn is_deleted_name(name: &str) -> bool {
    has_suffix(name, "delete")
}

/// Whether this is a [`suffixed_dir_name`] with `suffix`.
pub(crate) fn has_suffix(name: &str, suffix: &str) -> bool {
    let parts = name.strip_suffix(suffix).and_then(|n| n.strip_suffix('-')?.rsplit_once('.'));
    parts.is_some_and(|(of, id)| {
        !id.is_empty() && of.rsplit_once('-').is_some_and(|(_, n)| n.parse::<i32>().is_ok())
    })
}

/// Whether this file name is one that a partition log uses.
pub(crate) fn is_partition_file(name: &str) -> bool {
    let bare = name.trim_suffix(".tmp");
    let of_segment = bare
        .split_once('.')
        .is_some_and(|(base, suffix)| parse_name(bare, suffix).is_some() && !base.is_empty());
    of_segment || [names::LEADER_EPOCHS, names::PARTITION_METADATA, ERASURES].contains(&bare)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_known_by_their_form() {
        for (name, deleted) in [
            ("t-0.0b0b-delete", true),
            ("a.b-12.0b0b_2-delete", true),
            ("u-0.00-delete", true),
            ("to-delete", false),
            ("t-0-delete", false),
            ("notes.old-delete", false),
            ("t-0.0b0b-stray", false),
        ] {
            assert_eq!(is_deleted_name(name), deleted, "{name}");
        }
        for (name, ours) in [
            ("00000000000000000000.log", true),
            ("00000000000000000042.timeindex", true),
            ("00000000000000000042.snapshot.tmp", true),
            ("00000000000000000042.log.deleted", true),
            ("leader-epoch-checkpoint.tmp", true),
            ("partition.metadata", true),
            ("notes.txt", false),
            ("1.log", false),
            (".DS_Store", false),
            ("00000000000000000000 (copy).log", false),
        ] {
            assert_eq!(is_partition_file(name), ours, "{name}");
        }
        let long = "x".repeat(249);
        for n in [1, 2, 1000] {
            let name = suffixed_dir_name(&long, 12, TopicId([0xab; 16]), n, "delete");
            assert!(name.len() <= 255 && is_deleted_name(&name), "{name}");
        }
    }
}
