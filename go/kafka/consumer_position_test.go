//go:build cgo

package kafka

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// committedOf returns a group's committed offset for partition 0.
func committedOf(t *testing.T, b *Broker, group, topic string) Offset {
	t.Helper()
	c := testConsumer(t, b, group, nil)
	defer c.Close()
	committed, err := c.Committed([]TopicPartition{to(topic, 0)}, int(testTimeout/time.Millisecond))
	must(t, err)
	return committed[0].Offset
}

// Close commits consumed offsets even if the callback handles the revocation with Unassign.
func TestCloseCommitsWhereTheCallbackUnassigns(t *testing.T) {
	b := testBroker(t)
	fill(t, testProducer(t, b, nil), "t", 0, 0, 100)
	c := testConsumer(t, b, "g", nil)
	revoked := 0
	must(t, c.Subscribe("t", func(c *Consumer, ev Event) error {
		if _, ok := ev.(RevokedPartitions); ok {
			revoked++
			return c.Unassign()
		}
		return nil
	}))
	for range 30 {
		next(t, c)
	}
	must(t, c.Close())
	if at := committedOf(t, b, "g", "t"); at != 30 || revoked != 1 {
		t.Error(at, revoked)
	}
}

// The same for other ways out of an assignment.
func TestUnassignCommitsConsumedOffsets(t *testing.T) {
	b := testBroker(t)
	testTopic(t, b, "t", 2)
	fill(t, testProducer(t, b, nil), "t", 0, 0, 100)
	for name, leave := range map[string]func(c *Consumer) error{
		"unassign":   func(c *Consumer) error { return c.Unassign() },
		"another":    func(c *Consumer) error { return c.Assign([]TopicPartition{at("t", 1, 0)}) },
		"part":       func(c *Consumer) error { return c.IncrementalUnassign([]TopicPartition{to("t", 0)}) },
		"not at all": func(c *Consumer) error { return nil },
	} {
		c := testConsumer(t, b, name, nil)
		must(t, c.Assign([]TopicPartition{at("t", 0, OffsetBeginning), at("t", 1, OffsetBeginning)}))
		for range 7 {
			next(t, c)
		}
		must(t, leave(c))
		must(t, c.Close())
		if at := committedOf(t, b, name, "t"); at != 7 {
			t.Error(name, at)
		}
	}
}

// A rejected commit fails the call, not only the individual partitions.
func TestARefusedCommitIsAnError(t *testing.T) {
	b := testBroker(t)
	fill(t, testProducer(t, b, nil), "t", 0, 0, 10)
	member := testConsumer(t, b, "g", nil)
	must(t, member.Subscribe("t", nil))
	next(t, member)
	// A non-member commits while the group is active.
	other := testConsumer(t, b, "g", nil)
	if done, err := other.CommitOffsets([]TopicPartition{at("t", 0, 5)}); err == nil {
		t.Error(done)
	}
}

// An application may store offsets of partitions that have since been revoked.
func TestStoreOffsetsReportsEachPartition(t *testing.T) {
	c := testConsumer(t, testBroker(t), "g", ConfigMap{"enable.auto.offset.store": false})
	must(t, c.Assign([]TopicPartition{at("t", 0, 0)}))
	stored, err := c.StoreOffsets([]TopicPartition{at("t", 0, 5), at("t", 1, 5)})
	must(t, err)
	if len(stored) != 2 || stored[0].Error != nil || !errors.Is(stored[1].Error, ErrUnknownPartition) {
		t.Error(stored)
	}
	stored, err = c.StoreOffsets([]TopicPartition{at("t", 1, 5)})
	if !errors.Is(err, ErrUnknownPartition) || len(stored) != 1 || stored[0].Error != err {
		t.Error(stored, err)
	}
}

// A pause survives reassignment, and applies to partitions that are not yet assigned.
func TestPauseSurvivesReassignment(t *testing.T) {
	b := testBroker(t)
	testTopic(t, b, "t", 2)
	p := testProducer(t, b, nil)
	fill(t, p, "t", 0, 0, 500)
	fill(t, p, "t", 1, 0, 500)
	c := testConsumer(t, b, "g", nil)
	must(t, c.Pause([]TopicPartition{to("t", 0)}))
	must(t, c.Resume([]TopicPartition{to("elsewhere", 3)}))
	for range 2 {
		must(t, c.Assign([]TopicPartition{at("t", 0, OffsetBeginning), at("t", 1, OffsetBeginning)}))
		for range 300 {
			if m := next(t, c); m.TopicPartition.Partition != 1 {
				t.Fatal(m)
			}
		}
	}
	must(t, c.Resume([]TopicPartition{to("t", 0)}))
	for next(t, c).TopicPartition.Partition != 0 {
	}
}

// Pausing, committing and reassigning within a fetched batch neither leaks nor loses a message.
func TestPauseAndCommitWithinABatch(t *testing.T) {
	b := testBroker(t)
	fill(t, testProducer(t, b, nil), "t", 0, 0, 3000)
	c := testConsumer(t, b, "g", ConfigMap{"enable.auto.commit": false})
	must(t, c.Assign([]TopicPartition{at("t", 0, OffsetBeginning)}))
	for i := range 1000 {
		if m := next(t, c); m.TopicPartition.Offset != Offset(i) {
			t.Fatal(i, m)
		}
		switch i % 100 {
		case 10:
			must(t, c.Pause([]TopicPartition{to("t", 0)}))
			if m, err := c.ReadMessage(0); err == nil {
				t.Fatal(m)
			}
			must(t, c.Resume([]TopicPartition{to("t", 0)}))
		case 40:
			if _, err := c.Commit(); err != nil {
				t.Fatal(i, err)
			}
		case 70:
			position, err := c.Position([]TopicPartition{to("t", 0)})
			if err != nil || position[0].Offset != Offset(i+1) {
				t.Fatal(i, position, err)
			}
		}
	}
	// A new assignment begins at the committed offset: a program returns to its last commit in this
	// way.
	must(t, c.Assign([]TopicPartition{at("t", 0, OffsetInvalid)}))
	if m := next(t, c); m.TopicPartition.Offset != 941 {
		t.Error(m)
	}
}

// No message of the previous subscription is returned.
func TestSubscribeDiscardsOldTopics(t *testing.T) {
	b := testBroker(t)
	p := testProducer(t, b, nil)
	fill(t, p, "old", 0, 0, 2000)
	fill(t, p, "new", 0, 0, 10)
	c := testConsumer(t, b, "g", nil)
	must(t, c.Subscribe("old", nil))
	for range 10 {
		next(t, c)
	}
	must(t, c.Subscribe("new", nil))
	for range 10 {
		if m := next(t, c); *m.TopicPartition.Topic != "new" {
			t.Fatal(m)
		}
	}
}

// Each message is returned once, and exactly the returned messages are committed.
func TestCloseWithConcurrentReaders(t *testing.T) {
	b := testBroker(t)
	fill(t, testProducer(t, b, nil), "t", 0, 0, 5000)
	c := testConsumer(t, b, "g", nil)
	must(t, c.Subscribe("t", nil))
	got := make(chan []Offset)
	for range 4 {
		go func() {
			var mine []Offset
			for {
				some, err := c.ReadMessages(7, -1)
				for _, m := range some {
					mine = append(mine, m.TopicPartition.Offset)
				}
				if errors.Is(err, ErrState) {
					got <- mine
					return
				}
			}
		}()
	}
	for {
		if position, err := c.Position([]TopicPartition{to("t", 0)}); err == nil && position[0].Offset > 500 {
			break
		}
	}
	must(t, c.Close())
	var all []Offset
	for range 4 {
		all = append(all, <-got...)
	}
	slices.Sort(all)
	for i, offset := range all {
		if offset != Offset(i) {
			t.Fatal(fmt.Sprint("message ", i, " is ", offset))
		}
	}
	if at := committedOf(t, b, "g", "t"); int(at) != len(all) {
		t.Error(at, len(all))
	}
}
