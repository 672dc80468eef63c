//! Which process this is, where a program forks. A fork copies the memory and the descriptors, and
//! none of the threads: what was made before it belongs to the parent alone, and the child makes
//! everything anew.
//!
//! Owns: how many forks lie behind this process, what each process has one of, the list of
//! descriptors that a child must let go. Does not own: the call that tells a child that it is one,
//! and lets them go (`net/fork.rs`).

use std::os::fd::{AsRawFd, RawFd};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};

static FORKS: AtomicU32 = AtomicU32::new(0);

/// Called in the child of a fork, before anything else runs there.
pub fn forked() {
    FORKS.fetch_add(1, Ordering::Relaxed);
}

/// The process that something was made in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForkGeneration(u32);

impl ForkGeneration {
    pub fn current() -> Self {
        Self(FORKS.load(Ordering::Relaxed))
    }
    /// Whether this is still that process. Costs one load: every record that is sent may ask.
    pub fn is_current(self) -> bool {
        self == Self::current()
    }
    /// How many forks lie between the first process of the program and this one.
    pub fn forks(self) -> u32 {
        self.0
    }
}

/// Something that each process has one of. The parent's is never looked at in a child: another
/// thread may have held its locks when the process forked, and would hold them for ever. It stays
/// in memory, as nobody can end it.
pub struct PerProcess<T: 'static> {
    here: OnceLock<T>,
    child: OnceLock<Box<PerProcess<T>>>,
}

impl<T> Default for PerProcess<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> PerProcess<T> {
    pub const fn new() -> Self {
        Self { here: OnceLock::new(), child: OnceLock::new() }
    }
    /// This process's, made when it is first asked for.
    pub fn get_or_init(&self, make: impl FnOnce() -> T) -> &T {
        self.at(ForkGeneration::current().0).get_or_init(make)
    }
    /// This process's, if it was made.
    pub fn get(&self) -> Option<&T> {
        self.at(ForkGeneration::current().0).get()
    }
    /// Of each process only its own place is touched, and the way there was made by itself or by a
    /// parent that had no thread on it.
    fn at(&self, forks: u32) -> &OnceLock<T> {
        let mut place = self;
        for _ in 0..forks {
            place = place.child.get_or_init(Box::default);
        }
        &place.here
    }
}

/// Descriptors up to this number are known; Linux allows no more to a process unless `fs.nr_open`
/// was raised.
const DESCRIPTORS_MAX: usize = 1 << 20;

/// A bit for each descriptor that is ours.
static CLOSE_ON_FORK: [AtomicU64; DESCRIPTORS_MAX / 64] =
    [const { AtomicU64::new(0) }; DESCRIPTORS_MAX / 64];
/// The words of `OURS` that were ever used.
static USED: AtomicUsize = AtomicUsize::new(0);

/// The mark of an open descriptor that a forked child must not keep: a lock, a port or a connection
/// would outlive its owner there.
///
/// It must be dropped before what it marks is closed, since the number may be somebody else's from
/// then on: [`Ours`] keeps that order.
#[derive(Debug)]
pub struct CloseOnForkGuard(RawFd);

impl CloseOnForkGuard {
    pub fn new(io: &impl AsRawFd) -> Self {
        let fd = io.as_raw_fd();
        if let Some((word, bit)) = bit_position(fd) {
            USED.fetch_max(word + 1, Ordering::Relaxed);
            CLOSE_ON_FORK[word].fetch_or(bit, Ordering::Relaxed);
        }
        Self(fd)
    }
}

impl Drop for CloseOnForkGuard {
    fn drop(&mut self) {
        if let Some((word, bit)) = bit_position(self.0) {
            CLOSE_ON_FORK[word].fetch_and(!bit, Ordering::Relaxed);
        }
    }
}

fn bit_position(fd: RawFd) -> Option<(usize, u64)> {
    let fd = usize::try_from(fd).ok().filter(|fd| *fd < DESCRIPTORS_MAX)?;
    Some((fd / 64, 1 << (fd % 64)))
}

/// Something with a descriptor, marked for as long as it is open.
#[derive(Debug)]
pub struct CloseOnFork<T> {
    _mark: CloseOnForkGuard, // first: fields are dropped in this order
    pub io: T,
}

impl<T: AsRawFd> CloseOnFork<T> {
    pub fn new(io: T) -> Self {
        Self { _mark: CloseOnForkGuard::new(&io), io }
    }
}

/// Gives each marked descriptor to `let_go` and forgets the marks. Takes no lock and no memory.
pub fn release_inherited(mut release: impl FnMut(RawFd)) {
    for (word, marks) in CLOSE_ON_FORK[..USED.load(Ordering::Relaxed)].iter().enumerate() {
        let mut marks = marks.swap(0, Ordering::Relaxed);
        while marks != 0 {
            release((word * 64) as RawFd + marks.trailing_zeros() as RawFd);
            marks &= marks - 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The one test that counts forks and takes marks: both are the whole process's.
    #[test]
    fn a_child_has_its_own_things_and_learns_which_descriptors_it_inherited() {
        static THING: PerProcess<String> = PerProcess::new();
        let before = ForkGeneration::current();
        assert!(THING.get().is_none());
        assert_eq!(THING.get_or_init(|| "parent's".into()), "parent's");
        let (kept, closed) =
            (CloseOnFork::new(std::io::stdin()), CloseOnFork::new(std::io::stderr()));
        drop(closed);
        forked();
        assert!(!before.is_current() && ForkGeneration::current().is_current());
        assert!(THING.get().is_none());
        assert_eq!(THING.get_or_init(|| "child's".into()), "child's");
        assert_eq!(THING.get_or_init(|| "made twice".into()), "child's");
        let mut found = Vec::new();
        release_inherited(|fd| found.push(fd));
        assert_eq!(found, [0]);
        release_inherited(|fd| panic!("{fd} was let go already"));
        drop(kept);
    }
}
