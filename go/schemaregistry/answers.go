package schemaregistry

import (
	"context"
	"sync"
	"time"

	"github.com/wellhead-io/wellhead/go/schemaregistry/cache"
)

// responseCache caches registry responses and coalesces concurrent requests for the same key
// (single flight).
type answers[K comparable, V any] struct {
	mu    sync.Mutex
	known cache.Cache // Holds cacheEntry[V].
	life  time.Duration
	under map[K]*question[V]
}

type answer[V any] struct {
	value V
	ends  time.Time // Zero means never.
}

type question[V any] struct {
	done  chan struct{}
	value V
	err   error
	// abandoned means that the fetching caller's context ended, so waiters must retry.
	abandoned bool
}

// newResponseCache creates a cache. A capacity or ttl of 0 means unlimited.
func newAnswers[K comparable, V any](capacity int, life time.Duration) (*answers[K, V], error) {
	a := &answers[K, V]{known: cache.NewMapCache(), life: life, under: map[K]*question[V]{}}
	if capacity != 0 {
		recent, err := cache.NewLRUCache(capacity)
		if err != nil {
			return nil, err
		}
		a.known = recent
	}
	return a, nil
}

func (a *answers[K, V]) get(key K) (value V, ok bool) {
	found, ok := a.known.Get(key)
	if !ok {
		return value, false
	}
	kept := found.(answer[V])
	return kept.value, kept.ends.IsZero() || time.Now().Before(kept.ends)
}

func (a *answers[K, V]) put(key K, value V) {
	kept := answer[V]{value: value}
	if a.life > 0 {
		kept.ends = time.Now().Add(a.life)
	}
	a.known.Put(key, kept)
}

// getOrFetch returns the cached value, or calls fetch and caches a successful result. ctx must be
// the context that fetch uses. It also limits the wait for another goroutine's request.
func (a *answers[K, V]) ask(ctx context.Context, key K, fetch func() (V, error)) (V, error) {
	for {
		if value, ok := a.get(key); ok {
			return value, nil
		}
		q, own := a.join(key)
		if own {
			q.value, q.err = fetch()
			q.abandoned = q.err != nil && ctx.Err() != nil
			a.settle(key, q)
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
func (a *answers[K, V]) join(key K) (q *question[V], own bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if q, ok := a.under[key]; ok {
		return q, false
	}
	q = &question[V]{done: make(chan struct{})}
	// Another goroutine's request may have completed between the caller's cache miss and this lock.
	if value, ok := a.get(key); ok {
		q.value = value
		close(q.done)
		return q, false
	}
	a.under[key] = q
	return q, true
}

func (a *answers[K, V]) settle(key K, q *question[V]) {
	a.mu.Lock()
	if a.under[key] == q { // Otherwise the key was invalidated during the request.
		delete(a.under, key)
		if q.err == nil {
			a.put(key, q.value)
		}
	}
	a.mu.Unlock()
	close(q.done)
}

// invalidate removes matching entries, and prevents all in-flight requests from being cached.
func (a *answers[K, V]) drop(match func(K, V) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, kept := range a.known.ToMap() {
		if match(key.(K), kept.(answer[V]).value) {
			a.known.Delete(key)
		}
	}
	clear(a.under)
}

func (a *answers[K, V]) clear() { a.drop(func(K, V) bool { return true }) }
