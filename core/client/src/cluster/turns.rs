//! Whose turn it is when any broker may answer. Pure: the time is an argument.
//!
//! A broker that is cut off from its cluster goes on answering, with what was true before. So no
//! broker keeps the first place: they take turns, and whoever was put behind the others comes back
//! by itself.

use std::collections::HashMap;
use wellhead_net::Address;

/// So long a broker stands behind the others, unless it gives a new reason.
const DOUBT_MS: i64 = 5_000;

/// Why others are asked first; the later reason is the worse one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Doubt {
    /// It knows no controller, or told of a leader that has been replaced.
    Behind,
    /// It left a question open.
    Silent,
}

#[derive(Default)]
pub(super) struct Turns {
    turn: usize,
    /// With the time at which each ends.
    doubts: HashMap<Address, (Doubt, i64)>,
}

impl Turns {
    /// Gives whether that is news.
    pub fn doubt(&mut self, address: &Address, doubt: Doubt, now_ms: i64) -> bool {
        let before = self.doubts.insert(address.clone(), (doubt, now_ms.saturating_add(DOUBT_MS)));
        before.is_none_or(|(was, until_ms)| was != doubt || until_ms <= now_ms)
    }

    /// It is not silent, whatever it said.
    pub fn answers(&mut self, address: &Address) {
        if self.doubts.get(address).is_some_and(|(doubt, _)| *doubt == Doubt::Silent) {
            self.doubts.remove(address);
        }
    }

    /// Whom to try, from the first to the last: the `known` brokers, each time from the next one
    /// on, then what else `bootstrap` has.
    pub fn next(
        &mut self,
        mut known: Vec<Address>,
        bootstrap: &[Address],
        now_ms: i64,
    ) -> Vec<Address> {
        self.doubts.retain(|_, (_, until_ms)| now_ms < *until_ms);
        self.turn = self.turn.wrapping_add(1);
        if let Some(first) = self.turn.checked_rem(known.len()) {
            known.rotate_left(first);
        }
        for address in bootstrap {
            if !known.contains(address) {
                known.push(address.clone());
            }
        }
        known.sort_by_key(|address| self.doubts.get(address).map(|(doubt, _)| *doubt));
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
    fn next(turns: &mut Turns, now_ms: i64) -> String {
        let order = turns.next("abc".chars().map(at).collect(), &[at('z'), at('a')], now_ms);
        order.iter().filter_map(|address| address.to_string().pop()).collect()
    }

    #[test]
    fn brokers_take_turns_before_the_bootstrap() {
        let mut turns = Turns::default();
        assert_eq!([0; 4].map(|now| next(&mut turns, now)), ["bcaz", "cabz", "abcz", "bcaz"]);
        assert_eq!(turns.next(Vec::new(), &[at('z'), at('a')], 0), [at('z'), at('a')]);
    }

    #[test]
    fn who_is_doubted_stands_behind_for_a_while() {
        let mut turns = Turns::default();
        assert!(turns.doubt(&at('a'), Doubt::Silent, 0) && turns.doubt(&at('b'), Doubt::Behind, 0));
        assert!(!turns.doubt(&at('a'), Doubt::Silent, 0), "no news");
        assert_eq!([DOUBT_MS - 1; 3].map(|now| next(&mut turns, now)), ["czba"; 3]);
        assert_eq!([DOUBT_MS; 3].map(|now| next(&mut turns, now)), ["bcaz", "cabz", "abcz"]);
    }

    #[test]
    fn an_answer_ends_a_silence_and_does_not_make_old_news_new() {
        let mut turns = Turns::default();
        turns.doubt(&at('b'), Doubt::Silent, 0);
        turns.doubt(&at('c'), Doubt::Behind, 0);
        "abc".chars().for_each(|name| turns.answers(&at(name)));
        assert_eq!(next(&mut turns, 1), "bazc");
    }
}
