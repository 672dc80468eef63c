//go:build cgo

package kafka

import "github.com/wellhead-io/wellhead/go/internal/cabi"

const (
	// maxUnreadEvents limits the reports kept before Events() is first called. Older ones are
	// dropped.
	maxUnreadEvents = 10_000
	// eventChannelCap limits the channel itself. Further events are queued, up to
	// go.events.channel.size.
	eventChannelCap = 1_000
	// reportSlabSize reports share one allocation, so retaining one retains them all.
	reportSlabSize = 64
)

// deliveryResult is the result of one record batch. Its reports are built only when the channel has
// space, so a waiting report takes 32 pointer-free bytes instead of 200.
type deliveryResult struct {
	tokens        []uint64 // 0: not for Events()
	timestamps    []int64
	base          int64 // first offset, or -1 if unknown
	partition     int32 // -1 if none was assigned
	timestampType TimestampType
	epoch         *int32
	failure       error
	next          int // index into tokens
}

func newDeliveryResult(b *cabi.Batch, r *cabi.Report) *deliveryResult {
	o := &deliveryResult{
		tokens: b.Tokens[r.First : r.First+r.Count], timestamps: b.Timestamps[r.First : r.First+r.Count],
		base: r.BaseOffset, partition: r.Partition, timestampType: TimestampType(r.TimestampType),
	}
	if r.Code != 0 {
		o.failure = errorFromRow(r.Code, r.Flags, b.Text(r.MessageOffset, r.MessageLen))
	}
	if r.LeaderEpoch >= 0 {
		epoch := r.LeaderEpoch
		o.epoch = &epoch
	}
	return o
}

// fill populates m with the report for token i.
func (o *deliveryResult) fill(m *Message, i int, g *pendingBatch, r *pendingMessage, e *messageExtra, fields reportFields) {
	g.fill(m, r, e, fields)
	to := &m.TopicPartition
	to.Offset, to.Error, to.LeaderEpoch = OffsetInvalid, o.failure, o.epoch
	if o.base >= 0 {
		to.Offset = Offset(o.base + int64(i))
	}
	if o.partition >= 0 {
		to.Partition = o.partition
	}
	m.LeaderEpoch, m.Timestamp, m.TimestampType = o.epoch, timeOf(o.timestamps[i]), o.timestampType
}

// queuedEvent is one event, or the remaining reports of a batch, waiting for the Events() channel.
type queuedEvent struct {
	event  Event
	result *deliveryResult
	left   int
}

// take appends the next events, at most max.
func (q *queuedEvent) take(to []Event, max int, p *Producer) []Event {
	n := min(q.left, max)
	q.left -= n
	if q.result == nil {
		if n > 0 {
			to = append(to, q.event)
		}
		return to
	}
	messages := make([]Message, n)
	p.eachRow(q.result, n, func(k, i int, g *pendingBatch, r *pendingMessage, e *messageExtra) {
		q.result.fill(&messages[k], i, g, r, e, p.fields)
		to = append(to, &messages[k])
	})
	return to
}

// drop discards up to max events and returns their number.
func (q *queuedEvent) drop(max int, p *Producer) int {
	n := min(q.left, max)
	q.left -= n
	if q.result != nil {
		p.eachRow(q.result, n, func(int, int, *pendingBatch, *pendingMessage, *messageExtra) {})
	}
	return n
}

// eachRow calls f for the next n messages and releases them. k counts the calls, and i indexes
// tokens.
func (p *Producer) eachRow(o *deliveryResult, n int, f func(k, i int, g *pendingBatch, r *pendingMessage, e *messageExtra)) {
	var before batchLookup
	for k := 0; k < n && o.next < len(o.tokens); o.next++ {
		token := o.tokens[o.next]
		if token == 0 {
			continue
		}
		batch := p.pending.lookup(token, &before)
		if row, e := batch.at(token); row != nil {
			f(k, o.next, batch, row, e)
			p.pending.release(batch, row, e)
		}
		k++
	}
}

// Events returns the channel of delivery reports (*Message) and errors (Error). Once you have
// called it, keep reading: Flush waits for unread events.
func (p *Producer) Events() chan Event {
	if events := p.eventsPtr.Load(); events != nil {
		return *events
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.events == nil {
		p.events = make(chan Event, min(p.eventsMax, eventChannelCap))
		p.eventsPtr.Store(&p.events)
		if p.closed.Load() {
			close(p.events)
		} else {
			events := p.events
			p.routines.Go(func() { p.runEvents(events) })
		}
	}
	return p.events
}

// runEvents moves events from the queue to the channel.
func (p *Producer) runEvents(events chan Event) {
	chunk := make([]Event, 0, reportSlabSize)
	for {
		p.mu.Lock()
		queue := p.eventQueue
		p.eventQueue = nil
		p.moving.Store(int64(p.unread))
		p.unread = 0
		p.mu.Unlock()
		if len(queue) == 0 {
			select {
			case <-p.eventsReady:
			case <-p.done:
				return
			}
			continue
		}
		for i := range queue {
			for queue[i].left > 0 {
				chunk = queue[i].take(chunk[:0], reportSlabSize, p)
				if sent := p.toChannel(events, chunk); sent < len(chunk) {
					p.putBack(chunk[sent:], queue[i:])
					return
				}
			}
			queue[i] = queuedEvent{}
		}
		p.notify()
	}
}

// toChannel sends events until the producer closes, and returns the number sent. They count in
// moving until they are in the channel, so Len may briefly count one twice but never misses one.
func (p *Producer) toChannel(events chan Event, some []Event) int {
	moved := int64(0)
	for i, ev := range some {
		select {
		case events <- ev:
		default:
			// The channel is full. Publish the progress so far before blocking.
			p.moving.Add(-moved)
			moved = 0
			p.notify()
			select {
			case events <- ev:
			case <-p.done:
				return i
			}
		}
		moved++
	}
	p.moving.Add(-moved)
	return len(some)
}

// putBack requeues unsent events at shutdown, so that Close can deliver those that fit.
func (p *Producer) putBack(events []Event, queue []queuedEvent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []queuedEvent
	for _, ev := range events {
		all = append(all, queuedEvent{event: ev, left: 1})
	}
	p.eventQueue = append(append(all, queue...), p.eventQueue...)
	p.unread += int(p.moving.Swap(0))
}

// fillLocked moves what fits into the channel, without waiting.
func (p *Producer) fillLocked() {
	for i := range p.eventQueue {
		for q := &p.eventQueue[i]; q.left > 0; {
			space := cap(p.events) - len(p.events)
			if space == 0 {
				return
			}
			for _, ev := range q.take(nil, space, p) {
				p.events <- ev
			}
		}
	}
}

func (p *Producer) notify() {
	p.mu.Lock()
	p.notifyLocked()
	p.mu.Unlock()
}

// waitForEventSpace blocks while the unread events are at go.events.channel.size.
func (p *Producer) waitForEventSpace() {
	for {
		changed := p.watch()
		p.mu.Lock()
		space := p.hasEventSpaceLocked()
		p.mu.Unlock()
		if space {
			return
		}
		select {
		case <-changed:
		case <-p.done:
			return
		}
	}
}

func (p *Producer) hasEventSpaceLocked() bool {
	return p.events == nil || p.unreadLocked() < max(p.eventsMax, 1)
}

// unreadLocked returns the number of events that have not reached the channel.
func (p *Producer) unreadLocked() int {
	return p.unread + int(p.moving.Load())
}

func (p *Producer) queueEventLocked(ev Event) {
	p.queueLocked(queuedEvent{event: ev, left: 1})
}

func (p *Producer) queueLocked(q queuedEvent) {
	p.eventQueue = append(p.eventQueue, q)
	p.unread += q.left
	if p.events == nil {
		if over := p.unread - min(p.eventsMax, maxUnreadEvents); over > maxUnreadEvents/2 || over > 0 && p.eventsMax == 0 {
			p.dropLocked(over)
		}
		return
	}
	select {
	case p.eventsReady <- struct{}{}:
	default:
	}
}

// dropLocked discards the n oldest queued events.
func (p *Producer) dropLocked(n int) {
	p.unread -= n
	for n > 0 {
		n -= p.eventQueue[0].drop(n, p)
		if p.eventQueue[0].left == 0 {
			p.eventQueue[0] = queuedEvent{}
			p.eventQueue = p.eventQueue[1:]
		}
	}
	if len(p.eventQueue) == 0 {
		p.eventQueue = nil
	}
}
