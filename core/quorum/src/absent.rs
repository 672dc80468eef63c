//! In the place of the voter, in a program without the feature `cluster`.

use crate::{Batch, Checkpoint, Committed, Damage, Member, Options, Refused, Status};
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use wellhead_base::env::Disk;
use wellhead_log::{LogDir, PartitionLog};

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
    pub fn check(
        _: &Arc<dyn Disk>,
        _: &LogDir,
        _: &PartitionLog,
        _: &dyn Fn(&[u8]) -> Result<(), String>,
    ) -> io::Result<Option<Damage>> {
        Err(missing())
    }
    pub fn set_aside(
        _: &Arc<dyn Disk>,
        _: &LogDir,
        _: &PartitionLog,
        _: &Damage,
    ) -> io::Result<()> {
        Err(missing())
    }
    pub fn has_snapshot(_: &Arc<dyn Disk>, _: &LogDir) -> io::Result<bool> {
        Err(missing())
    }
    pub fn salvage(_: &Arc<dyn Disk>, _: &LogDir) -> io::Result<Vec<u8>> {
        Err(missing())
    }
    pub fn begin_recovered(_: &Options, _: (i64, i32), _: &[u8]) -> io::Result<()> {
        Err(missing())
    }
    pub fn probed_by_majority(&self) -> bool {
        match *self {}
    }
    pub fn repairing(&self) -> bool {
        match *self {}
    }
    pub fn leader_messages(&self) -> u64 {
        match *self {}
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
    pub async fn scrub(&self) -> io::Result<bool> {
        match *self {}
    }
    pub async fn close(&self) {
        match *self {}
    }
}
