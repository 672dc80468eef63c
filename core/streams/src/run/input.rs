//! From what a consumer fetched to what the engine is fed.

use crate::engine::Input;
use crate::headers::Headers;
use wellhead_client::RecordSet;

/// The first `n` records of a set as the engine takes them.
pub(super) fn input_of<R>(set: &RecordSet, n: usize, f: impl FnOnce(&Input<'_>) -> R) -> R {
    let (mut keys, mut values) = (Vec::with_capacity(n), Vec::with_capacity(n));
    let (mut times, mut offsets) = (Vec::with_capacity(n), Vec::with_capacity(n));
    for r in set.iter().take(n) {
        keys.push(r.key);
        values.push(r.value);
        times.push(r.timestamp);
        offsets.push(r.offset);
    }
    let headers =
        if set.has_headers() { Headers::of(set.iter().take(n).map(|r| r.headers())) } else { None };
    f(&Input {
        keys: &keys,
        values: &values,
        times: &times,
        offsets: &offsets,
        headers: headers.as_ref(),
    })
}
