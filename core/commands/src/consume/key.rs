//! `--key`: prints a key's existing records through the key index.

use super::{Printer, Span, is_read_committed};
use crate::connect::Cluster;
use crate::fail::CommandResult;
use crate::topic;
use wellhead::TopicPartition;
use wellhead::streams::run::selection::KeyLookup;

/// Advances each partition's offset as far as its index reaches. The consumer reads the rest.
pub(super) fn print_indexed(
    cluster: &Cluster,
    partitions: &mut [(TopicPartition, i64, Span)],
    printer: &mut Printer,
    keep_reading: &dyn Fn() -> bool,
) -> CommandResult {
    // The index omits aborted records.
    let Some(key) = printer.key.clone().filter(|_| is_read_committed(cluster)) else {
        return Ok(());
    };
    let admin = cluster.admin()?;
    let all: Vec<_> = partitions.iter().map(|(tp, ..)| tp.clone()).collect();
    let ends = topic::last_stable_offsets(cluster, &admin, &all)?;
    for ((tp, from, span), end) in partitions.iter_mut().zip(ends) {
        let mut lookup = KeyLookup::new(tp.clone(), vec![key.clone()]);
        let mut unread = *from..end.min(span.end);
        while printer.left > 0
            && keep_reading()
            && let Some(sets) = lookup.next(&admin, &mut unread, cluster.timeout)
        {
            sets.iter().try_for_each(|set| printer.records(set, span.begin, span.end))?;
        }
        *from = unread.start;
    }
    printer.out.flush()
}
