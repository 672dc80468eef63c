//go:build cgo

package kafka

import (
	"context"
	"strings"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// followerWait is how long a follower waits in the library before it checks its context.
const followerWait = 100 * time.Millisecond

// Follower delivers the committed events of a store or of one key, and then waits for new ones.
// The events of a key are in order. Use it from one goroutine, and close it.
type Follower struct {
	handle   uint64
	topic    string
	position string
}

// Change is a committed event with its key, or the notice of an erasure.
type Change struct {
	Message
	// Erased means that the earlier events of Key were erased. Delete what you have derived from
	// them. The message has nothing but that key.
	Erased bool
}

// Follow follows all keys. after is a Follower's Position, or empty for the start.
func (s *EventStore) Follow(after string) (*Follower, error) { return s.follow(nil, after) }

// FollowKey follows one key. after can also be the String of its KeyVersion.
func (s *EventStore) FollowKey(key, after string) (*Follower, error) {
	return s.follow(&key, after)
}

func (s *EventStore) follow(key *string, after string) (*Follower, error) {
	if strings.ContainsRune(after, 0) {
		return nil, errorf(ErrInvalidArg, "%q is not a position from an event store", after)
	}
	handle, e := cabi.EventStoreFollow(s.handle, key, after, millisOf(context.Background(), s.timeout))
	if e != nil {
		return nil, errorFromC(e)
	}
	return &Follower{handle: handle, topic: s.topic, position: after}, nil
}

// Poll waits for a change, and returns at most limit of them. After an error, the next call
// continues at the same position.
func (f *Follower) Poll(ctx context.Context, limit int) ([]Change, error) {
	if limit < 1 {
		return nil, errorf(ErrInvalidArg, "the limit must be at least 1: %d", limit)
	}
	for ctx.Err() == nil {
		batch, e := cabi.FollowerPoll(f.handle, limit, millisOf(ctx, followerWait)+1)
		if e != nil {
			return nil, errorFromC(e)
		}
		// It also moves past the records of other keys.
		position, e := cabi.FollowerPosition(f.handle)
		if e != nil {
			return nil, errorFromC(e)
		}
		f.position = position
		if len(batch.Events) > 0 {
			return changesOf(batch, f.topic), nil
		}
	}
	return nil, ctx.Err()
}

// Position returns URL-safe text for the position after the changes that Poll has returned. Save
// it with their effects.
func (f *Follower) Position() string { return f.position }

// Close stops reading. Any goroutine may call it, and a waiting Poll then fails with ErrState.
func (f *Follower) Close() { cabi.FollowerClose(f.handle) }

func changesOf(batch *cabi.Batch, topic string) []Change {
	changes := make([]Change, len(batch.Events))
	for i, event := range batch.Events {
		source := borrowedBatch{topic: &topic, partition: event.Partition}
		fillMessage(&changes[i].Message, batch, &batch.Records[event.First], &source)
		changes[i].Erased = event.Kind == cabi.EventKeyErased
	}
	return changes
}
