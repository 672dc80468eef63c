//! The engine's errors recommend a program's properties and commands, which a stored query lacks.

const START_OVER: &str = "Restore the previous statement if it was replaced, or start over: DROP \
                          it with DELETE TOPIC, and create it again";
const RAISE_MEMORY: &str = "Raise the budget with the query's option memory, or use smaller \
                            values, more selective keys or shorter windows";

/// A sentence of advice that names the first is replaced by the second. The first match counts.
const ADVICE: &[(&str, &str)] = &[
    ("state.rebuild", "Replace it WITH (backfill = false), or DROP it with DELETE TOPIC"),
    ("streams reset", START_OVER),
    ("processing.guarantee", START_OVER),
    (
        "state.disk.max.bytes",
        "Raise the query's option disk or memory, or use more selective keys or shorter windows",
    ),
    ("state.dir", "Check the disk of the node's data directory, and its free space"),
    ("state.max.bytes,", RAISE_MEMORY),
    ("poll.records", RAISE_MEMORY),
    (
        "and max.poll.interval.ms",
        "Raise the owner's producer_byte_rate quota, or the nodes' transaction.max.timeout.ms",
    ),
    ("transaction.timeout.ms", "Check the owner's quotas and the load of the nodes"),
];

/// Replacements within a sentence.
const PHRASES: &[(&str, &str)] = &[
    (" (create.sources=true creates it)", ""),
    ("max.timestamp.ahead.ms", "the query's option max_ahead"),
];

/// Rewrites a message whose first sentence is the cause.
pub fn for_stored_query(message: &str) -> String {
    let message =
        PHRASES.iter().fold(message.to_owned(), |text, (old, new)| text.replace(old, new));
    let mut sentences: Vec<&str> = message.split(". ").collect();
    for sentence in &mut sentences[1..] {
        if let Some((_, advice)) = ADVICE.iter().find(|(name, _)| sentence.contains(name)) {
            *sentence = advice;
        }
    }
    sentences.dedup();
    sentences.join(". ")
}
