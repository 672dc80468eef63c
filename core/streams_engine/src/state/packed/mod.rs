//! A B+ tree of byte strings in slotted pages, which knows the subtrees that have dirty entries.
//!
//! The standard B-tree needs allocations for each entry: they double a small row's memory, and a
//! search takes a cache miss for each comparison.

mod page;

pub use page::EntryState;
use page::{Page, shared_len};

/// A node in its parent's array, which may be half empty, and the headers of its allocations.
const NODE_OVERHEAD_BYTES: usize = 2 * size_of::<Node>() + 32;

/// A key, its value and its state.
pub type Entry<'a> = (&'a [u8], &'a [u8], EntryState);

/// From the state of the entry that a key has, if any, to that of its new one. None: no write.
pub(super) type OnPut<'a> = dyn FnMut(Option<EntryState>) -> Option<EntryState> + 'a;

#[derive(Default)]
pub struct PackedTree {
    root: Node,
    bytes: usize,
}

/// Only the root may be empty.
#[derive(Default)]
struct Node {
    /// A leaf's entries. Otherwise a lower bound of each child but the first.
    page: Page,
    children: Vec<Node>,
    may_be_dirty: bool,
}

impl PackedTree {
    /// Its memory, which is 0 if it is empty.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn get(&self, key: &[u8]) -> Option<Entry<'_>> {
        let mut node = &self.root;
        while !node.is_leaf() {
            node = &node.children[node.child_index(key)];
        }
        node.page.search(key).ok().map(|index| node.entry(index))
    }

    /// The entries whose keys are not below `from`, in key order.
    pub fn range(&self, from: &[u8]) -> Range<'_> {
        let (mut node, mut next) = (&self.root, None);
        while !node.is_leaf() {
            let index = node.child_index(from);
            next = node.children.get(index + 1).map(|_| (&node.page, index)).or(next);
            node = &node.children[index];
        }
        let index = node.page.search(from).unwrap_or_else(|index| index);
        Range { tree: self, leaf: node, index, next }
    }

    /// For a map without a changelog.
    pub fn insert(&mut self, key: &[u8], value: &[u8]) {
        self.put(key, value, &mut |_| Some(EntryState::default()));
    }

    /// Returns whether it has written the entry.
    pub(super) fn put(&mut self, key: &[u8], value: &[u8], decide: &mut OnPut<'_>) -> bool {
        let written = self.root.put(key, value, decide, &mut self.bytes);
        if self.root.page.is_full() {
            let child = std::mem::take(&mut self.root);
            self.root.may_be_dirty = child.may_be_dirty;
            self.root.children.push(child);
            self.bytes += NODE_OVERHEAD_BYTES;
            self.root.split_child(0, &mut self.bytes);
        }
        written.is_some()
    }

    pub fn remove(&mut self, key: &[u8]) -> Option<EntryState> {
        let removed = self.root.remove(key, &mut self.bytes);
        while self.root.children.len() == 1 {
            self.root = self.root.children.remove(0);
            self.bytes -= NODE_OVERHEAD_BYTES;
        }
        removed
    }

    /// Visits the dirty entries in key order, which are then logged and clean.
    pub fn drain_dirty(&mut self, each: &mut dyn FnMut(&[u8], &[u8])) {
        self.root.drain_dirty(each);
    }
}

impl Node {
    fn is_leaf(&self) -> bool {
        self.children.is_empty()
    }

    fn child_index(&self, key: &[u8]) -> usize {
        self.page.search(key).map_or_else(|index| index, |index| index + 1)
    }

    fn entry(&self, index: usize) -> Entry<'_> {
        let (key, value) = self.page.entry(index);
        (key, value, self.page.state(index))
    }

    /// Changes the page, and keeps the tree's `bytes` up to date.
    fn edit<T>(&mut self, bytes: &mut usize, change: impl FnOnce(&mut Page) -> T) -> T {
        *bytes -= self.page.memory_bytes();
        let result = change(&mut self.page);
        *bytes += self.page.memory_bytes();
        result
    }

    /// It may leave this node full.
    fn put(
        &mut self,
        key: &[u8],
        value: &[u8],
        decide: &mut OnPut<'_>,
        bytes: &mut usize,
    ) -> Option<EntryState> {
        let state;
        if self.is_leaf() {
            let found = self.page.search(key);
            state = decide(found.ok().map(|index| self.page.state(index)))?;
            self.edit(bytes, |page| match found {
                Ok(index) => page.replace(index, key, value, state),
                Err(index) => page.insert(index, key, value, state),
            });
        } else {
            let index = self.child_index(key);
            state = self.children[index].put(key, value, decide, bytes)?;
            if self.children[index].page.is_full() {
                self.split_child(index, bytes);
            }
        }
        self.may_be_dirty |= state.dirty;
        Some(state)
    }

    fn split_child(&mut self, index: usize, bytes: &mut usize) {
        let left = &mut self.children[index];
        let middle = left.page.len() / 2;
        let page = left.edit(bytes, |page| page.split_off(middle));
        *bytes += page.memory_bytes() + NODE_OVERHEAD_BYTES;
        let mut right = Node { page, children: Vec::new(), may_be_dirty: left.may_be_dirty };
        let mut bound = right.page.key(0).to_vec();
        if left.is_leaf() {
            bound.truncate(shared_len(left.page.key(middle - 1), &bound) + 1);
        } else {
            right.edit(bytes, |page| page.remove(0));
            right.children = left.children.split_off(middle + 1);
            left.children.shrink_to_fit();
        }
        self.edit(bytes, |page| page.insert(index, &bound, &[], EntryState::default()));
        self.children.insert(index + 1, right);
    }

    /// It may leave this node an empty leaf.
    fn remove(&mut self, key: &[u8], bytes: &mut usize) -> Option<EntryState> {
        if self.is_leaf() {
            let index = self.page.search(key).ok()?;
            let state = self.page.state(index);
            self.edit(bytes, |page| page.remove(index));
            return Some(state);
        }
        let index = self.child_index(key);
        let child = &mut self.children[index];
        let state = child.remove(key, bytes)?;
        if child.is_leaf() && child.page.len() == 0 {
            self.children.remove(index);
            self.children.shrink_to(4 * self.children.len());
            *bytes -= NODE_OVERHEAD_BYTES;
            if !self.is_leaf() {
                self.edit(bytes, |page| page.remove(index.saturating_sub(1)));
            }
        }
        Some(state)
    }

    fn drain_dirty(&mut self, each: &mut dyn FnMut(&[u8], &[u8])) {
        if !std::mem::take(&mut self.may_be_dirty) {
            return;
        } else if !self.is_leaf() {
            return self.children.iter_mut().for_each(|child| child.drain_dirty(each));
        }
        for index in 0..self.page.len() {
            if self.page.state(index).dirty {
                self.page.set_state(index, EntryState { logged: true, dirty: false });
                let (key, value) = self.page.entry(index);
                each(key, value);
            }
        }
    }
}

pub struct Range<'a> {
    tree: &'a PackedTree,
    leaf: &'a Node,
    index: usize,
    /// Where the lower bound of the next leaf is.
    next: Option<(&'a Page, usize)>,
}

impl<'a> Iterator for Range<'a> {
    type Item = Entry<'a>;

    #[inline]
    fn next(&mut self) -> Option<Entry<'a>> {
        if self.index == self.leaf.page.len() {
            let (page, index) = self.next?;
            *self = self.tree.range(page.key(index));
        }
        self.index += 1;
        Some(self.leaf.entry(self.index - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use wellhead_base::env::Rng;

    /// Keys that are prefixes of each other, differ in trailing zeros, or are too large for a page.
    fn key(rng: &mut Rng, keys: u64) -> Vec<u8> {
        let n = rng.below(keys);
        let mut key = vec![7; [0, 1, 20, 1000][(n / 4 % 7).min(n % 5) as usize % 4]];
        key.extend_from_slice(&(n as u16 / 4).to_be_bytes()[..2.min(n as usize)]);
        key.resize(key.len() + [0, 1, 7, 9][n as usize % 4], 0);
        key
    }

    fn memory_bytes(node: &Node) -> usize {
        let children = node.children.iter().map(|child| NODE_OVERHEAD_BYTES + memory_bytes(child));
        node.page.memory_bytes() + children.sum::<usize>()
    }

    #[test]
    fn it_equals_a_standard_map_while_it_grows_and_shrinks() {
        for (seed, keys) in [(1, 12), (2, 300), (3, 20_000)] {
            let (mut tree, mut rng) = (PackedTree::default(), Rng::seeded(seed));
            let mut model = BTreeMap::<Vec<u8>, (Vec<u8>, EntryState)>::new();
            for removals_of_10 in [1, 1, 5, 10, 10, 2] {
                for _ in 0..keys.max(500) {
                    let key = key(&mut rng, keys);
                    let old = model.get(&key).map(|(value, state)| (&key[..], &value[..], *state));
                    assert_eq!(tree.get(&key), old);
                    let old = old.map(|(_, _, state)| state);
                    if rng.below(10) < removals_of_10 {
                        assert_eq!(tree.remove(&key), old);
                        model.remove(&key);
                    } else {
                        let len_max = [1, 40, 40, 900][rng.below(4) as usize];
                        let value = vec![rng.below(256) as u8; rng.below(len_max) as usize];
                        let state = EntryState { logged: false, dirty: rng.below(50) == 0 };
                        assert!(tree.put(&key, &value, &mut |found| {
                            assert_eq!(found, old);
                            Some(state)
                        }));
                        model.insert(key.clone(), (value, state));
                    }
                    let following = model.range(key.clone()..).map(|(key, _)| &key[..]).take(3);
                    assert!(tree.range(&key).map(|(key, ..)| key).take(3).eq(following));
                }

                let mut drained = Vec::new();
                tree.drain_dirty(&mut |key, value| drained.push((key.to_vec(), value.to_vec())));
                let dirty = model.iter_mut().filter(|(_, (_, state))| state.dirty);
                assert!(drained.into_iter().eq(dirty.map(|(key, (value, state))| {
                    *state = EntryState { logged: true, dirty: false };
                    (key.clone(), value.clone())
                })));
                let all = model.iter().map(|(key, (value, state))| (&key[..], &value[..], *state));
                assert!(tree.range(&[]).eq(all));
                assert_eq!(tree.bytes(), memory_bytes(&tree.root));
            }

            model.keys().for_each(|key| assert!(tree.remove(key).is_some()));
            assert_eq!((tree.bytes(), tree.range(&[]).next()), (0, None));
        }
    }

    #[test]
    fn sparse_pages_release_their_memory() {
        let mut tree = PackedTree::default();
        for n in 0..20_000u32 {
            tree.insert(&n.to_be_bytes(), &[0; 60]);
        }
        let full_bytes = tree.bytes();
        assert!(full_bytes < 20_000 * 2 * 64, "{full_bytes}");
        for n in (0..20_000u32).filter(|n| n % 30 != 0) {
            tree.remove(&n.to_be_bytes());
        }
        assert!(tree.bytes() < full_bytes / 4, "{} of {full_bytes}", tree.bytes());
    }
}
