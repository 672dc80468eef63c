//! The `Quorum` of a build without the `cluster` feature.

use crate::{
    Checkpoint, CommittedBatch, Member, MetadataBatch, QuorumDamage, QuorumError, QuorumOptions,
    QuorumStatus,
};
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use wellhead_base::env::Disk;
use wellhead_log::{LogDir, PartitionLog};

/// An uninhabited type: opening it always fails.
pub enum Quorum {}

fn missing() -> io::Error {
    let why = "this program was compiled without clusters: enable the `cluster` feature of the \
         `wellhead` crate";
    io::Error::new(io::ErrorKind::Unsupported, why)
}

#[expect(clippy::unused_async, reason = "matches the real implementation")]
impl Quorum {
    /// Fails, because this build has no cluster support.
    pub fn check_supported() -> io::Result<()> {
        Err(missing())
    }
    pub fn begin(_: &QuorumOptions, _: Option<(i64, i32)>) -> io::Result<()> {
        Err(missing())
    }
    pub async fn open(_: QuorumOptions) -> io::Result<Self> {
        Err(missing())
    }
    pub fn check(
        _: &Arc<dyn Disk>,
        _: &LogDir,
        _: &PartitionLog,
        _: &dyn Fn(&[u8]) -> Result<(), String>,
    ) -> io::Result<Option<QuorumDamage>> {
        Err(missing())
    }
    pub fn quarantine(
        _: &Arc<dyn Disk>,
        _: &LogDir,
        _: &PartitionLog,
        _: &QuorumDamage,
    ) -> io::Result<()> {
        Err(missing())
    }
    pub fn has_snapshot(_: &Arc<dyn Disk>, _: &LogDir) -> io::Result<bool> {
        Err(missing())
    }
    pub fn salvage(_: &Arc<dyn Disk>, _: &LogDir) -> io::Result<Vec<u8>> {
        Err(missing())
    }
    pub fn begin_recovered(_: &QuorumOptions, _: (i64, i32), _: &[u8]) -> io::Result<()> {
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
    pub fn status(&self) -> QuorumStatus {
        match *self {}
    }
    pub fn leader(&self) -> Option<Member> {
        match *self {}
    }
    pub fn leader_term(&self) -> Option<u64> {
        match *self {}
    }
    pub fn has_quorum(&self) -> bool {
        match *self {}
    }
    pub async fn changed(&self, _: &QuorumStatus) -> Result<QuorumStatus, QuorumError> {
        match *self {}
    }
    pub async fn leader_term_changed(&self, _: Option<u64>) -> Result<Option<u64>, QuorumError> {
        match *self {}
    }
    pub async fn propose_in(
        &self,
        _: u64,
        _: MetadataBatch,
    ) -> Result<CommittedBatch, QuorumError> {
        match *self {}
    }
    pub async fn newest_snapshot(&self) -> Result<Option<Checkpoint>, QuorumError> {
        match *self {}
    }
    pub async fn receive(&self, _: Bytes) -> Bytes {
        match *self {}
    }
    pub async fn add(&self, _: Member) -> Result<(), QuorumError> {
        match *self {}
    }
    pub async fn set_voters(&self, _: Vec<Member>) -> Result<(), QuorumError> {
        match *self {}
    }
    pub async fn remove(&self, _: &Member) -> Result<(), QuorumError> {
        match *self {}
    }
    pub async fn on_leader_exit(&self, _: &Member) -> Result<(), QuorumError> {
        match *self {}
    }
    pub async fn transfer_leadership(&self) -> Result<(), QuorumError> {
        match *self {}
    }
    pub async fn scrub(&self) -> io::Result<bool> {
        match *self {}
    }
    pub async fn close(&self) {
        match *self {}
    }
}
