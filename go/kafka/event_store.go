//go:build cgo

package kafka

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// eventStoreCallsMax bounds the threads that wait in the library for one store.
const eventStoreCallsMax = 256

// EventStore reads one key's history, and appends to it with optimistic concurrency control. It is
// safe for concurrent use. See docs/reference/event-store.md.
type EventStore struct {
	handle  uint64
	topic   string
	timeout time.Duration
	slots   chan struct{}
	// ownAdmin is nil if the application owns the admin client.
	ownAdmin *AdminClient
}

// EventStoreOptions configures OpenEventStore. The topic's settings apply only if it is created,
// or has never had a record.
type EventStoreOptions struct {
	// MustExist makes a missing topic an error.
	MustExist bool
	// Partitions cannot change later. Zero is the broker's default.
	Partitions int
	// ReplicationFactor defaults to 3, or the size of a smaller cluster.
	ReplicationFactor int
	TopicConfig       map[string]string
	// Timeout limits each call with its retries, as its context does. Zero means 30 seconds.
	Timeout time.Duration
}

// NewEvent is an event to append.
type NewEvent struct {
	// Value is nil for a tombstone.
	Value   []byte
	Headers []Header
	// Timestamp defaults to the current time.
	Timestamp time.Time
}

// ReadOptions selects the latest part of a history.
type ReadOptions struct {
	// After omits the events up to this version, such as a snapshot's.
	After KeyVersion
	// Last keeps only that many of the latest events. Zero keeps all.
	Last int
}

// History is the result of a read.
type History struct {
	// Events has the oldest first.
	Events  []Message
	Version KeyVersion
	// Partial means that retention, compaction or DeleteRecords may have removed requested events.
	Partial bool
}

// Page is the result of a read with a limit.
type Page struct {
	History
	// More means that later events were left out. Version then continues the read, and an append
	// that expects it conflicts.
	More bool
}

// Erasure is the result of Erase.
type Erasure struct {
	// Existed means that the key had events just before.
	Existed bool
	// DerivedTopics are those that stored queries have derived from the store, directly or not.
	// They may still hold data of the key.
	DerivedTopics []string `json:"derived_topics"`
	// Sinks are the stored sinks that have written the store or those topics to other systems.
	Sinks []string
}

// OpenEventStore connects with a client's configuration, and creates the topic if it is missing.
func OpenEventStore(ctx context.Context, topic string, conf *ConfigMap,
	options EventStoreOptions) (*EventStore, error) {
	admin, err := NewAdminClient(conf)
	if err != nil {
		return nil, err
	}
	s, err := admin.OpenEventStore(ctx, topic, options)
	if err != nil {
		admin.Close()
		return nil, err
	}
	s.ownAdmin = admin
	return s, nil
}

// OpenEventStore opens a store on this client's connections and credentials. Close both separately.
func (a *AdminClient) OpenEventStore(ctx context.Context, topic string,
	options EventStoreOptions) (*EventStore, error) {
	if a.closed.Load() {
		return nil, errClosed
	}
	if strings.ContainsRune(topic, 0) {
		return nil, errorf(ErrInvalidArg, "invalid topic name %q", topic)
	}
	s := &EventStore{topic: topic, timeout: cmp.Or(options.Timeout, 30*time.Second)}
	s.slots = make(chan struct{}, eventStoreCallsMax)
	properties := options.properties()
	running, err := s.call(ctx, func(timeoutMs int) (e *cabi.Error) {
		s.handle, e = cabi.EventStoreOpen(a.handle, topic, properties, timeoutMs)
		return e
	})
	if running != nil {
		go func() { <-running; s.Close() }()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Read returns all committed events of a key, and its version.
func (s *EventStore) Read(ctx context.Context, key string) (History, error) {
	return s.ReadWith(ctx, key, ReadOptions{})
}

// ReadWith is Read with options.
func (s *EventStore) ReadWith(ctx context.Context, key string, o ReadOptions) (History, error) {
	if o.Last < 0 {
		return History{}, errorf(ErrInvalidArg, "Last must not be negative: %d", o.Last)
	}
	var batch *cabi.Batch
	var state cabi.KeyState
	_, err := s.call(ctx, func(ms int) (e *cabi.Error) {
		after, last := o.After.String(), cmp.Or(o.Last, -1)
		batch, state, e = cabi.EventStoreRead(s.handle, key, after, last, ms)
		return e
	})
	if err != nil {
		return History{}, err
	}
	return s.history(key, batch, state), nil
}

// ReadPage returns at most the first limit events after a version, which may be the zero value.
func (s *EventStore) ReadPage(ctx context.Context, key string, after KeyVersion,
	limit int) (Page, error) {
	if limit < 1 {
		return Page{}, errorf(ErrInvalidArg, "the limit must be at least 1: %d", limit)
	}
	var batch *cabi.Batch
	var state cabi.KeyState
	var more bool
	_, err := s.call(ctx, func(ms int) (e *cabi.Error) {
		batch, state, more, e = cabi.EventStoreReadPage(s.handle, key, after.String(), limit, ms)
		return e
	})
	if err != nil {
		return Page{}, err
	}
	return Page{s.history(key, batch, state), more}, nil
}

// Pages repeats ReadPage until an error or the last page, which has the key's current version.
func (s *EventStore) Pages(ctx context.Context, key string, after KeyVersion,
	limit int) iter.Seq2[Page, error] {
	return func(yield func(Page, error) bool) {
		page, err := s.ReadPage(ctx, key, after, limit)
		for yield(page, err) && page.More {
			page, err = s.ReadPage(ctx, key, page.Version, limit)
		}
	}
}

func (s *EventStore) history(key string, batch *cabi.Batch, state cabi.KeyState) History {
	events, topic, keyBytes := make([]Message, len(batch.Records)), s.topic, []byte(key)
	for _, run := range batch.Events {
		source := borrowedBatch{topic: &topic, partition: run.Partition}
		for i := run.First; i < run.First+run.Count; i++ {
			fillMessage(&events[i], batch, &batch.Records[i], &source)
			events[i].Key = keyBytes
		}
	}
	return History{Events: events, Version: KeyVersion{state: state}, Partial: state.Partial}
}

// Append appends all events or none, and returns the key's new version once they are committed.
//
// It fails with ErrVersionConflict if the key is not as expected. After ErrAppendOutcomeUnknown the
// events may be committed, now or later; if ctx ended the wait, that error wraps ctx.Err(). After
// any other error they are not committed.
func (s *EventStore) Append(ctx context.Context, key string, expected Expected,
	events ...NewEvent) (KeyVersion, error) {
	rows := make([]cabi.NewEvent, len(events))
	for i, event := range events {
		rows[i] = event.row()
	}
	return s.append(ctx, key, expected, rows)
}

// row copies the event, because the library's call may outlive Append.
func (e NewEvent) row() cabi.NewEvent {
	row := cabi.NewEvent{Value: bytes.Clone(e.Value)}
	row.Headers, row.HeaderCount = appendHeaders(nil, e.Headers), len(e.Headers)
	if !e.Timestamp.IsZero() {
		row.Timestamp = e.Timestamp.UnixMilli()
	}
	return row
}

func (s *EventStore) append(ctx context.Context, key string, expected Expected,
	rows []cabi.NewEvent) (KeyVersion, error) {
	if expected == nil || expected.condition() == "" {
		return KeyVersion{}, errorf(ErrInvalidArg, "expected a version, ExpectNew or ExpectAny")
	}
	condition := expected.condition()
	var state cabi.KeyState
	err := s.write(ctx, "append", func(timeoutMs int) (e *cabi.Error) {
		state, e = cabi.EventStoreAppend(s.handle, key, condition, rows, timeoutMs)
		return e
	})
	if err != nil {
		return KeyVersion{}, err
	}
	return KeyVersion{state: state}, nil
}

// Erase erases all events of a key for good. It needs the ACL Delete on the topic.
//
// Reads omit the events at once, and the brokers then remove their bytes. The key itself stays in a
// marker. After ErrAppendOutcomeUnknown, call it again.
func (s *EventStore) Erase(ctx context.Context, key string) (Erasure, error) {
	var batch *cabi.Batch
	err := s.write(ctx, "erasure", func(timeoutMs int) (e *cabi.Error) {
		batch, e = cabi.EventStoreErase(s.handle, key, timeoutMs)
		return e
	})
	var erasure Erasure
	if err == nil {
		err = json.Unmarshal(batch.Arena, &erasure)
	}
	return erasure, err
}

// write is call for a function whose outcome is unknown if ctx ends while it runs.
func (s *EventStore) write(ctx context.Context, what string,
	function func(timeoutMs int) *cabi.Error) error {
	running, err := s.call(ctx, function)
	cause := ctx.Err()
	if running != nil || cause != nil && errors.Is(err, ErrAppendOutcomeUnknown) {
		unknown := errorf(ErrAppendOutcomeUnknown, "the %s's outcome is unknown: %v", what, cause)
		unknown.cause = &cause
		return unknown
	}
	return err
}

// Close releases the store. If it has its own connections, the calls in progress fail.
func (s *EventStore) Close() {
	cabi.EventStoreClose(s.handle)
	if s.ownAdmin != nil {
		s.ownAdmin.Close()
	}
}

// call runs a blocking function of the library. If ctx ends while that runs, call also returns a
// channel for its result.
func (s *EventStore) call(ctx context.Context,
	function func(timeoutMs int) *cabi.Error) (running <-chan error, err error) {
	began := time.Now()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case s.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	run := func() error {
		defer func() { <-s.slots }()
		return check(function(millisOf(ctx, s.timeout-time.Since(began)) + 1))
	}
	if ctx.Done() == nil {
		return nil, run()
	}
	done := make(chan error, 1)
	go func() { done <- run() }()
	select {
	case err := <-done:
		return nil, orContext(ctx, s.timeout, began, err)
	case <-ctx.Done():
		return done, ctx.Err()
	}
}

func (o EventStoreOptions) properties() []cabi.Property {
	list := []cabi.Property{
		{Name: "create", Value: strconv.FormatBool(!o.MustExist)},
		{Name: "partitions", Value: strconv.Itoa(cmp.Or(o.Partitions, -1))},
		{Name: "replication.factor", Value: strconv.Itoa(cmp.Or(o.ReplicationFactor, -1))},
	}
	for name, value := range o.TopicConfig {
		list = append(list, cabi.Property{Name: name, Value: value})
	}
	return list
}
