//go:build cgo

package kafka

import (
	"context"
	"errors"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// pollInterval is the longest wait between polls of the library, which enforces
// max.poll.interval.ms.
const pollInterval = time.Second

// lazyDeadline is a timeout that reads the clock only if the call has to wait.
type lazyDeadline struct {
	timeout time.Duration // negative: no limit
	at      time.Time
}

func (l *lazyDeadline) deadline() time.Time {
	if l.timeout >= 0 && l.at.IsZero() {
		l.at = time.Now().Add(l.timeout)
	}
	return l.at
}

// Poll waits up to timeoutMs for an event; a negative timeout means no limit. It returns nil on
// timeout and after Close. Events include *Message, Error, PartitionEOF and OffsetsCommitted. Poll
// handles rebalances itself unless go.application.rebalance.enable is set, in which case it returns
// AssignedPartitions and RevokedPartitions.
func (c *Consumer) Poll(timeoutMs int) Event {
	ev, _ := c.poll(context.Background(), &lazyDeadline{timeout: time.Duration(timeoutMs) * time.Millisecond})
	return ev
}

// PollContext is like Poll, but returns ctx.Err() when ctx is done.
func (c *Consumer) PollContext(ctx context.Context) (Event, error) {
	return c.poll(ctx, &lazyDeadline{timeout: -1})
}

// ReadMessage waits up to timeout for a message, and returns ErrTimedOut if none arrives. A timeout
// of -1 means no limit, and 0 does not wait. A message's error is returned with the message, and a
// client error without one. Other events are discarded.
func (c *Consumer) ReadMessage(timeout time.Duration) (*Message, error) {
	return c.readMessage(context.Background(), &lazyDeadline{timeout: timeout})
}

// ReadMessageContext is like ReadMessage, but returns ctx.Err() when ctx is done.
func (c *Consumer) ReadMessageContext(ctx context.Context) (*Message, error) {
	return c.readMessage(ctx, &lazyDeadline{timeout: -1})
}

// ReadMessages waits for a message like ReadMessage, and then adds buffered messages up to limit. A
// batch never spans a rebalance, and the call returns either messages or an error.
func (c *Consumer) ReadMessages(limit int, timeout time.Duration) ([]*Message, error) {
	return c.readMessages(context.Background(), limit, timeout)
}

// ReadMessagesContext is like ReadMessages, but returns ctx.Err() when ctx is done.
func (c *Consumer) ReadMessagesContext(ctx context.Context, limit int) ([]*Message, error) {
	return c.readMessages(ctx, limit, -1)
}

func (c *Consumer) readMessages(ctx context.Context, maxCount int,
	timeout time.Duration) ([]*Message, error) {
	if maxCount < 1 {
		return nil, errorf(ErrInvalidArg, "the message limit must be at least 1, got %d", maxCount)
	}
	first, err := c.readMessage(ctx, &lazyDeadline{timeout: timeout})
	if err != nil {
		return nil, err
	}
	out := append(make([]*Message, 0, min(maxCount, borrowMaxRecords)), first)
	if !c.pollLock.try() {
		return out, nil // Another goroutine takes the next ones.
	}
	defer c.unlockPoll()
	for len(out) < maxCount && !c.closed.Load() {
		m := c.borrowed.message()
		if m == nil {
			break
		}
		out = append(out, m)
	}
	return out, nil
}

func (c *Consumer) readMessage(ctx context.Context, l *lazyDeadline) (*Message, error) {
	for {
		ev, err := c.poll(ctx, l)
		if err != nil {
			return nil, err
		}
		switch e := ev.(type) {
		case nil:
			return nil, errorOf(ErrTimedOut)
		case *Message:
			return e, e.TopicPartition.Error
		case Error:
			return nil, e
		}
	}
}

// poll returns the next event, or nil and no error on timeout.
func (c *Consumer) poll(ctx context.Context, l *lazyDeadline) (Event, error) {
	if !c.pollLock.try() {
		if done, err := c.waitPollLock(ctx, l.deadline()); !done {
			return nil, err
		}
	}
	defer c.unlockPoll()
	if ev := c.pendingRebalance; ev != nil {
		// The application polls again without having handled the rebalance, so apply it.
		c.pendingRebalance = nil
		if c.rebalancePending.Load() {
			c.applyRebalance(ev)
		}
	}
	for {
		if ev := c.stats.due(); ev != nil {
			return ev, nil
		}
		if ev, refreshDue := c.tokens.due(); refreshDue {
			return ev, nil
		}
		m, it := c.take()
		if m == nil && it == nil {
			var err error
			var early bool
			if m, it, early, err = c.wait(ctx, l.deadline()); err != nil || m == nil && it == nil && !early {
				return nil, err
			}
			if early {
				continue
			}
		}
		if m != nil {
			return m, nil
		}
		if ev := c.eventOf(it); ev != nil {
			return ev, nil
		}
	}
}

// wait blocks until take has a result, and returns nothing if the deadline passes. It sets early if
// statistics or a token refresh become due first.
func (c *Consumer) wait(ctx context.Context,
	deadline time.Time) (m *Message, it *rawEvent, early bool, err error) {
	for {
		wake := time.Now().Add(pollInterval)
		stats := c.stats.interval > 0 && c.stats.next.Before(wake)
		if stats {
			wake = c.stats.next
		}
		token, refreshDue := c.tokens.before(wake)
		if refreshDue {
			wake = token
		}
		if !deadline.IsZero() && deadline.Before(wake) {
			wake = deadline
		}
		err = c.waiter.waitFor(ctx, wake, func() bool {
			m, it = c.take()
			return m != nil || it != nil || c.closed.Load()
		})
		switch {
		case m != nil || it != nil:
			return m, it, false, nil
		case c.closed.Load():
			return nil, nil, false, errClosed
		case ctx.Err() != nil:
			return nil, nil, false, ctx.Err()
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return nil, nil, false, err
		case wake.Equal(deadline):
			return nil, nil, false, nil
		case stats || refreshDue:
			return nil, nil, true, nil
		}
	}
}

// unlockPoll releases pollLock. The last holder frees a closed consumer's batch, because Close may
// find the lock taken.
func (c *Consumer) unlockPoll() {
	c.pollLock.release()
	if c.closed.Load() && c.pollLock.try() {
		c.borrowed.drop()
		c.pollLock.release()
	}
}

// waitPollLock acquires pollLock. It fails at once during a rebalance callback: no event can arrive
// then, and a callback that polls would deadlock.
func (c *Consumer) waitPollLock(ctx context.Context, deadline time.Time) (bool, error) {
	if c.inCallback.Load() != nil {
		return false, errorf(ErrState,
			"cannot poll while a rebalance callback is running")
	}
	var end <-chan time.Time
	if !deadline.IsZero() {
		timer := time.NewTimer(max(time.Until(deadline), 0))
		defer timer.Stop()
		end = timer.C
	}
	c.pollLock.waiting.Add(1)
	defer c.pollLock.waiting.Add(-1)
	for !c.pollLock.try() {
		select {
		case <-c.pollLock.freed:
		case <-end:
			return false, nil
		case <-c.done:
			return false, errClosed
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return true, nil
}

// take returns a message or another event without blocking. The caller holds pollLock.
func (c *Consumer) take() (*Message, *rawEvent) {
	if c.closed.Load() {
		return nil, nil
	}
	if c.controlDue.Load() && c.borrowed.batch != nil {
		if ev := c.borrow(0); ev != nil {
			return nil, ev
		}
	}
	if m := c.borrowed.message(); m != nil {
		return m, nil
	}
	if ev := c.borrow(c.borrowed.nextSize()); ev != nil {
		return nil, ev
	}
	return c.borrowed.message(), nil
}

// rawEvent is a non-message event, with the batch that holds its strings.
type rawEvent struct {
	batch *cabi.Batch
	event *cabi.Event
}

// borrow requests up to the given number of records from the library. It returns any event that
// precedes them, including a failure of the call.
func (c *Consumer) borrow(records int) *rawEvent {
	back := c.borrowed.handle
	if records == 0 {
		back = 0 // The current batch is still in use.
	}
	b, handle, e := cabi.ConsumerBorrow(c.handle, records, borrowMaxBytes, back)
	c.controlDue.Store(false)
	c.control.Reset(controlInterval)
	switch {
	case e != nil:
		text := []byte(e.Message)
		ev := &cabi.Event{
			Kind: cabi.EventError, Code: int32(e.Code), Flags: e.Flags, MessageLen: uint32(len(text)),
		}
		return &rawEvent{&cabi.Batch{Arena: text}, ev}
	case records > 0:
		c.borrowed.handle = handle
	}
	if b == nil {
		return nil
	}
	if handle == 0 {
		return &rawEvent{b, &b.Events[0]}
	}
	c.borrowed.start(b, handle)
	return nil
}

// eventOf converts an event for the application, or returns nil if it was handled here.
func (c *Consumer) eventOf(it *rawEvent) Event {
	b, e := it.batch, it.event
	switch e.Kind {
	case cabi.EventEOF:
		topic := b.Text(e.TopicOffset, e.TopicLen)
		eof := PartitionEOF{Topic: &topic, Partition: e.Partition, Offset: Offset(e.Offset)}
		eof.Error = errorOf(ErrPartitionEOF)
		return eof
	case cabi.EventCommitted:
		ev := OffsetsCommitted{Offsets: partitionsOf(b, e.First, e.Count)}
		if e.Code != 0 {
			ev.Error = errorFromRow(e.Code, e.Flags, b.Text(e.MessageOffset, e.MessageLen))
		}
		return ev
	case cabi.EventError:
		err := errorFromRow(e.Code, e.Flags, b.Text(e.MessageOffset, e.MessageLen))
		logTo(c.logs, c.name, "ERROR", err.String(), 3)
		return err
	case cabi.EventAssign:
		return c.rebalanced(AssignedPartitions{Partitions: partitionsOf(b, e.First, e.Count)})
	case cabi.EventRevoke:
		return c.rebalanced(RevokedPartitions{Partitions: partitionsOf(b, e.First, e.Count)})
	}
	return nil
}

// rebalanced offers a rebalance to the application, and otherwise applies it.
func (c *Consumer) rebalanced(ev Event) Event {
	c.mu.Lock()
	callback := c.rebalance
	c.mu.Unlock()
	c.rebalancePending.Store(true)
	if callback != nil {
		c.runCallback(callback, ev)
		return nil
	}
	if c.appRebalance {
		if !c.byChannel {
			c.pendingRebalance = ev
		}
		return ev
	}
	c.applyIfPending(ev)
	return nil
}

// callbackRun is one run of the application's rebalance callback, on the goroutine that polls.
type callbackRun struct {
	goroutine string
	ended     chan struct{}
}

// wait reports whether the callback returned and its rebalance was applied within closeTimeoutMs.
// Inside the callback it returns false at once, to avoid a deadlock.
func (r *callbackRun) wait() bool {
	if r == nil {
		return true
	}
	if r.goroutine == goroutineID() {
		return false
	}
	select {
	case <-r.ended:
		return true
	case <-time.After(closeTimeoutMs * time.Millisecond):
		return false
	}
}

// goroutineID parses the first line of the stack trace: "goroutine 7 [running]:".
func goroutineID() string {
	var line [40]byte
	first := string(line[:runtime.Stack(line[:], false)])
	number, _, _ := strings.Cut(strings.TrimPrefix(first, "goroutine "), " ")
	return number
}

// runCallback invokes the callback and applies the rebalance if the callback did not. It does so
// even on a panic, so an application that recovers can keep polling.
func (c *Consumer) runCallback(callback RebalanceCb, ev Event) {
	run := &callbackRun{goroutine: goroutineID(), ended: make(chan struct{})}
	c.inCallback.Store(run)
	defer func() {
		c.applyIfPending(ev)
		c.inCallback.Store(nil)
		close(run.ended)
	}()
	if err := callback(c, ev); err != nil {
		logTo(c.logs, c.name, "REBALANCE", err.Error(), 4)
	}
}

// applyIfPending applies a rebalance that the application has not handled.
func (c *Consumer) applyIfPending(ev Event) {
	if c.rebalancePending.Load() && !c.closed.Load() {
		c.applyRebalance(ev)
	}
}

// applyRebalance assigns or revokes the event's partitions.
func (c *Consumer) applyRebalance(ev Event) {
	cooperative := c.GetRebalanceProtocol() == "COOPERATIVE"
	var err error
	switch e := ev.(type) {
	case AssignedPartitions:
		if cooperative {
			err = c.IncrementalAssign(e.Partitions)
		} else {
			err = c.Assign(e.Partitions)
		}
	case RevokedPartitions:
		if cooperative {
			err = c.IncrementalUnassign(e.Partitions)
		} else {
			err = c.Unassign()
		}
	}
	if err != nil {
		logTo(c.logs, c.name, "REBALANCE", err.Error(), 3)
	}
}

// runEvents serves Events() with go.events.channel.enable.
func (c *Consumer) runEvents() {
	defer close(c.events)
	for {
		ev, err := c.poll(context.Background(), &lazyDeadline{timeout: -1})
		if err != nil {
			return
		}
		if ev == nil {
			continue
		}
		select {
		case c.events <- ev:
		case <-c.done:
			return
		}
	}
}
