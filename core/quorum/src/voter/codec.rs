//! Big-endian encoding of openraft's types for messages, the Raft log and the state file. The
//! decoder checks lengths before it allocates, and rejects values that would violate openraft's
//! assertions.
//!
//! The Raft log, `__cluster_quorum-0`, has one record per batch. An entry's index is its offset,
//! and its term is the leader epoch. The value is a type byte (0 blank, 1 metadata batch as
//! proposed, 2 membership) and the payload. An entry id is a term and an index, both u64.

use super::types::{LogId, Membership, StoredMembership, Vote, log_id};
use crate::batch::MetadataBatch;
use crate::members::{Address, Member};
use bytes::Bytes;
use openraft::EntryPayload;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use wellhead_base::TopicId;
use wellhead_base::limits::{QUORUM_ADDRESSES_MAX, QUORUM_BATCH_BYTES_MAX, QUORUM_MEMBERS_MAX};

/// A host's name has at most 255 characters; a listener's name gets as much.
const NAME_BYTES_MAX: usize = 255;
/// Terms are leader epochs, which have 31 bits.
pub(crate) const TERM_MAX: u64 = i32::MAX as u64;
/// An index is an offset of a partition log, and something must come after it.
const INDEX_MAX: u64 = i64::MAX as u64 - 1;
/// A joint membership has two sets of voters.
const VOTER_SETS_MAX: usize = 2;

pub(crate) type Payload = EntryPayload<MetadataBatch, Membership>;

/// A decoding error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Malformed(pub &'static str);
impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}
impl std::error::Error for Malformed {}
impl From<Malformed> for std::io::Error {
    fn from(e: Malformed) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, e)
    }
}

pub(crate) type Read<T> = Result<T, Malformed>;

/// A cursor over shared bytes, so that batches are not copied.
pub(crate) struct Reader {
    rest: Bytes,
}

impl Reader {
    pub fn new(bytes: Bytes) -> Self {
        Self { rest: bytes }
    }
    pub fn take(&mut self, n: usize) -> Read<Bytes> {
        if n > self.rest.len() {
            return Err(Malformed("it ends too early"));
        }
        Ok(self.rest.split_to(n))
    }
    fn array<const N: usize>(&mut self) -> Read<[u8; N]> {
        let mut out = [0; N];
        out.copy_from_slice(&self.take(N)?);
        Ok(out)
    }
    pub fn u8(&mut self) -> Read<u8> {
        Ok(self.array::<1>()?[0])
    }
    pub fn u16(&mut self) -> Read<u16> {
        self.array().map(u16::from_be_bytes)
    }
    pub fn u32(&mut self) -> Read<u32> {
        self.array().map(u32::from_be_bytes)
    }
    pub fn u64(&mut self) -> Read<u64> {
        self.array().map(u64::from_be_bytes)
    }
    pub fn i32(&mut self) -> Read<i32> {
        self.array().map(i32::from_be_bytes)
    }
    pub fn flag(&mut self) -> Read<bool> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Malformed("a flag is neither 0 nor 1")),
        }
    }
    /// A length and so many bytes.
    pub fn bytes(&mut self, max: usize) -> Read<Bytes> {
        let n = self.u32()? as usize;
        if n > max { Err(Malformed("a length is above its bound")) } else { self.take(n) }
    }
    fn text(&mut self) -> Read<String> {
        let bytes = self.bytes(NAME_BYTES_MAX)?;
        std::str::from_utf8(&bytes).map(str::to_owned).map_err(|_| Malformed("a name is not UTF-8"))
    }
    /// An element count.
    pub fn count(&mut self, max: usize) -> Read<usize> {
        let n = self.u32()? as usize;
        if n > max || n > self.rest.len() {
            Err(Malformed("a number of elements is above its bound"))
        } else {
            Ok(n)
        }
    }
    /// An offset of a log, which is not negative.
    pub fn offset(&mut self) -> Read<i64> {
        let offset = self.u64()?;
        if offset > INDEX_MAX {
            Err(Malformed("an offset is out of range"))
        } else {
            Ok(offset as i64)
        }
    }
    pub fn epoch(&mut self) -> Read<i32> {
        let epoch = self.i32()?;
        if epoch < 0 { Err(Malformed("an epoch is negative")) } else { Ok(epoch) }
    }
    pub fn end(&self) -> Read<()> {
        if self.rest.is_empty() { Ok(()) } else { Err(Malformed("it has trailing bytes")) }
    }

    fn term(&mut self) -> Read<u64> {
        let term = self.u64()?;
        if term > TERM_MAX { Err(Malformed("a term is out of range")) } else { Ok(term) }
    }
    pub fn log_id(&mut self) -> Read<LogId> {
        let (term, index) = (self.term()?, self.offset()? as u64);
        Ok(log_id(term, index))
    }
    pub fn option<T>(&mut self, read: impl FnOnce(&mut Self) -> Read<T>) -> Read<Option<T>> {
        if self.flag()? { read(self).map(Some) } else { Ok(None) }
    }
    pub fn vote(&mut self) -> Read<Vote> {
        let (term, number, committed) = (self.term()?, self.u64()?, self.flag()?);
        Ok(if committed { Vote::new_committed(term, number) } else { Vote::new(term, number) })
    }
    pub fn member(&mut self) -> Read<Member> {
        let (node_id, directory_id) = (self.i32()?, TopicId(self.array()?));
        let n = self.count(QUORUM_ADDRESSES_MAX)?;
        let addresses = (0..n)
            .map(|_| Ok(Address { listener: self.text()?, host: self.text()?, port: self.u16()? }));
        Ok(Member { node_id, directory_id, addresses: addresses.collect::<Read<_>>()? })
    }
    pub fn membership(&mut self) -> Read<Membership> {
        let sets = self.count(VOTER_SETS_MAX)?;
        let mut configs = Vec::with_capacity(sets);
        for _ in 0..sets {
            let n = self.count(QUORUM_MEMBERS_MAX)?;
            configs.push((0..n).map(|_| self.u64()).collect::<Read<BTreeSet<_>>>()?);
        }
        let n = self.count(QUORUM_MEMBERS_MAX)?;
        let mut nodes = BTreeMap::new();
        for _ in 0..n {
            let member = self.member()?;
            nodes.insert(member.number(), member);
        }
        // It refuses an empty set of voters, and a voter that is no member.
        Membership::new(configs, nodes).map_err(|_| Malformed("the membership is inconsistent"))
    }
    pub fn stored(&mut self) -> Read<StoredMembership> {
        Ok(StoredMembership::new(self.option(Self::log_id)?, self.membership()?))
    }
    pub fn payload(&mut self) -> Read<Payload> {
        match self.u8()? {
            0 => Ok(Payload::Blank),
            1 => MetadataBatch::new(self.bytes(QUORUM_BATCH_BYTES_MAX)?)
                .map(Payload::Normal)
                .map_err(Malformed),
            2 => self.membership().map(Payload::Membership),
            _ => Err(Malformed("an entry is of a kind that this version does not know")),
        }
    }
}

/// The counterpart of [`Reader`]: what one writes the other reads.
#[derive(Default)]
pub(crate) struct Writer {
    pub out: Vec<u8>,
}

impl Writer {
    pub fn u8(&mut self, v: u8) -> &mut Self {
        self.out.push(v);
        self
    }
    pub fn u16(&mut self, v: u16) -> &mut Self {
        self.out.extend_from_slice(&v.to_be_bytes());
        self
    }
    pub fn u32(&mut self, v: u32) -> &mut Self {
        self.out.extend_from_slice(&v.to_be_bytes());
        self
    }
    pub fn u64(&mut self, v: u64) -> &mut Self {
        self.out.extend_from_slice(&v.to_be_bytes());
        self
    }
    pub fn i32(&mut self, v: i32) -> &mut Self {
        self.u32(v as u32)
    }
    pub fn flag(&mut self, v: bool) -> &mut Self {
        self.u8(u8::from(v))
    }
    pub fn bytes(&mut self, v: &[u8]) -> &mut Self {
        self.u32(v.len() as u32);
        self.out.extend_from_slice(v);
        self
    }
    pub fn offset(&mut self, v: i64) -> &mut Self {
        self.u64(v as u64)
    }
    pub fn log_id(&mut self, v: &LogId) -> &mut Self {
        self.u64(v.leader_id.term).u64(v.index)
    }
    pub fn option<T>(&mut self, v: Option<&T>, write: impl FnOnce(&mut Self, &T)) -> &mut Self {
        self.flag(v.is_some());
        if let Some(v) = v {
            write(self, v);
        }
        self
    }
    pub fn maybe_log_id(&mut self, v: Option<&LogId>) -> &mut Self {
        self.option(v, |w, id| {
            w.log_id(id);
        })
    }
    pub fn vote(&mut self, v: &Vote) -> &mut Self {
        self.u64(v.leader_id.term).u64(v.leader_id.voted_for).flag(v.committed)
    }
    pub fn member(&mut self, v: &Member) -> &mut Self {
        self.i32(v.node_id);
        self.out.extend_from_slice(&v.directory_id.0);
        self.u32(v.addresses.len() as u32);
        for a in &v.addresses {
            self.bytes(a.listener.as_bytes()).bytes(a.host.as_bytes()).u16(a.port);
        }
        self
    }
    pub fn membership(&mut self, v: &Membership) -> &mut Self {
        self.u32(v.get_joint_config().len() as u32);
        for voters in v.get_joint_config() {
            self.u32(voters.len() as u32);
            for number in voters {
                self.u64(*number);
            }
        }
        self.u32(v.nodes().count() as u32);
        for (_, member) in v.nodes() {
            self.member(member);
        }
        self
    }
    pub fn stored(&mut self, v: &StoredMembership) -> &mut Self {
        self.maybe_log_id(v.log_id().as_ref()).membership(v.membership())
    }
    pub fn payload(&mut self, v: &Payload) -> &mut Self {
        match v {
            Payload::Blank => self.u8(0),
            Payload::Normal(batch) => self.u8(1).bytes(batch.bytes()),
            Payload::Membership(m) => self.u8(2).membership(m),
        }
    }
}

/// Checks a member against the decoder's limits.
pub(crate) fn check_member(member: &Member) -> Result<(), String> {
    if member.addresses.len() > QUORUM_ADDRESSES_MAX {
        return Err(format!(
            "{member} has {} addresses; the maximum is {QUORUM_ADDRESSES_MAX}",
            member.addresses.len()
        ));
    }
    let long =
        member.addresses.iter().find(|a| a.host.len().max(a.listener.len()) > NAME_BYTES_MAX);
    long.map_or(Ok(()), |a| {
        Err(format!("{member}: the name of {} has more than {NAME_BYTES_MAX} bytes", a.listener))
    })
}
