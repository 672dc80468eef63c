//! Whose turn it is when any broker may answer. Pure: the time is an argument.
//!
//! A broker that is cut off from its cluster goes on answering, with what was true before. So no
//! broker keeps the first place: they take turns, and whoever was put behind the others comes back
//! by itself.

use std::collections::HashMap;
use wellhead_net::Address;

/// So long a broker that kept silent stands behind the others, unless it does so again.
const DEPRIORITIZE_MS: i64 = 5_000;

#[derive(Default)]
pub(super) struct BrokerRotation {
    turn: usize,
    /// Who left a question open, and until when that counts.
    unresponsive: HashMap<Address, i64>,
}

impl BrokerRotation {
    /// Gives whether that is news.
    pub fn mark_unresponsive(&mut self, address: &Address, now_ms: i64) -> bool {
        let before =
            self.unresponsive.insert(address.clone(), now_ms.saturating_add(DEPRIORITIZE_MS));
        before.is_none_or(|until_ms| until_ms <= now_ms)
    }

    pub fn mark_responsive(&mut self, address: &Address) {
        self.unresponsive.remove(address);
    }

    /// Whom to try, from the first to the last: the `known` brokers, each time from the next one
    /// on, then what else `bootstrap` has.
    pub fn next(
        &mut self,
        mut known: Vec<Address>,
        bootstrap: &[Address],
        now_ms: i64,
    ) -> Vec<Address> {
        self.unresponsive.retain(|_, until_ms| now_ms < *until_ms);
        self.turn = self.turn.wrapping_add(1);
        if let Some(first) = self.turn.checked_rem(known.len()) {
            known.rotate_left(first);
        }
        for address in bootstrap {
            if !known.contains(address) {
                known.push(address.clone());
            }
        }
        known.sort_by_key(|address| self.unresponsive.contains_key(address));
        known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(name: char) -> Address {
        Address::Embedded(name.to_string())
    }
    /// The next order of the brokers a, b and c, and of z, which only the bootstrap has.
    fn next(turns: &mut BrokerRotation, now_ms: i64) -> String {
        let order = turns.next("abc".chars().map(at).collect(), &[at('z'), at('a')], now_ms);
        order.iter().filter_map(|address| address.to_string().pop()).collect()
    }

    #[test]
    fn brokers_take_turns_before_the_bootstrap() {
        let mut turns = BrokerRotation::default();
        assert_eq!([0; 4].map(|now| next(&mut turns, now)), ["bcaz", "cabz", "abcz", "bcaz"]);
        assert_eq!(turns.next(Vec::new(), &[at('z'), at('a')], 0), [at('z'), at('a')]);
    }

    #[test]
    fn who_kept_silent_stands_behind_until_it_answers_or_for_a_while() {
        let mut turns = BrokerRotation::default();
        assert!("abc".chars().all(|name| turns.mark_unresponsive(&at(name), 0)));
        assert!(!turns.mark_unresponsive(&at('a'), 0), "no news");
        turns.mark_responsive(&at('c'));
        assert_eq!(
            [DEPRIORITIZE_MS - 1; 3].map(|now| next(&mut turns, now)),
            ["czba", "czab", "czab"]
        );
        assert_eq!([DEPRIORITIZE_MS; 3].map(|now| next(&mut turns, now)), ["bcaz", "cabz", "abcz"]);
    }
}
