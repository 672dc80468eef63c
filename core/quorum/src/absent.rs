//! In the place of the voter, in a program without the feature `cluster`.

use crate::{Batch, Checkpoint, Committed, Member, Options, Refused, Status};
use bytes::Bytes;
use std::io;

/// It cannot be opened, so that there is none.
pub enum Quorum {}

fn missing() -> io::Error {
    let why = "this program was compiled without clusters: give the crate `wellhead` the feature \
               `cluster`";
    io::Error::new(io::ErrorKind::Unsupported, why)
}

#[expect(clippy::unused_async, reason = "as the voter's")]
impl Quorum {
    /// Whether this program can have a voter; if not, why.
    pub fn possible() -> io::Result<()> {
        Err(missing())
    }
    pub fn begin(_: &Options, _: Option<(i64, i32)>) -> io::Result<()> {
        Err(missing())
    }
    pub async fn open(_: Options) -> io::Result<Self> {
        Err(missing())
    }
    pub fn status(&self) -> Status {
        match *self {}
    }
    pub fn leader(&self) -> Option<Member> {
        match *self {}
    }
    pub fn leads(&self) -> Option<u64> {
        match *self {}
    }
    pub fn followed(&self) -> bool {
        match *self {}
    }
    pub async fn changed(&self, _: &Status) -> Result<Status, Refused> {
        match *self {}
    }
    pub async fn lead_changed(&self, _: Option<u64>) -> Result<Option<u64>, Refused> {
        match *self {}
    }
    pub async fn propose_in(&self, _: u64, _: Batch) -> Result<Committed, Refused> {
        match *self {}
    }
    pub async fn newest_snapshot(&self) -> Result<Option<Checkpoint>, Refused> {
        match *self {}
    }
    pub async fn receive(&self, _: Bytes) -> Bytes {
        match *self {}
    }
    pub async fn add(&self, _: Member) -> Result<(), Refused> {
        match *self {}
    }
    pub async fn change(&self, _: Vec<Member>) -> Result<(), Refused> {
        match *self {}
    }
    pub async fn remove(&self, _: &Member) -> Result<(), Refused> {
        match *self {}
    }
    pub async fn gone(&self, _: &Member) -> Result<(), Refused> {
        match *self {}
    }
    pub async fn hand_over(&self) -> Result<(), Refused> {
        match *self {}
    }
    pub async fn close(&self) {
        match *self {}
    }
}
