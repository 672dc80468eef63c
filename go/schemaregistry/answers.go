package schemaregistry

import (
	"context"
	"sync"
	"time"

	"github.com/wellhead-io/wellhead/go/schemaregistry/cache"
)

// answers remembers what a registry said. Who asks the same while an answer is under way waits for
// it, so that a program that starts with many goroutines asks once.
type answers[K comparable, V any] struct {
	mu    sync.Mutex
	known cache.Cache // Of answer[V].
	life  time.Duration
	under map[K]*question[V]
}

type answer[V any] struct {
	value V
	ends  time.Time // Zero is never.
}

type question[V any] struct {
	done  chan struct{}
	value V
	err   error
	// Its asker's context ended, which says nothing to the others who wait for it.
	abandoned bool
}

// newAnswers remembers `capacity` of them, each for `life`; 0 is all, and for good.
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

// ask returns what is known, and else what `fetch` says, which is remembered unless it failed.
// The context is the one that ends `fetch`; it ends the wait for another's answer, too.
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

// join gives the question that is under way, or a new one, which is the caller's own to settle.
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
	if a.under[key] == q { // Else it was dropped while it was asked for.
		delete(a.under, key)
		if q.err == nil {
			a.put(key, q.value)
		}
	}
	a.mu.Unlock()
	close(q.done)
}

// drop forgets the answers that `match`, also those under way.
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
