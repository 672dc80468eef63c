//! Suggestions for misspelled names.

/// Suggests the closest match for a misspelled name, if at most a third of its characters differ.
pub fn nearest<'a>(name: &str, among: &[&'a str]) -> Option<&'a str> {
    let lower = name.to_lowercase();
    let (length, distance_max) = (lower.chars().count(), name.chars().count().div_ceil(3));
    // The distance takes quadratic time, and is at least the difference of the lengths.
    let candidates = among.iter().map(|n| (n.to_lowercase(), *n));
    let near = candidates.filter(|(n, _)| n.chars().count().abs_diff(length) <= distance_max);
    let best = near.map(|(other, n)| (strsim::levenshtein(&lower, &other), n)).min()?;
    (best.0 <= distance_max).then_some(best.1)
}
