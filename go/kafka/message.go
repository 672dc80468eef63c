//go:build cgo

package kafka

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// PartitionAny lets the partitioner choose.
const PartitionAny = int32(-1)

// Offset is a position in a partition, or a logical offset.
type Offset int64

const (
	// OffsetBeginning is the log start offset.
	OffsetBeginning = Offset(-2)
	// OffsetEnd is the next record that will be written.
	OffsetEnd = Offset(-1)
	// OffsetStored is the group's committed offset.
	OffsetStored = Offset(-1000)
	// OffsetInvalid is no offset.
	OffsetInvalid = Offset(-1001)

	offsetTailBase = -2000
)

// OffsetTail returns the offset of the n-th record before the end.
func OffsetTail(n Offset) Offset { return offsetTailBase - n }

// NewOffset converts an integer, a numeric string, or the name of a logical offset: beginning
// (earliest), end (latest), stored or unset (invalid).
func NewOffset(offset interface{}) (Offset, error) {
	switch v := offset.(type) {
	case Offset:
		return v, nil
	case int:
		return Offset(v), nil
	case int64:
		return Offset(v), nil
	case int32:
		return Offset(v), nil
	case string:
		switch strings.ToLower(v) {
		case "beginning", "earliest":
			return OffsetBeginning, nil
		case "end", "latest":
			return OffsetEnd, nil
		case "unset", "invalid":
			return OffsetInvalid, nil
		case "stored":
			return OffsetStored, nil
		}
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil {
			return 0, errorf(ErrInvalidArg, "%q is not an offset", v)
		}
		return Offset(n), nil
	}
	return OffsetInvalid, errorf(ErrInvalidArg, "a %T is not an offset", offset)
}

// Set assigns the result of NewOffset to o.
func (o *Offset) Set(offset interface{}) error {
	n, err := NewOffset(offset)
	if err == nil {
		*o = n
	}
	return err
}

// String returns the number, or the name of a logical offset.
func (o Offset) String() string {
	switch o {
	case OffsetBeginning:
		return "beginning"
	case OffsetEnd:
		return "end"
	case OffsetInvalid:
		return "unset"
	case OffsetStored:
		return "stored"
	}
	return strconv.FormatInt(int64(o), 10)
}

// TimestampType is the origin of a message's timestamp.
type TimestampType int

const (
	// TimestampNotAvailable means that the message has no timestamp.
	TimestampNotAvailable = TimestampType(0)
	// TimestampCreateTime is set by the producer.
	TimestampCreateTime = TimestampType(1)
	// TimestampLogAppendTime is set by the broker.
	TimestampLogAppendTime = TimestampType(2)
)

// String returns CreateTime, LogAppendTime or NotAvailable.
func (t TimestampType) String() string {
	switch t {
	case TimestampCreateTime:
		return "CreateTime"
	case TimestampLogAppendTime:
		return "LogAppendTime"
	}
	return "NotAvailable"
}

// TopicPartition is a topic, partition and offset. In results, Error applies to this partition
// only.
type TopicPartition struct {
	Topic     *string
	Partition int32
	Offset    Offset
	// Metadata is text committed with the offset.
	Metadata *string
	Error    error
	// LeaderEpoch is nil if it is unknown.
	LeaderEpoch *int32
}

// String returns topic[partition]@offset, with the error in parentheses.
func (p TopicPartition) String() string {
	topic := "<null>"
	if p.Topic != nil {
		topic = *p.Topic
	}
	if p.Error != nil {
		return fmt.Sprintf("%s[%d]@%s(%s)", topic, p.Partition, p.Offset, p.Error)
	}
	return fmt.Sprintf("%s[%d]@%s", topic, p.Partition, p.Offset)
}

// TopicPartitions sorts by topic, then by partition.
type TopicPartitions []TopicPartition

func (l TopicPartitions) Len() int      { return len(l) }
func (l TopicPartitions) Swap(i, j int) { l[i], l[j] = l[j], l[i] }
func (l TopicPartitions) Less(i, j int) bool {
	if a, b := stringOrEmpty(l[i].Topic), stringOrEmpty(l[j].Topic); a != b {
		return a < b
	}
	return l[i].Partition < l[j].Partition
}

func stringOrEmpty(t *string) string {
	if t == nil {
		return ""
	}
	return *t
}

// Header is a message header. A nil value is distinct from an empty one.
type Header struct {
	Key   string
	Value []byte
}

// headerShown is how much of a long header value String shows.
const headerShown = 50

// String returns key="value", truncating a long value.
func (h Header) String() string {
	switch n := len(h.Value); {
	case h.Value == nil:
		return h.Key + "=nil"
	case n == 0:
		return h.Key + "=<empty>"
	case n > headerShown+15:
		return fmt.Sprintf("%s=%q(%d more bytes)", h.Key, h.Value[:headerShown], n-headerShown)
	}
	return fmt.Sprintf("%s=%q", h.Key, h.Value)
}

// Message is a produced or consumed record, or a delivery report.
type Message struct {
	TopicPartition TopicPartition
	Value          []byte
	Key            []byte
	// Timestamp: zero means now when sending.
	Timestamp     time.Time
	TimestampType TimestampType
	// Opaque is returned in the delivery report.
	Opaque  interface{}
	Headers []Header
	// LeaderEpoch is nil if it is unknown.
	LeaderEpoch *int32
}

// String returns topic[partition]@offset.
func (m *Message) String() string {
	return fmt.Sprintf("%s[%d]@%s", stringOrEmpty(m.TopicPartition.Topic), m.TopicPartition.Partition, m.TopicPartition.Offset)
}
