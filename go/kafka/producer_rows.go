//go:build cgo

package kafka

import (
	"math"
	"sync"
	"sync/atomic"
)

// pendingMessage is a message that awaits its delivery report. It has no pointers, so the garbage
// collector need not scan it.
type row struct {
	at               uint32 // offset of the key in the arena; the value follows
	keyLen, valueLen int32  // -1 is nil; keyLen is rowReported after the report
	partition        int32
}

const rowReported = -2

// messageExtra holds the fields that only some messages use.
type extra struct {
	topic       *string // overrides the batch's topic
	headers     []Header
	headerBytes int
	opaque      interface{}
	delivery    chan Event
}

// pendingBatch holds the data for the reports of one outgoingBatch. It is filled under the
// producer's lock. Once it is sent, each row belongs to the goroutine that has its report, so
// building reports needs no lock.
type group struct {
	id     uint32
	topic  *string
	arena  []byte // nil if reports include neither keys nor values
	rows   []row
	extras []extra      // empty, or one for each row up to the last that needs one
	left   atomic.Int32 // rows without a report
}

// add appends a message and returns its token: the batch ID and the row index.
func (g *group) add(r row) uint64 {
	g.rows = append(g.rows, r)
	return uint64(g.id)<<32 | uint64(len(g.rows)-1)
}

// addExtra attaches e to the last added row.
func (g *group) addExtra(e extra) {
	for len(g.extras) < len(g.rows)-1 {
		g.extras = append(g.extras, extra{})
	}
	g.extras = append(g.extras, e)
}

var noExtra extra

// at returns a token's row, or nil if the token is unknown or already reported.
func (g *group) at(token uint64) (*row, *extra) {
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
func (r *row) size(e *extra) int {
	return int(max(r.keyLen, 0)) + int(max(r.valueLen, 0)) + e.headerBytes
}

// fill populates a report, except for the fields that come from the broker.
func (g *group) fill(m *Message, r *row, e *extra, fields reportFields) {
	m.TopicPartition.Topic, m.TopicPartition.Partition = g.topic, r.partition
	if e != &noExtra {
		if e.topic != nil {
			m.TopicPartition.Topic = e.topic
		}
		m.Headers, m.Opaque = e.headers, e.opaque
	}
	value := r.at + uint32(max(r.keyLen, 0))
	if fields.key && r.keyLen >= 0 {
		m.Key = g.arena[r.at:value:value]
	}
	if end := value + uint32(max(r.valueLen, 0)); fields.value && r.valueLen >= 0 {
		m.Value = g.arena[value:end:end]
	}
}

const (
	// These limit the number and size of batches kept for reuse.
	groupsKept    = 32
	groupRowsKept = 16 * 1024
)

// pendingBatches indexes batches by ID.
type groups struct {
	mu    sync.Mutex
	byID  map[uint32]*group
	last  uint32
	spare []*group
}

func (g *groups) open() *group {
	g.mu.Lock()
	defer g.mu.Unlock()
	var out *group
	if n := len(g.spare); n > 0 {
		out, g.spare[n-1] = g.spare[n-1], nil
		g.spare = g.spare[:n-1]
	} else {
		out = &group{}
	}
	// Skip ID 0, so that token 0 is never valid.
	for g.last++; g.last == 0 || g.byID[g.last] != nil; g.last++ {
	}
	out.id = g.last
	if g.byID == nil {
		g.byID = map[uint32]*group{}
	}
	g.byID[out.id] = out
	return out
}

// batchLookup caches the previous token's batch. It keeps its own copy of the ID, because the batch
// may be reused once another goroutine reports its last row.
type found struct {
	id    uint32
	group *group
}

// lookup returns a token's batch, or nil.
func (g *groups) of(token uint64, before *found) *group {
	id := uint32(token >> 32)
	if before.group == nil || before.id != id {
		g.mu.Lock()
		*before = found{id, g.byID[id]}
		g.mu.Unlock()
	}
	return before.group
}

// release marks a row as reported, and recycles the batch after its last row.
func (g *groups) reported(of *group, r *row, e *extra) {
	r.keyLen = rowReported
	if e != &noExtra {
		*e = extra{}
	}
	if of.left.Add(-1) > 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.byID, of.id)
	if len(g.spare) < groupsKept && cap(of.rows) <= groupRowsKept {
		of.topic, of.arena, of.rows, of.extras = nil, nil, of.rows[:0], of.extras[:0]
		g.spare = append(g.spare, of)
	}
}
