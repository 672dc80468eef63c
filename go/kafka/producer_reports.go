//go:build cgo

package kafka

import (
	"context"
	"math"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// queueFullBackoff is the retry delay when the library's queue is full and no report frees space.
const queueFullBackoff = 5 * time.Millisecond

// runSender passes messages to the library. Those produced during one cgo call form the next batch.
func (p *Producer) runSender() {
	for {
		select {
		case <-p.wake:
			p.sendBuffered(math.MaxUint64)
		case <-p.done:
			return
		}
	}
}

// sendBuffered sends messages up to the sequence number upTo. The bound keeps Flush and Purge from
// sending indefinitely for concurrent producers.
func (p *Producer) sendBuffered(upTo uint64) {
	var results []int16
	for !p.closed.Load() && p.sendOne(upTo, &results) {
	}
}

// buffered returns the sequence number of the last buffered message.
func (p *Producer) buffered() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.buffer.added
}

// sendOne sends one batch. It releases sendMu after each, so other callers wait for one batch at
// most.
func (p *Producer) sendOne(upTo uint64, results *[]int16) bool {
	p.sendMu.Lock()
	defer p.sendMu.Unlock()
	p.mu.Lock()
	p.buffer.recycle(p.lastSent, p.fields)
	p.lastSent = outgoingBatch{}
	if p.buffer.taken >= upTo {
		p.mu.Unlock()
		return false
	}
	b, some := p.buffer.take(p.fields)
	p.mu.Unlock()
	if !some {
		return false
	}
	if cap(*results) < len(b.sends) {
		*results = make([]int16, len(b.sends))
	}
	p.sendBatch(b, (*results)[:len(b.sends)])
	p.lastSent = b
	return true
}

// sendBatch retries messages that found the library's queue full, and reports other rejections.
func (p *Producer) sendBatch(b outgoingBatch, results []int16) {
	sends := b.sends
	var changed <-chan struct{} // on a full queue: watch, retry once, then wait
	for len(sends) > 0 {
		results = results[:len(sends)]
		if e := cabi.ProducerSendBatch(p.handle, b.arena, sends, results); e != nil {
			p.reportRejected(sends, nil, errorFromC(e))
			return
		}
		full := len(sends)
		for i, code := range results {
			if ErrorCode(code) == ErrQueueFull {
				full = i
				break
			}
		}
		p.reportRejected(sends[:full], results[:full], Error{})
		if sends = sends[full:]; len(sends) == 0 {
			return
		}
		if changed == nil {
			changed = p.watch()
			continue
		}
		select {
		case <-changed:
			changed = nil
		case <-time.After(queueFullBackoff):
		case <-p.done:
			return
		}
	}
}

// reportRejected fails all sends with err if results is nil, and otherwise those with a nonzero
// result.
func (p *Producer) reportRejected(sends []cabi.Send, results []int16, err Error) {
	var before batchLookup
	for i := range sends {
		failure := err
		if results != nil {
			if results[i] == 0 {
				continue
			}
			failure = errorOf(ErrorCode(results[i]))
			if failure.code == ErrState && p.transactionTimeout > 0 {
				// The transaction failed or was aborted while the message was in the buffer.
				failure = errorOf(ErrPurgeQueue)
			}
		}
		batch := p.pending.lookup(sends[i].Token, &before)
		r, e := batch.at(sends[i].Token)
		if r == nil {
			continue
		}
		m := &Message{}
		batch.fill(m, r, e, p.fields)
		m.TopicPartition.Offset, m.TopicPartition.Error = OffsetInvalid, failure
		to, size := e.delivery, r.size(e)
		p.pending.release(batch, r, e)
		p.deliver(to, size, m)
	}
}

// runReports dispatches delivery reports as they arrive.
func (p *Producer) runReports() {
	for {
		var b *cabi.Batch
		var e *cabi.Error
		err := p.waiter.waitFor(context.Background(), time.Time{}, func() bool {
			if p.closed.Load() {
				return false
			}
			b, e = cabi.ProducerReports(p.handle, maxReportsPerCall)
			return b != nil || e != nil
		})
		if err != nil || e != nil {
			return
		}
		for i := range b.Reports {
			p.dispatch(b, &b.Reports[i])
		}
		for i := range b.Events {
			p.reportClientError(b, &b.Events[i])
		}
	}
}

// reportClientError emits an error such as an unreachable broker on Events() and Logs(). It never
// blocks, so an unread Events() channel cannot delay reports for other channels.
func (p *Producer) reportClientError(b *cabi.Batch, e *cabi.Event) {
	err := errorFromRow(e.Code, e.Flags, b.Text(e.MessageOffset, e.MessageLen))
	logTo(p.logs, p.name, "ERROR", err.String(), 3)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.events != nil && p.unreadLocked() < max(p.eventsMax, 1) {
		p.queueEventLocked(err)
	}
}

// send blocks until the channel accepts the report or the producer closes.
func (p *Producer) send(delivery chan Event, m *Message) {
	defer p.recoverClosedChannel()
	select {
	case delivery <- m:
	case <-p.done:
	}
}

// trySend is a non-blocking send. It returns false if the channel is full.
func (p *Producer) trySend(delivery chan Event, m *Message) (done bool) {
	done = true // also when the channel is closed
	defer p.recoverClosedChannel()
	select {
	case delivery <- m:
	default:
		done = false
	}
	return done
}

// recoverClosedChannel drops a report, instead of panicking, if the application closed its channel.
func (p *Producer) recoverClosedChannel() {
	if recover() != nil {
		logTo(p.logs, p.name, "DELIVERY", "a delivery channel is closed: its report is dropped", 4)
	}
}

// dispatch delivers one batch's reports to their own channels at once, or queues them for Events().
func (p *Producer) dispatch(b *cabi.Batch, r *cabi.Report) {
	o := newDeliveryResult(b, r)
	if o.failure != nil {
		logTo(p.logs, p.name, "DELIVERY", o.failure.Error(), 4)
	}
	forEvents, forEventsBytes := 0, 0 // messages without a delivery channel
	var before batchLookup
	for i, token := range o.tokens {
		batch := p.pending.lookup(token, &before)
		row, e := batch.at(token)
		if row == nil {
			o.tokens[i] = 0
			continue
		}
		size := row.size(e)
		if to := e.delivery; to != nil {
			m := &Message{}
			o.fill(m, i, batch, row, e, p.fields)
			o.tokens[i] = 0 // The row may be reused after this call.
			p.pending.release(batch, row, e)
			p.deliver(to, size, m)
			continue
		}
		forEvents++
		forEventsBytes += size
		if !p.forward {
			p.pending.release(batch, row, e)
		}
	}
	if forEvents == 0 {
		return
	}
	if p.forward {
		p.waitForEventSpace()
	}
	p.mu.Lock()
	if p.forward {
		p.queueLocked(queuedEvent{result: o, left: forEvents})
	}
	p.count -= forEvents
	p.bytes -= forEventsBytes
	p.notifyLocked()
	p.mu.Unlock()
}

// backloggedReport is a report whose delivery channel was full.
type backloggedReport struct {
	message *Message
	size    int
}

// sendOrBacklog sends a report, or queues it for a per-channel goroutine and returns true. An
// abandoned channel thus cannot block the others, and each channel's reports stay in order.
func (p *Producer) sendOrBacklog(to chan Event, size int, m *Message) bool {
	if !p.hasBacklog(to) && p.trySend(to, m) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	before, runs := p.backlog[to]
	if !runs {
		if p.closed.Load() {
			return false
		}
		if p.backlog == nil {
			p.backlog = map[chan Event][]backloggedReport{}
		}
		p.backlogChannels.Add(1)
		p.routines.Go(func() { p.drainBacklog(to) })
	}
	p.backlog[to] = append(before, backloggedReport{m, size})
	p.backlogged++
	p.notifyLocked()
	return true
}

func (p *Producer) hasBacklog(to chan Event) bool {
	if p.backlogChannels.Load() == 0 {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_, runs := p.backlog[to]
	return runs
}

// drainBacklog delivers a channel's backlog and exits when it is empty.
func (p *Producer) drainBacklog(to chan Event) {
	for {
		p.mu.Lock()
		waiting := p.backlog[to]
		if len(waiting) == 0 {
			delete(p.backlog, to)
			p.backlogChannels.Add(-1)
			p.mu.Unlock()
			return
		}
		next := waiting[0]
		waiting[0] = backloggedReport{}
		p.backlog[to] = waiting[1:]
		p.mu.Unlock()
		p.send(to, next.message)
		p.mu.Lock()
		p.backlogged--
		p.releaseLocked(next.size)
		p.mu.Unlock()
	}
}

// releaseLocked frees the queue space of a reported message.
func (p *Producer) releaseLocked(size int) {
	p.count--
	p.bytes -= size
	p.notifyLocked()
}

// deliver sends a report before it frees the message's queue space, so that no report arrives after
// Flush has returned 0.
func (p *Producer) deliver(to chan Event, size int, m *Message) {
	switch {
	case to != nil:
		if p.sendOrBacklog(to, size, m) {
			return
		}
	case p.forward && p.transactionTimeout == 0: // A commit or abort must not wait for a reader.
		p.waitForEventSpace()
	}
	p.mu.Lock()
	if to == nil && p.forward {
		p.queueEventLocked(m)
	}
	p.releaseLocked(size)
	p.mu.Unlock()
}
