//go:build cgo

package kafka

import (
	"encoding/binary"
	"math"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

const (
	// blockBytes is the buffer's allocation unit. Delivery reports point into blocks, so a block is
	// reused only if reports include neither keys nor values.
	blockBytes = 64 * 1024
	// maxFreeBlocks limits the blocks kept for reuse.
	maxFreeBlocks = 8
)

// outgoingBatch is the input of one cgo call.
type outgoingBatch struct {
	arena   []byte
	sends   []cabi.Send
	pending *pendingBatch
}

// sendBuffer holds produced messages, encoded for the C library, until they are sent to it.
type sendBuffer struct {
	full  []outgoingBatch // older than the open batch
	open  outgoingBatch   // its arena is never reallocated
	spare []cabi.Send
	// blocks were sent and are no longer referenced.
	blocks [][]byte
	topic  *string // our copy of the open batch's last topic
	at     uint64
	added  uint64 // total messages added
	taken  uint64 // total messages returned by take
}

// add encodes a message and reports whether the buffer was empty.
func (b *sendBuffer) add(msg *Message, size int, delivery chan Event, fields reportFields, pending *pendingBatches) (first bool) {
	first = len(b.open.sends) == 0 && len(b.full) == 0
	topic := *msg.TopicPartition.Topic
	need := size + 8*len(msg.Headers) + len(topic)
	if cap(b.open.arena)-len(b.open.arena) < need {
		if len(b.open.sends) > 0 {
			b.full = append(b.full, b.open)
			b.open = outgoingBatch{}
		}
		b.open.arena = b.block(need)
	}
	if b.open.sends == nil {
		b.open.sends, b.spare = b.spare[:0], nil
	}
	if b.open.pending == nil {
		b.open.pending = pending.open()
	}
	group, arena := b.open.pending, b.open.arena
	if b.topic == nil || topic != *b.topic {
		own := topic // copied here so that topic does not escape on every call
		b.topic = &own
		b.at = math.MaxUint64
	}
	if len(b.open.sends) == 0 || b.at == math.MaxUint64 {
		b.at = uint64(len(arena))
		arena = append(arena, topic...)
	}
	start := len(arena)
	r := pendingMessage{offset: uint32(start), keyLen: -1, valueLen: -1, partition: msg.TopicPartition.Partition}
	if msg.Key != nil {
		r.keyLen = int32(len(msg.Key))
		arena = append(arena, msg.Key...)
	}
	if msg.Value != nil {
		r.valueLen = int32(len(msg.Value))
		arena = append(arena, msg.Value...)
	}
	send := cabi.Send{
		Token: group.add(r), DataOffset: uint64(start), KeyLen: r.keyLen, ValueLen: r.valueLen, HeaderCount: uint32(len(msg.Headers)),
		TopicOffset: b.at, TopicLen: uint32(len(topic)), Partition: r.partition,
	}
	if group.topic == nil {
		group.topic = b.topic
	}
	if len(msg.Headers) > 0 || msg.Opaque != nil || delivery != nil || group.topic != b.topic {
		e := messageExtra{topic: b.topic, opaque: msg.Opaque, delivery: delivery}
		if fields.headers {
			e.headers = msg.Headers
		}
		for _, h := range msg.Headers {
			e.headerBytes += len(h.Key) + len(h.Value)
		}
		group.addExtra(e)
	}
	if len(msg.Headers) > 0 {
		at := len(arena)
		arena = appendHeaders(arena, msg.Headers)
		send.HeadersLen = uint32(len(arena) - at)
	}
	if !msg.Timestamp.IsZero() {
		send.Timestamp = msg.Timestamp.UnixMilli()
	}
	b.open.arena = arena
	b.open.sends = append(b.open.sends, send)
	b.added++
	return first
}

func (b *sendBuffer) block(need int) []byte {
	if n := len(b.blocks); n > 0 && need <= blockBytes {
		block := b.blocks[n-1]
		b.blocks[n-1] = nil
		b.blocks = b.blocks[:n-1]
		return block
	}
	return make([]byte, 0, max(blockBytes, need))
}

// take removes the oldest batch. The unused part of the open block starts the next batch.
func (b *sendBuffer) take(fields reportFields) (outgoingBatch, bool) {
	if len(b.full) > 0 {
		t := b.full[0]
		b.full[0] = outgoingBatch{}
		if b.full = b.full[1:]; len(b.full) == 0 {
			b.full = nil
		}
		return b.seal(t, fields), true
	}
	if len(b.open.sends) == 0 {
		return outgoingBatch{}, false
	}
	t := b.open
	n := len(t.arena)
	b.open = outgoingBatch{arena: t.arena[n:n:cap(t.arena)]}
	t.arena = t.arena[:n:n]
	return b.seal(t, fields), true
}

func (b *sendBuffer) seal(t outgoingBatch, fields reportFields) outgoingBatch {
	if fields.key || fields.value {
		t.pending.arena = t.arena
	}
	b.taken += uint64(len(t.sends))
	t.pending.left.Store(int32(len(t.pending.rows)))
	return t
}

// recycle reuses a sent batch's table, and its block if that is whole and no report points into it.
func (b *sendBuffer) recycle(t outgoingBatch, fields reportFields) {
	if t.pending == nil {
		return
	}
	if cap(t.sends) > cap(b.spare) && cap(t.sends) <= 16*1024 {
		b.spare = t.sends[:0]
	}
	// A reduced capacity means that the block is shared with another batch.
	if !fields.key && !fields.value && cap(t.arena) == blockBytes && len(b.blocks) < maxFreeBlocks {
		b.blocks = append(b.blocks, t.arena[:0])
	}
}

// appendHeaders encodes headers in the C library's layout.
func appendHeaders(arena []byte, headers []Header) []byte {
	for _, h := range headers {
		valueLen := int32(-1)
		if h.Value != nil {
			valueLen = int32(len(h.Value))
		}
		arena = binary.NativeEndian.AppendUint32(arena, uint32(len(h.Key)))
		arena = binary.NativeEndian.AppendUint32(arena, uint32(valueLen))
		arena = append(arena, h.Key...)
		arena = append(arena, h.Value...)
	}
	return arena
}
