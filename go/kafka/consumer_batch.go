//go:build cgo

package kafka

import (
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

const (
	// borrowMaxRecords and borrowMaxBytes limit one borrowed batch. A retained message keeps the
	// whole batch's bytes alive.
	borrowMaxRecords = 2_000
	borrowMaxBytes   = 512 * 1024
	// borrowMinRecords is the initial batch size. A commit, seek or pause invalidates the batch, so
	// small batches suit an application that commits every message.
	borrowMinRecords = 64
	// controlInterval is how long buffered messages are served between checks for a rebalance.
	controlInterval = 50 * time.Millisecond
	// messageSlabSize messages share one allocation, so retaining one retains them all.
	messageSlabSize = 128
)

// borrowedBatch returns records borrowed from the C library one at a time. A counter in the
// library's memory records how many were consumed, and lets the library invalidate the rest. It is
// guarded by the consumer's pollLock.
type borrowedBatch struct {
	batch      *cabi.Batch // nil if no records remain
	handle     uint64      // the C library's batch handle
	eventIndex int         // index of the current event

	// State of the current event.
	counter   *uint32
	next      uint32
	topic     *string
	partition int32
	epoch     *int32

	size   int // records in this batch
	taken  int // records returned from it
	want   int // size of the next batch; 0 before the first
	topics map[string]*string
	slab   []Message // preallocated messages
}

// start begins a new batch, which contains only record events.
func (b *borrowedBatch) start(batch *cabi.Batch, handle uint64) {
	b.batch, b.handle, b.eventIndex, b.size, b.taken = batch, handle, -1, len(batch.Records), 0
	b.nextEvent()
}

// drop frees the batch.
func (b *borrowedBatch) drop() {
	if b.handle != 0 {
		cabi.BatchFree(b.handle)
	}
	*b = borrowedBatch{}
}

// nextEvent advances to the next partition's records, and reports whether there are any.
func (b *borrowedBatch) nextEvent() bool {
	if b.eventIndex++; b.eventIndex >= len(b.batch.Events) {
		return false
	}
	e := &b.batch.Events[b.eventIndex]
	b.counter, b.next, b.partition, b.epoch = e.Counter(), 0, e.Partition, nil
	name := b.batch.Arena[e.TopicOffset : e.TopicOffset+uint64(e.TopicLen)]
	if b.topic = b.topics[string(name)]; b.topic == nil {
		topic := string(name)
		b.topic = &topic
		if b.topics == nil {
			b.topics = map[string]*string{}
		}
		b.topics[topic] = b.topic
	}
	if e.LeaderEpoch >= 0 {
		epoch := e.LeaderEpoch
		b.epoch = &epoch
	}
	return true
}

// message consumes the next valid record, or returns nil.
func (b *borrowedBatch) message() *Message {
	for b.batch != nil {
		e := &b.batch.Events[b.eventIndex]
		if b.next < e.Count && atomic.CompareAndSwapUint32(b.counter, b.next, b.next+1) {
			if len(b.slab) == 0 {
				b.slab = make([]Message, min(e.Count-b.next, messageSlabSize))
			}
			m := &b.slab[0]
			b.slab = b.slab[1:]
			fillMessage(m, b.batch, &b.batch.Records[e.First+b.next], b)
			b.next++
			b.taken++
			return m
		}
		// The event is exhausted, or the library invalidated it.
		if !b.nextEvent() {
			b.batch = nil
		}
	}
	return nil
}

// nextSize doubles after a fully consumed batch, and otherwise follows the number consumed.
func (b *borrowedBatch) nextSize() int {
	switch {
	case b.handle == 0:
	case b.taken >= b.size:
		b.want *= 2
	default:
		b.want = b.taken + b.taken/2
	}
	b.want = min(max(b.want, borrowMinRecords), borrowMaxRecords)
	return b.want
}

// fillMessage populates m from a record. The message shares the batch's bytes.
func fillMessage(m *Message, b *cabi.Batch, r *cabi.Record, of *borrowedBatch) {
	to := &m.TopicPartition
	to.Topic, to.Partition, to.Offset, to.LeaderEpoch = of.topic, of.partition, Offset(r.Offset), of.epoch
	m.Timestamp, m.TimestampType, m.LeaderEpoch = timeOf(r.Timestamp), TimestampType(r.TimestampType), of.epoch
	at := r.DataOffset
	slice := func(n int32) []byte {
		if n < 0 {
			return nil
		}
		end := at + uint64(n)
		s := b.Arena[at:end:end]
		at = end
		return s
	}
	m.Key = slice(r.KeyLen)
	m.Value = slice(r.ValueLen)
	if r.HeaderCount > 0 {
		m.Headers = make([]Header, r.HeaderCount)
		for i := range m.Headers {
			nameLen := int32(binary.NativeEndian.Uint32(b.Arena[at:]))
			valueLen := int32(binary.NativeEndian.Uint32(b.Arena[at+4:]))
			at += 8
			m.Headers[i].Key = string(slice(nameLen))
			m.Headers[i].Value = slice(valueLen)
		}
	}
}
