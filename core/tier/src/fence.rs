//! The fencing tokens of a cluster's folder: `fence/NUMBER`. The highest is current, and the
//! previous one stays, so that a concurrent listing finds at least one.

use crate::codec::{self, unavailable};
use crate::store::Store;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use wellhead_base::Result;

const FOLDER: &str = "fence";

/// Says which copy of a cluster may write to the folder: the one whose metadata knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingToken {
    /// The writer of the folder's first token. It tells one bucket's numbers from another's.
    pub series: u64,
    pub number: u64,
    /// Random, and different for each process.
    pub writer: u64,
}

/// The tokens that one listing has found.
pub struct Fence<'a> {
    store: &'a Store,
    names: Vec<String>,
    pub current: Option<FencingToken>,
}

impl<'a> Fence<'a> {
    pub async fn load(store: &'a Store) -> Result<Fence<'a>> {
        store.check_conditional_writes().await?;
        let names = store.list(FOLDER).await?;
        let current = match highest(&names) {
            Some(number) => Some(read(store, &token_name(number)).await?),
            None => None,
        };
        Ok(Fence { store, names, current })
    }

    /// Whether another process has asked the holder to show that it runs, by writing a new token.
    pub fn is_challenged(&self) -> bool {
        self.current.is_some_and(|token| self.names.contains(&challenge_name(token)))
    }

    /// Challenges the token's holder, and returns the time of the first challenge.
    pub async fn challenge(&self, token: FencingToken, now_ms: i64) -> Result<i64> {
        let name = challenge_name(token);
        if !self.names.contains(&name) {
            self.store.create(&format!("{FOLDER}/{name}"), codec::encode(&now_ms)).await?;
        }
        read(self.store, &name).await
    }

    /// Fails unless `next` has become the current token.
    pub async fn advance(self, next: FencingToken) -> Result<()> {
        let Fence { store, mut names, current } = self;
        let name = token_name(next.number);
        // The existing one may be from an attempt whose response was lost.
        let is_created = store.create(&format!("{FOLDER}/{name}"), codec::encode(&next)).await?
            || read::<FencingToken>(store, &name).await? == next;
        // A process that was frozen can create a number that has been cleaned up since.
        if !is_created || highest(&store.list(FOLDER).await?) != Some(next.number) {
            let path = store.path(FOLDER);
            return Err(unavailable(format!("another writer has created {path}/{name}")));
        }

        let previous = current.map(|token| token_name(token.number));
        names.retain(|old| Some(old) != previous.as_ref());
        // The next token repeats a failed deletion.
        let _ = store.delete(FOLDER, names).await;
        Ok(())
    }
}

async fn read<T: DeserializeOwned>(store: &Store, name: &str) -> Result<T> {
    let name = format!("{FOLDER}/{name}");
    let (path, content) = (store.path(&name), store.get(&name, None).await?);
    codec::decode(&path, &content.ok_or_else(|| unavailable(format!("{path} was just replaced")))?)
}

fn highest(names: &[String]) -> Option<u64> {
    names.iter().filter_map(|name| name.parse().ok()).max()
}

fn token_name(number: u64) -> String {
    format!("{number:012}")
}

fn challenge_name(token: FencingToken) -> String {
    format!("{}.challenge", token_name(token.number))
}
