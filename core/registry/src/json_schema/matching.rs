//! Bipartite matching of the branches of two combined schemas: greedy first, then augmenting paths.
//!
//! Edges are tested on demand, so a list that changed little takes a linear number of comparisons.

use std::collections::VecDeque;

/// Whether each branch on the shorter side can have a partner of its own. `hints` has an entry per
/// left branch: its likely partner. The result is `None` as soon as `fits` returns `None`.
pub fn is_complete(
    hints: &[Option<usize>],
    right_len: usize,
    mut fits: impl FnMut(usize, usize) -> Option<bool>,
) -> Option<bool> {
    let mut owners = vec![None; right_len];
    let mut partners = vec![None; hints.len()];
    for (left, hint) in hints.iter().enumerate() {
        if let Some(right) = *hint
            && owners[right].is_none()
            && fits(left, right)?
        {
            (owners[right], partners[left]) = (Some(left), Some(right));
        }
    }

    let mut free: VecDeque<usize> = (0..right_len).filter(|r| owners[*r].is_none()).collect();
    let mut spare = hints.len().saturating_sub(right_len);
    'branches: for start in 0..hints.len() {
        if partners[start].is_some() || free.is_empty() {
            continue;
        }

        for _ in 0..free.len() {
            if fits(start, free[0])? {
                owners[free[0]] = Some(start);
                partners[start] = free.pop_front();
                continue 'branches;
            }
            free.rotate_left(1);
        }

        // Breadth-first search for a path that ends at a free branch.
        let mut queue = VecDeque::from([start]);
        let mut reached_from = vec![None; right_len];
        let mut unreached: Vec<usize> = (0..right_len).collect();
        while let Some(left) = queue.pop_front() {
            for right in std::mem::take(&mut unreached) {
                if !fits(left, right)? {
                    unreached.push(right);
                    continue;
                }
                reached_from[right] = Some(left);
                if let Some(owner) = owners[right] {
                    queue.push_back(owner);
                    continue;
                }

                free.retain(|other| *other != right);
                let mut next = Some(right);
                while let Some(right) = next {
                    owners[right] = reached_from[right];
                    next = owners[right].and_then(|left| partners[left].replace(right));
                }
                continue 'branches;
            }
        }

        if spare == 0 {
            return Some(false);
        }
        spare -= 1;
    }
    Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agrees_with_exhaustive_search_on_all_small_graphs() {
        fn maximum(left: usize, free: &[usize], edge: &dyn Fn(usize, usize) -> bool) -> usize {
            let Some(last) = left.checked_sub(1) else { return 0 };
            let with = |r: &usize| {
                let rest: Vec<_> = free.iter().copied().filter(|o| o != r).collect();
                1 + maximum(last, &rest, edge)
            };
            free.iter()
                .filter(|r| edge(last, **r))
                .map(with)
                .fold(maximum(last, free, edge), usize::max)
        }
        for (left, right) in [(3, 4), (4, 3), (3, 3), (0, 2), (2, 0)] {
            for graph in 0..1u32 << (left * right) {
                let edge = |l: usize, r: usize| graph >> (l * right + r) & 1 == 1;
                let expected = maximum(left, &[0, 1, 2, 3][..right], &edge) == left.min(right);
                for hint in [None, right.checked_sub(1)] {
                    assert_eq!(
                        is_complete(&vec![hint; left], right, |l, r| Some(edge(l, r))),
                        Some(expected)
                    );
                }
            }
        }
    }
}
