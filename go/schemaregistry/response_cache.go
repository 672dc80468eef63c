package schemaregistry

import (
	"context"
	"sync"
	"time"

	"github.com/wellhead-io/wellhead/go/schemaregistry/cache"
)

// responseCache caches registry responses and coalesces concurrent requests for the same key
// (single flight).
type responseCache[K comparable, V any] struct {
	mu       sync.Mutex
	entries  cache.Cache // Holds cacheEntry[V].
	ttl      time.Duration
	inFlight map[K]*flight[V]
}

type cacheEntry[V any] struct {
	value   V
	expires time.Time // Zero means never.
}

type flight[V any] struct {
	done  chan struct{}
	value V
	err   error
	// abandoned means that the fetching caller's context ended, so waiters must retry.
	abandoned bool
}

// newResponseCache creates a cache. A capacity or ttl of 0 means unlimited.
func newResponseCache[K comparable, V any](capacity int, ttl time.Duration) (*responseCache[K, V], error) {
	a := &responseCache[K, V]{entries: cache.NewMapCache(), ttl: ttl, inFlight: map[K]*flight[V]{}}
	if capacity != 0 {
		recent, err := cache.NewLRUCache(capacity)
		if err != nil {
			return nil, err
		}
		a.entries = recent
	}
	return a, nil
}

func (a *responseCache[K, V]) get(key K) (value V, ok bool) {
	found, ok := a.entries.Get(key)
	if !ok {
		return value, false
	}
	kept := found.(cacheEntry[V])
	return kept.value, kept.expires.IsZero() || time.Now().Before(kept.expires)
}

func (a *responseCache[K, V]) put(key K, value V) {
	kept := cacheEntry[V]{value: value}
	if a.ttl > 0 {
		kept.expires = time.Now().Add(a.ttl)
	}
	a.entries.Put(key, kept)
}

// getOrFetch returns the cached value, or calls fetch and caches a successful result. ctx must be
// the context that fetch uses. It also limits the wait for another goroutine's request.
func (a *responseCache[K, V]) getOrFetch(ctx context.Context, key K, fetch func() (V, error)) (V, error) {
	for {
		if value, ok := a.get(key); ok {
			return value, nil
		}
		q, own := a.join(key)
		if own {
			q.value, q.err = fetch()
			q.abandoned = q.err != nil && ctx.Err() != nil
			a.complete(key, q)
			return q.value, q.err
		}
		select {
		case <-q.done:
			if !q.abandoned {
				return q.value, q.err
			}
		case <-ctx.Done():
			var none V
			return none, ctx.Err()
		}
	}
}

// join returns the in-flight request for key, or a new one that the caller must complete.
func (a *responseCache[K, V]) join(key K) (q *flight[V], own bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if q, ok := a.inFlight[key]; ok {
		return q, false
	}
	q = &flight[V]{done: make(chan struct{})}
	// Another goroutine's request may have completed between the caller's cache miss and this lock.
	if value, ok := a.get(key); ok {
		q.value = value
		close(q.done)
		return q, false
	}
	a.inFlight[key] = q
	return q, true
}

func (a *responseCache[K, V]) complete(key K, q *flight[V]) {
	a.mu.Lock()
	if a.inFlight[key] == q { // Otherwise the key was invalidated during the request.
		delete(a.inFlight, key)
		if q.err == nil {
			a.put(key, q.value)
		}
	}
	a.mu.Unlock()
	close(q.done)
}

// invalidate removes matching entries, and prevents all in-flight requests from being cached.
func (a *responseCache[K, V]) invalidate(match func(K, V) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, kept := range a.entries.ToMap() {
		if match(key.(K), kept.(cacheEntry[V]).value) {
			a.entries.Delete(key)
		}
	}
	clear(a.inFlight)
}

func (a *responseCache[K, V]) clear() { a.invalidate(func(K, V) bool { return true }) }
