//! Round-robin broker selection, for requests that any broker can handle.
//!
//! A partitioned broker keeps returning stale metadata, so no broker stays first. Unresponsive
//! brokers move to the end of the order for a limited time.

use std::collections::HashMap;
use wellhead_net::Address;

/// How long an unresponsive broker stays at the end of the order.
const DEPRIORITIZE_MS: i64 = 5_000;

#[derive(Default)]
pub(super) struct BrokerRotation {
    turn: usize,
    /// Unresponsive brokers, and when their penalty expires.
    unresponsive: HashMap<Address, i64>,
}

impl BrokerRotation {
    /// Returns whether the broker was considered responsive until now.
    pub fn mark_unresponsive(&mut self, address: &Address, now_ms: i64) -> bool {
        let before =
            self.unresponsive.insert(address.clone(), now_ms.saturating_add(DEPRIORITIZE_MS));
        before.is_none_or(|until_ms| until_ms <= now_ms)
    }

    pub fn mark_responsive(&mut self, address: &Address) {
        self.unresponsive.remove(address);
    }

    /// The order to try: the `known` brokers, rotated on each call, then the remaining `bootstrap`
    /// addresses.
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
    fn an_unresponsive_broker_is_deprioritized_temporarily() {
        let mut turns = BrokerRotation::default();
        assert!("abc".chars().all(|name| turns.mark_unresponsive(&at(name), 0)));
        assert!(!turns.mark_unresponsive(&at('a'), 0), "no change");
        turns.mark_responsive(&at('c'));
        assert_eq!(
            [DEPRIORITIZE_MS - 1; 3].map(|now| next(&mut turns, now)),
            ["czba", "czab", "czab"]
        );
        assert_eq!([DEPRIORITIZE_MS; 3].map(|now| next(&mut turns, now)), ["bcaz", "cabz", "abcz"]);
    }
}
