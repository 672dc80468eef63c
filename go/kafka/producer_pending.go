//go:build cgo

package kafka

import (
	"math"
	"sync"
	"sync/atomic"
)

// pendingMessage is a message that awaits its delivery report. It has no pointers, so the garbage
// collector need not scan it.
type pendingMessage struct {
	offset           uint32 // offset of the key in the arena; the value follows
	keyLen, valueLen int32  // -1 is nil; keyLen is rowReported after the report
	partition        int32
}

const rowReported = -2

// messageExtra holds the fields that only some messages use.
type messageExtra struct {
	topic       *string // overrides the batch's topic
	headers     []Header
	headerBytes int
	opaque      interface{}
	delivery    chan Event
}

// pendingBatch holds the data for the reports of one outgoingBatch. It is filled under the
// producer's lock. Once it is sent, each row belongs to the goroutine that has its report, so
// building reports needs no lock.
type pendingBatch struct {
	id     uint32
	topic  *string
	arena  []byte // nil if reports include neither keys nor values
	rows   []pendingMessage
	extras []messageExtra // empty, or one for each row up to the last that needs one
	left   atomic.Int32   // rows without a report
}

// add appends a message and returns its token: the batch ID and the row index.
func (g *pendingBatch) add(r pendingMessage) uint64 {
	g.rows = append(g.rows, r)
	return uint64(g.id)<<32 | uint64(len(g.rows)-1)
}

// addExtra attaches e to the last added row.
func (g *pendingBatch) addExtra(e messageExtra) {
	for len(g.extras) < len(g.rows)-1 {
		g.extras = append(g.extras, messageExtra{})
	}
	g.extras = append(g.extras, e)
}

var noExtra messageExtra

// at returns a token's row, or nil if the token is unknown or already reported.
func (g *pendingBatch) at(token uint64) (*pendingMessage, *messageExtra) {
	i := token & math.MaxUint32
	if g == nil || i >= uint64(len(g.rows)) || g.rows[i].keyLen == rowReported {
		return nil, nil
	}
	if i < uint64(len(g.extras)) {
		return &g.rows[i], &g.extras[i]
	}
	return &g.rows[i], &noExtra
}

// size is what the message counts against queue.buffering.max.kbytes.
func (r *pendingMessage) size(e *messageExtra) int {
	return int(max(r.keyLen, 0)) + int(max(r.valueLen, 0)) + e.headerBytes
}

// fill populates a report, except for the fields that come from the broker.
func (g *pendingBatch) fill(m *Message, r *pendingMessage, e *messageExtra, fields reportFields) {
	m.TopicPartition.Topic, m.TopicPartition.Partition = g.topic, r.partition
	if e != &noExtra {
		if e.topic != nil {
			m.TopicPartition.Topic = e.topic
		}
		m.Headers, m.Opaque = e.headers, e.opaque
	}
	value := r.offset + uint32(max(r.keyLen, 0))
	if fields.key && r.keyLen >= 0 {
		m.Key = g.arena[r.offset:value:value]
	}
	if end := value + uint32(max(r.valueLen, 0)); fields.value && r.valueLen >= 0 {
		m.Value = g.arena[value:end:end]
	}
}

const (
	// These limit the number and size of batches kept for reuse.
	maxFreeBatches   = 32
	maxFreeBatchRows = 16 * 1024
)

// pendingBatches indexes batches by ID.
type pendingBatches struct {
	mu    sync.Mutex
	byID  map[uint32]*pendingBatch
	last  uint32
	spare []*pendingBatch
}

func (g *pendingBatches) open() *pendingBatch {
	g.mu.Lock()
	defer g.mu.Unlock()
	var out *pendingBatch
	if n := len(g.spare); n > 0 {
		out, g.spare[n-1] = g.spare[n-1], nil
		g.spare = g.spare[:n-1]
	} else {
		out = &pendingBatch{}
	}
	// Skip ID 0, so that token 0 is never valid.
	for g.last++; g.last == 0 || g.byID[g.last] != nil; g.last++ {
	}
	out.id = g.last
	if g.byID == nil {
		g.byID = map[uint32]*pendingBatch{}
	}
	g.byID[out.id] = out
	return out
}

// batchLookup caches the previous token's batch. It keeps its own copy of the ID, because the batch
// may be reused once another goroutine reports its last row.
type batchLookup struct {
	id    uint32
	batch *pendingBatch
}

// lookup returns a token's batch, or nil.
func (g *pendingBatches) lookup(token uint64, before *batchLookup) *pendingBatch {
	id := uint32(token >> 32)
	if before.batch == nil || before.id != id {
		g.mu.Lock()
		*before = batchLookup{id, g.byID[id]}
		g.mu.Unlock()
	}
	return before.batch
}

// release marks a row as reported, and recycles the batch after its last row.
func (g *pendingBatches) release(of *pendingBatch, r *pendingMessage, e *messageExtra) {
	r.keyLen = rowReported
	if e != &noExtra {
		*e = messageExtra{}
	}
	if of.left.Add(-1) > 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.byID, of.id)
	if len(g.spare) < maxFreeBatches && cap(of.rows) <= maxFreeBatchRows {
		of.topic, of.arena, of.rows, of.extras = nil, nil, of.rows[:0], of.extras[:0]
		g.spare = append(g.spare, of)
	}
}
