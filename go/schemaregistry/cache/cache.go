// Package cache provides the caches of the schema registry client. They are safe for concurrent
// use.
package cache

import (
	"container/list"
	"errors"
	"maps"
	"sync"
)

// Cache stores values by comparable keys.
type Cache interface {
	Get(key interface{}) (interface{}, bool)
	Put(key interface{}, value interface{})
	Delete(key interface{})
	Clear()
	// ToMap returns a copy of all entries.
	ToMap() map[interface{}]interface{}
}

// MapCache is an unbounded cache.
type MapCache struct {
	mu      sync.RWMutex
	entries map[interface{}]interface{}
}

// NewMapCache creates an empty cache.
func NewMapCache() *MapCache { return &MapCache{entries: map[interface{}]interface{}{}} }

// Get returns a value, and whether there is one.
func (c *MapCache) Get(key interface{}) (value interface{}, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	value, ok = c.entries[key]
	return value, ok
}

// Put adds or replaces an entry.
func (c *MapCache) Put(key interface{}, value interface{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries[key] = value
}

// Delete removes an entry.
func (c *MapCache) Delete(key interface{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.entries, key)
}

// Clear removes all entries.
func (c *MapCache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.entries)
}

// ToMap returns a copy of all entries.
func (c *MapCache) ToMap() map[interface{}]interface{} {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return maps.Clone(c.entries)
}

// LRUCache is a bounded cache that evicts the least recently used entry.
type LRUCache struct {
	mu       sync.Mutex
	capacity int
	recent   *list.List // Holds *entry, newest first.
	entries  map[interface{}]*list.Element
}

type entry struct{ key, value interface{} }

// NewLRUCache creates an empty cache. capacity must be positive.
func NewLRUCache(capacity int) (c *LRUCache, err error) {
	if capacity <= 0 {
		return nil, errors.New("capacity must be a positive integer")
	}
	entries := map[interface{}]*list.Element{}
	return &LRUCache{capacity: capacity, recent: list.New(), entries: entries}, nil
}

// Get returns a value, and whether there is one.
func (c *LRUCache) Get(key interface{}) (value interface{}, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.entries[key]
	if !ok {
		return nil, false
	}
	c.recent.MoveToFront(at)
	return at.Value.(*entry).value, true
}

// Put adds or replaces an entry, and evicts one if the cache is full.
func (c *LRUCache) Put(key interface{}, value interface{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at, ok := c.entries[key]; ok {
		at.Value.(*entry).value = value
		c.recent.MoveToFront(at)
		return
	}
	c.entries[key] = c.recent.PushFront(&entry{key, value})
	if len(c.entries) > c.capacity {
		oldest := c.recent.Remove(c.recent.Back()).(*entry)
		delete(c.entries, oldest.key)
	}
}

// Delete removes an entry.
func (c *LRUCache) Delete(key interface{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at, ok := c.entries[key]; ok {
		c.recent.Remove(at)
		delete(c.entries, key)
	}
}

// Clear removes all entries.
func (c *LRUCache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recent.Init()
	clear(c.entries)
}

// ToMap returns a copy of all entries.
func (c *LRUCache) ToMap() map[interface{}]interface{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[interface{}]interface{}, len(c.entries))
	for key, at := range c.entries {
		all[key] = at.Value.(*entry).value
	}
	return all
}
