//go:build cgo

package kafka

import (
	"fmt"
	"time"
)

// Event is returned by Poll and Events: *Message, *Stats, Error, AssignedPartitions,
// RevokedPartitions, PartitionEOF, OffsetsCommitted or OAuthBearerTokenRefresh.
type Event interface {
	String() string
}

// Stats holds statistics in librdkafka's JSON format. It is emitted every statistics.interval.ms,
// on Events() for a producer and from Poll for a consumer.
type Stats struct {
	statsJSON string
}

func (s Stats) String() string { return s.statsJSON }

// AssignedPartitions is the rebalance event for newly assigned partitions.
type AssignedPartitions struct {
	Partitions []TopicPartition
}

func (e AssignedPartitions) String() string {
	return fmt.Sprintf("AssignedPartitions: %v", e.Partitions)
}

// RevokedPartitions is the rebalance event for revoked partitions.
type RevokedPartitions struct {
	Partitions []TopicPartition
}

func (e RevokedPartitions) String() string { return fmt.Sprintf("RevokedPartitions: %v", e.Partitions) }

// PartitionEOF reports the end of a partition, if enable.partition.eof is set.
type PartitionEOF TopicPartition

func (p PartitionEOF) String() string { return fmt.Sprintf("EOF at %s", TopicPartition(p)) }

// OffsetsCommitted is the result of an asynchronous or automatic commit.
type OffsetsCommitted struct {
	Error   error
	Offsets []TopicPartition
}

func (o OffsetsCommitted) String() string {
	return fmt.Sprintf("OffsetsCommitted (%v, %v)", o.Error, o.Offsets)
}

// OAuthBearerTokenRefresh requests a new token. Respond with SetOAuthBearerToken or
// SetOAuthBearerTokenFailure.
type OAuthBearerTokenRefresh struct {
	Config string
}

func (o OAuthBearerTokenRefresh) String() string { return "OAuthBearerTokenRefresh" }

// LogEvent is a log message on the Logs() channel.
type LogEvent struct {
	Name      string
	Tag       string
	Message   string
	Level     int
	Timestamp time.Time
}

// String returns one line with the time, level, name and text.
func (l LogEvent) String() string {
	return fmt.Sprintf("[%s][%s][%s][%d]%s", l.Timestamp.Format(time.RFC3339), l.Name, l.Tag, l.Level, l.Message)
}

// RebalanceCb is called from Poll, ReadMessage and Close with AssignedPartitions or
// RevokedPartitions. It may call Assign, Unassign and their incremental variants; when it does not,
// the consumer does.
type RebalanceCb func(*Consumer, Event) error
