//! The commands for delegation tokens (KIP-48). `auth::scram` derives their passwords, and the
//! broker holds the secret and authenticates clients.

use super::{Decision, MetadataImage, Record, ReplayError};
use wellhead_auth::constant_time_eq;
use wellhead_auth::scram::token_password;
use wellhead_base::env::Rng;
use wellhead_base::{Code, TopicId};

/// The maximum number of live tokens per owner.
const TOKENS_MAX: usize = 10_000;

/// A stored delegation token. Principals are in text form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    pub owner: String,
    /// The principal that created it.
    pub requester: String,
    /// Other principals that may renew and expire it.
    pub renewers: Vec<String>,
    pub issued_ms: i64,
    /// It cannot be renewed beyond this.
    pub max_ms: i64,
    pub expires_ms: i64,
}

impl Token {
    pub fn is_managed_by(&self, principal: &str) -> bool {
        self.managers().any(|manager| manager == principal)
    }
    pub fn managers(&self) -> impl Iterator<Item = &String> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers)
    }
    fn is_valid(&self, now_ms: i64) -> bool {
        now_ms < self.expires_ms.min(self.max_ms)
    }
}

/// A CreateDelegationToken request.
#[derive(Debug, Clone)]
pub struct NewToken {
    pub owner: String,
    pub requester: String,
    pub renewers: Vec<String>,
    /// Zero or negative for the maximum.
    pub lifetime_ms: i64,
}

/// `delegation.token.max.lifetime.ms` and `delegation.token.expiry.time.ms`.
#[derive(Debug, Clone, Copy)]
pub struct TokenLifetimes {
    pub max_ms: i64,
    pub default_ms: i64,
}

/// A request to renew or expire a token.
#[derive(Debug, Clone)]
pub struct TokenRequest {
    /// The secret from which all token passwords are derived.
    pub secret: Vec<u8>,
    /// The token's HMAC.
    pub password: Vec<u8>,
    /// None for the cluster's owner, who may renew and expire every token.
    pub principal: Option<String>,
    /// If negative, renews for the default period or expires immediately.
    pub period_ms: i64,
}

impl MetadataImage {
    /// Returns the token unless it has expired.
    pub fn token(&self, id: &str, now_ms: i64) -> Option<&Token> {
        self.tokens.get(id).filter(|t| t.is_valid(now_ms))
    }
    /// The unexpired tokens.
    pub fn tokens(&self, now_ms: i64) -> impl Iterator<Item = (&str, &Token)> {
        self.tokens.iter().filter(move |(_, t)| t.is_valid(now_ms)).map(|(id, t)| (id.as_str(), t))
    }

    /// Creates a token and removes expired ones.
    pub fn create_token(
        &self,
        new: NewToken,
        lifetimes: TokenLifetimes,
        now_ms: i64,
        rng: &mut Rng,
    ) -> Decision<Result<(String, Token), Code>> {
        if self.tokens(now_ms).filter(|(_, t)| t.owner == new.owner).count() >= TOKENS_MAX {
            return Decision { records: Vec::new(), response: Err(Code::POLICY_VIOLATION) };
        }
        let ended = self
            .tokens
            .iter()
            .filter(|(_, t)| !t.is_valid(now_ms))
            .map(|(id, _)| Record::RemoveToken { id: id.clone() });
        let mut records: Vec<Record> = ended.collect();
        let most_ms = if new.lifetime_ms > 0 {
            new.lifetime_ms.min(lifetimes.max_ms)
        } else {
            lifetimes.max_ms
        };
        let max_ms = now_ms.saturating_add(most_ms);
        let id = TopicId::from_random(rng.bytes()).to_string();
        let NewToken { owner, requester, renewers, .. } = new;
        let token = Token {
            owner,
            requester,
            renewers,
            issued_ms: now_ms,
            max_ms,
            expires_ms: max_ms.min(now_ms.saturating_add(lifetimes.default_ms)),
        };
        records.push(Record::Token { id: id.clone(), token: token.clone() });
        Decision { records, response: Ok((id, token)) }
    }

    fn token_of(&self, request: &TokenRequest) -> Result<(&String, &Token), Code> {
        let found = self.tokens.iter().find(|(id, _)| {
            constant_time_eq(&token_password(&request.secret, id), &request.password)
        });
        let (id, token) = found.ok_or(Code::DELEGATION_TOKEN_NOT_FOUND)?;
        if request.principal.as_deref().is_none_or(|principal| token.is_managed_by(principal)) {
            Ok((id, token))
        } else {
            Err(Code::DELEGATION_TOKEN_OWNER_MISMATCH)
        }
    }

    /// Renews a token and returns its expiry time.
    pub fn renew_token(
        &self,
        request: &TokenRequest,
        lifetimes: TokenLifetimes,
        now_ms: i64,
    ) -> Decision<Result<i64, Code>> {
        let period_ms =
            if request.period_ms < 0 { lifetimes.default_ms } else { request.period_ms };
        self.set_expiry(request, period_ms, now_ms)
    }
    /// Expires a token now or after a period, and returns its expiry time.
    pub fn expire_token(&self, request: &TokenRequest, now_ms: i64) -> Decision<Result<i64, Code>> {
        if request.period_ms >= 0 {
            return self.set_expiry(request, request.period_ms, now_ms);
        }
        match self.token_of(request) {
            Ok((id, _)) => Decision {
                records: vec![Record::RemoveToken { id: id.clone() }],
                response: Ok(now_ms),
            },
            Err(code) => Decision { records: Vec::new(), response: Err(code) },
        }
    }
    fn set_expiry(
        &self,
        request: &TokenRequest,
        period_ms: i64,
        now_ms: i64,
    ) -> Decision<Result<i64, Code>> {
        let found = self.token_of(request).and_then(|(id, t)| {
            if t.is_valid(now_ms) { Ok((id, t)) } else { Err(Code::DELEGATION_TOKEN_EXPIRED) }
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

    const LIVES: TokenLifetimes = TokenLifetimes { max_ms: 1000, default_ms: 100 };

    fn replayed<R>(image: &mut MetadataImage, d: Decision<R>) -> R {
        d.records.iter().for_each(|r| image.replay(r).expect("a record of ours"));
        d.response
    }

    #[test]
    fn a_token_lives_as_long_as_it_is_renewed_and_no_longer_than_it_may() {
        let (mut image, mut rng) = (MetadataImage::new(settings()), Rng::seeded(1));
        let new = |lifetime_ms| NewToken {
            owner: "User:ann".into(),
            requester: "User:boss".into(),
            renewers: vec!["User:bob".into()],
            lifetime_ms,
        };

        let d = image.create_token(new(250), LIVES, 0, &mut rng);
        let (id, token) = replayed(&mut image, d).expect("a token");
        assert_eq!((token.max_ms, token.expires_ms), (250, 100));
        let request = |principal: &str, period_ms| TokenRequest {
            secret: b"s".to_vec(),
            password: token_password(b"s", &id),
            principal: Some(principal.into()),
            period_ms,
        };

        let d = image.renew_token(&request("User:bob", -1), LIVES, 50);
        assert_eq!(replayed(&mut image, d), Ok(150));
        let d = image.renew_token(&request("User:ann", 1000), LIVES, 60);
        assert_eq!(replayed(&mut image, d), Ok(250));
        assert_eq!(
            image.renew_token(&request("User:eve", -1), LIVES, 60).response,
            Err(Code::DELEGATION_TOKEN_OWNER_MISMATCH)
        );

        let other = TokenRequest { password: token_password(b"x", &id), ..request("User:ann", -1) };
        assert_eq!(
            image.renew_token(&other, LIVES, 60).response,
            Err(Code::DELEGATION_TOKEN_NOT_FOUND)
        );
        assert!(image.token(&id, 249).is_some() && image.token(&id, 250).is_none());
        assert_eq!(
            image.renew_token(&request("User:ann", -1), LIVES, 250).response,
            Err(Code::DELEGATION_TOKEN_EXPIRED)
        );

        // The next one takes its place.
        let d = image.create_token(new(0), LIVES, 300, &mut rng);
        let (second, token) = replayed(&mut image, d).expect("a token");
        assert_eq!((token.max_ms, image.tokens.len()), (1300, 1));
        let request = |period_ms| TokenRequest {
            password: token_password(b"s", &second),
            ..request("User:boss", period_ms)
        };
        assert_eq!(
            MetadataImage::restore(settings(), &image.snapshot()).expect("an image").tokens,
            image.tokens
        );

        let d = image.expire_token(&request(10), 310);
        assert_eq!(replayed(&mut image, d), Ok(320));
        let d = image.expire_token(&request(-1), 311);
        assert_eq!((replayed(&mut image, d), image.tokens.len()), (Ok(311), 0));
    }
}
