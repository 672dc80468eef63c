//! Delegation tokens: passwords that a user gives to programs which act for him, for a while. Owns:
//! the commands that change them, with Kafka's answers. Does not own: what a token's password is
//! made of (`auth::scram`), the secret in it and the login (the broker).

use super::{Decision, Image, Record, ReplayError};
use wellhead_auth::constant_time_eq;
use wellhead_auth::scram::token_password;
use wellhead_base::env::Rng;
use wellhead_base::{Code, TopicId};

/// Of one owner at a time.
const TOKENS_MAX: usize = 10_000;

/// What is kept of a token. The principals are written out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    pub owner: String,
    /// Who asked for it.
    pub requester: String,
    /// Who else may prolong and end it.
    pub renewers: Vec<String>,
    pub issued_ms: i64,
    /// It cannot be renewed beyond this.
    pub max_ms: i64,
    pub expires_ms: i64,
}

impl Token {
    pub fn is_of(&self, who: &str) -> bool {
        self.owner == who || self.requester == who || self.renewers.iter().any(|r| r == who)
    }
    fn good(&self, now_ms: i64) -> bool {
        now_ms < self.expires_ms.min(self.max_ms)
    }
}

/// Who wants a token for whom.
#[derive(Debug, Clone)]
pub struct NewToken {
    pub owner: String,
    pub requester: String,
    pub renewers: Vec<String>,
    /// Not above zero: as long as may be.
    pub lifetime_ms: i64,
}

/// `delegation.token.max.lifetime.ms` and `delegation.token.expiry.time.ms`.
#[derive(Debug, Clone, Copy)]
pub struct Lifetimes {
    pub most_ms: i64,
    pub usual_ms: i64,
}

/// Who says what of which token.
#[derive(Debug, Clone)]
pub struct OfToken {
    /// What all tokens' passwords are made with.
    pub secret: Vec<u8>,
    /// The token's own.
    pub password: Vec<u8>,
    /// None for the cluster's owner, who may renew and expire every token.
    pub who: Option<String>,
    /// Below zero: the usual time to renew it, and at once to end it.
    pub period_ms: i64,
}

impl Image {
    /// One that is still good.
    pub fn token(&self, id: &str, now_ms: i64) -> Option<&Token> {
        self.tokens.get(id).filter(|t| t.good(now_ms))
    }
    /// Those that are still good.
    pub fn tokens(&self, now_ms: i64) -> impl Iterator<Item = (&str, &Token)> {
        self.tokens.iter().filter(move |(_, t)| t.good(now_ms)).map(|(id, t)| (id.as_str(), t))
    }

    /// Makes a token, and forgets those that have ended.
    pub fn create_token(
        &self,
        new: NewToken,
        lives: Lifetimes,
        now_ms: i64,
        rng: &mut Rng,
    ) -> Decision<Result<(String, Token), Code>> {
        if self.tokens(now_ms).filter(|(_, t)| t.owner == new.owner).count() >= TOKENS_MAX {
            return Decision { records: Vec::new(), response: Err(Code::POLICY_VIOLATION) };
        }
        let ended = self
            .tokens
            .iter()
            .filter(|(_, t)| !t.good(now_ms))
            .map(|(id, _)| Record::RemoveToken { id: id.clone() });
        let mut records: Vec<Record> = ended.collect();
        let most_ms =
            if new.lifetime_ms > 0 { new.lifetime_ms.min(lives.most_ms) } else { lives.most_ms };
        let max_ms = now_ms.saturating_add(most_ms);
        let id = TopicId::from_random(rng.bytes()).to_string();
        let NewToken { owner, requester, renewers, .. } = new;
        let token = Token {
            owner,
            requester,
            renewers,
            issued_ms: now_ms,
            max_ms,
            expires_ms: max_ms.min(now_ms.saturating_add(lives.usual_ms)),
        };
        records.push(Record::Token { id: id.clone(), token: token.clone() });
        Decision { records, response: Ok((id, token)) }
    }

    fn token_of(&self, of: &OfToken) -> Result<(&String, &Token), Code> {
        let found =
            self.tokens.iter().find(|(id, _)| constant_time_eq(&token_password(&of.secret, id), &of.password));
        let (id, token) = found.ok_or(Code::DELEGATION_TOKEN_NOT_FOUND)?;
        if of.who.as_deref().is_none_or(|who| token.is_of(who)) {
            Ok((id, token))
        } else {
            Err(Code::DELEGATION_TOKEN_OWNER_MISMATCH)
        }
    }

    /// Says until when it is good now.
    pub fn renew_token(
        &self,
        of: &OfToken,
        lives: Lifetimes,
        now_ms: i64,
    ) -> Decision<Result<i64, Code>> {
        let period_ms = if of.period_ms < 0 { lives.usual_ms } else { of.period_ms };
        self.prolong(of, period_ms, now_ms)
    }
    /// Ends it at once, or after a while; says when.
    pub fn expire_token(&self, of: &OfToken, now_ms: i64) -> Decision<Result<i64, Code>> {
        if of.period_ms >= 0 {
            return self.prolong(of, of.period_ms, now_ms);
        }
        match self.token_of(of) {
            Ok((id, _)) => Decision {
                records: vec![Record::RemoveToken { id: id.clone() }],
                response: Ok(now_ms),
            },
            Err(code) => Decision { records: Vec::new(), response: Err(code) },
        }
    }
    fn prolong(&self, of: &OfToken, period_ms: i64, now_ms: i64) -> Decision<Result<i64, Code>> {
        let found = self.token_of(of).and_then(|(id, t)| {
            if t.good(now_ms) { Ok((id, t)) } else { Err(Code::DELEGATION_TOKEN_EXPIRED) }
        });
        match found {
            Ok((id, token)) => {
                let expires_ms = token.max_ms.min(now_ms.saturating_add(period_ms));
                let token = Token { expires_ms, ..token.clone() };
                Decision {
                    records: vec![Record::Token { id: id.clone(), token }],
                    response: Ok(expires_ms),
                }
            }
            Err(code) => Decision { records: Vec::new(), response: Err(code) },
        }
    }

    pub(super) fn replay_token(&mut self, record: &Record) -> Result<(), ReplayError> {
        match record {
            Record::Token { id, token } => drop(self.tokens.insert(id.clone(), token.clone())),
            Record::RemoveToken { id } if self.tokens.remove(id).is_none() => {
                return Err(ReplayError(format!("no delegation token {id} to remove")));
            }
            _ => {}
        }
        Ok(())
    }
    pub(super) fn token_records(&self) -> impl Iterator<Item = Record> {
        self.tokens.iter().map(|(id, token)| Record::Token { id: id.clone(), token: token.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::settings;
    use super::*;

    const LIVES: Lifetimes = Lifetimes { most_ms: 1000, usual_ms: 100 };

    fn replayed<R>(image: &mut Image, d: Decision<R>) -> R {
        d.records.iter().for_each(|r| image.replay(r).expect("a record of ours"));
        d.response
    }

    #[test]
    fn a_token_lives_as_long_as_it_is_renewed_and_no_longer_than_it_may() {
        let (mut image, mut rng) = (Image::new(settings()), Rng::seeded(1));
        let new = |lifetime_ms| NewToken {
            owner: "User:ann".into(),
            requester: "User:boss".into(),
            renewers: vec!["User:bob".into()],
            lifetime_ms,
        };
        let d = image.create_token(new(250), LIVES, 0, &mut rng);
        let (id, token) = replayed(&mut image, d).expect("a token");
        assert_eq!((token.max_ms, token.expires_ms), (250, 100));
        let of = |who: &str, period_ms| OfToken {
            secret: b"s".to_vec(),
            password: token_password(b"s", &id),
            who: Some(who.into()),
            period_ms,
        };
        let d = image.renew_token(&of("User:bob", -1), LIVES, 50);
        assert_eq!(replayed(&mut image, d), Ok(150));
        let d = image.renew_token(&of("User:ann", 1000), LIVES, 60);
        assert_eq!(replayed(&mut image, d), Ok(250));
        assert_eq!(
            image.renew_token(&of("User:eve", -1), LIVES, 60).response,
            Err(Code::DELEGATION_TOKEN_OWNER_MISMATCH)
        );
        let other = OfToken { password: token_password(b"x", &id), ..of("User:ann", -1) };
        assert_eq!(
            image.renew_token(&other, LIVES, 60).response,
            Err(Code::DELEGATION_TOKEN_NOT_FOUND)
        );
        assert!(image.token(&id, 249).is_some() && image.token(&id, 250).is_none());
        assert_eq!(
            image.renew_token(&of("User:ann", -1), LIVES, 250).response,
            Err(Code::DELEGATION_TOKEN_EXPIRED)
        );
        // The next one takes its place.
        let d = image.create_token(new(0), LIVES, 300, &mut rng);
        let (second, token) = replayed(&mut image, d).expect("a token");
        assert_eq!((token.max_ms, image.tokens.len()), (1300, 1));
        let of = |period_ms| OfToken {
            password: token_password(b"s", &second),
            ..of("User:boss", period_ms)
        };
        assert_eq!(
            Image::restore(settings(), &image.snapshot()).expect("an image").tokens,
            image.tokens
        );
        let d = image.expire_token(&of(10), 310);
        assert_eq!(replayed(&mut image, d), Ok(320));
        let d = image.expire_token(&of(-1), 311);
        assert_eq!((replayed(&mut image, d), image.tokens.len()), (Ok(311), 0));
    }
}
