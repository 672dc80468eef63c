//go:build cgo

package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"testing"
	"time"
)

func testEventStore(t *testing.T, servers string) *EventStore {
	conf := &ConfigMap{"bootstrap.servers": servers}
	store, err := OpenEventStore(t.Context(), "accounts", conf, EventStoreOptions{Partitions: 3})
	must(t, err)
	t.Cleanup(store.Close)
	return store
}

func TestEventStoreAppendsConditionally(t *testing.T) {
	ctx, store := t.Context(), testEventStore(t, testBroker(t).BootstrapServers())
	event := NewEvent{[]byte("a"), []Header{{"id", []byte("1")}, {"null", nil}}, time.UnixMilli(7)}
	first, err := store.Append(ctx, "ann", ExpectNew, event)
	must(t, err)
	var stored KeyVersion
	text, err := json.Marshal(first)
	must(t, errors.Join(err, json.Unmarshal(text, &stored)))

	results, conflicts := make(chan error), 0
	for range 8 {
		go func() {
			_, err := store.Append(ctx, "ann", stored, event, NewEvent{Value: []byte{}}, NewEvent{})
			results <- err
		}()
	}
	for range 8 {
		if errors.Is(<-results, ErrVersionConflict) {
			conflicts++
		}
	}
	history, err := store.ReadWith(ctx, "ann", ReadOptions{After: stored})
	must(t, err)
	got := history.Events
	if conflicts != 7 || len(got) != 3 || got[1].Value == nil || got[2].Value != nil ||
		!reflect.DeepEqual(NewEvent{got[0].Value, got[0].Headers, got[0].Timestamp}, event) {
		t.Fatal(conflicts, got)
	}
	for _, other := range []string{"", "bob", "cy", "dee"} {
		_, err = store.Append(ctx, other, ExpectAny, event)
		must(t, err)
	}
	latest, err := store.ReadWith(ctx, "ann", ReadOptions{Last: 1})
	must(t, err)
	partition, offset, ok := latest.Version.LastEvent()
	if !ok || offset != 3 || partition != got[0].TopicPartition.Partition || latest.Partial ||
		len(latest.Events) != 1 || !latest.Version.Equal(history.Version) ||
		latest.Version.Equal(first) {
		t.Fatal(latest)
	}

	_, err = store.Append(ctx, "bob", first, event)
	wantCode(t, err, ErrForeignVersion)
	_, err = store.Append(ctx, "bob", KeyVersion{}, event)
	wantCode(t, err, ErrInvalidArg)
	_, err = ParseKeyVersion("any")
	wantCode(t, err, ErrInvalidArg)
	store.Close()
	_, err = store.Read(ctx, "ann")
	wantCode(t, err, ErrState)
}

func TestEventStoreCancellationLeavesAStartedAppendUnknown(t *testing.T) {
	broker := testBroker(t)
	store := testEventStore(t, broker.BootstrapServers())
	must(t, broker.Close())
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for len(store.slots) == 0 && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		cancel()
	}()
	for _, started := range []bool{true, false} {
		_, err := store.Append(ctx, "ann", ExpectNew, NewEvent{})
		if !errors.Is(err, context.Canceled) || errors.Is(err, ErrAppendOutcomeUnknown) != started {
			t.Fatal(started, err)
		}
	}
}
