//go:build cgo

package kafka

import (
	"cmp"
	"context"
	"strconv"
	"time"
)

// QueueSpecification describes a job queue. A zero setting keeps its current or default value.
type QueueSpecification struct {
	Topic string
	// Group is the workers' share group. The default is the topic's name.
	Group string
	// NumPartitions also adds partitions to an existing topic.
	NumPartitions int
	// MaxAttempts is share.delivery.count.limit.
	MaxAttempts int
	// RetryBackoff is the wait before the first retry. It doubles with each attempt.
	RetryBackoff time.Duration
	// LockTimeout is share.record.lock.duration.ms.
	LockTimeout time.Duration
	// Config holds other group configs.
	Config map[string]string
}

// CreateQueue creates a queue's missing topics and configures its share group. It is idempotent.
// By default the group starts at the earliest message, retries with a backoff, honours DeliverAt,
// and copies dead letters to dlq.TOPIC.
func (a *AdminClient) CreateQueue(ctx context.Context, q QueueSpecification) error {
	configs := object{}
	for name, value := range map[string]int64{
		"share.delivery.count.limit":      int64(q.MaxAttempts),
		"wellhead.share.retry.backoff.ms": roundUpToMillis(q.RetryBackoff),
		"share.record.lock.duration.ms":   roundUpToMillis(q.LockTimeout),
	} {
		if value != 0 {
			configs[name] = strconv.FormatInt(value, 10)
		}
	}
	for name, value := range q.Config {
		configs[name] = value
	}
	_, err := adminCall[struct{}](ctx, a, adminOptions{}, "create_queue", object{
		"topic": q.Topic, "group": cmp.Or(q.Group, q.Topic),
		"partitions": countOrDefault(q.NumPartitions), "configs": configs,
	})
	return err
}

func roundUpToMillis(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

// DeliverAt returns the header that delays a job until t, in a queue made by CreateQueue.
func DeliverAt(t time.Time) Header {
	due := t.Add(time.Millisecond - 1).UnixMilli()
	return Header{Key: "deliver-at", Value: strconv.AppendInt(nil, due, 10)}
}

// SharePartitionOffset is a share group's progress in one partition. A number is -1 if the broker
// did not report it.
type SharePartitionOffset struct {
	Topic     string
	Partition int32
	// StartOffset is the first unfinished message, and Lag counts all unfinished ones.
	StartOffset int64 `json:"start_offset"`
	Lag         int64
	InFlight    int64 `json:"in_flight"`
	// Waiting counts the messages that wait for a retry backoff or their due time.
	Waiting           int64
	DeadLetterPending int64 `json:"dead_letter_pending"`
	// DeadLettered is the total written to the dead-letter topic. Redrive does not lower it.
	DeadLettered int64 `json:"dead_lettered"`
	// Discarded is the total that failed while the group had no dead-letter topic.
	Discarded int64
	// Lost is the total that was deleted from the topic while unfinished.
	Lost     int64
	Warnings []string
	Error    error `json:"-"`
}

// ListShareGroupOffsets returns a share group's progress. Check each partition's Error.
func (a *AdminClient) ListShareGroupOffsets(ctx context.Context,
	group string) ([]SharePartitionOffset, error) {
	rows, err := adminCall[[]struct {
		SharePartitionOffset
		Failure *errorJSON `json:"error"`
	}](ctx, a, adminOptions{}, "list_share_group_offsets", object{"group": group})
	var out []SharePartitionOffset
	for _, row := range rows {
		row.Error = row.Failure.orNil()
		out = append(out, row.SharePartitionOffset)
	}
	return out, err
}

// AlterShareGroupOffsets sets the start offsets of an empty share group. Check each partition's
// Error.
func (a *AdminClient) AlterShareGroupOffsets(ctx context.Context, group string,
	offsets []TopicPartition) ([]TopicPartition, error) {
	list, err := toJSON(offsets)
	if err != nil {
		return nil, err
	}
	rows, err := adminCall[[]partitionJSON](ctx, a, adminOptions{}, "alter_share_group_offsets",
		object{"group": group, "partitions": list})
	return fromJSON(rows), err
}

// DeleteShareGroupOffsets deletes an empty share group's offsets and delivery state for topics.
func (a *AdminClient) DeleteShareGroupOffsets(ctx context.Context, group string,
	topics []string) ([]TopicResult, error) {
	rows, err := adminCall[[]resultJSON](ctx, a, adminOptions{}, "delete_share_group_offsets",
		object{"group": group, "topics": topics})
	return topicResults(rows), err
}

// RedriveOptions configures Redrive.
type RedriveOptions struct {
	// MaxRecords limits the redriven messages; 0 is no limit.
	MaxRecords int64 `json:"max_records,omitempty"`
	// ToTopic replaces each message's source topic.
	ToTopic string `json:"to_topic,omitempty"`
	// DryRun only counts the messages.
	DryRun bool `json:"dry_run"`
	// Topic selects the messages that came from one topic.
	Topic string `json:"topic,omitempty"`
}

// RedriveReport is the result of Redrive.
type RedriveReport struct {
	DeadLetterTopic string `json:"dead_letter_topic"`
	Redriven        int64
	// Duplicates counts the letters that repeated an earlier one.
	Duplicates int64
	// Unrecoverable counts the letters that have no copy, and whose original has been deleted.
	Unrecoverable int64
}

// Redrive produces a share group's dead letters to their source topics, continuing after the
// previous redrive. If ctx ends first, it continues in the background until the client is closed.
func (a *AdminClient) Redrive(ctx context.Context, group string,
	options RedriveOptions) (RedriveReport, error) {
	return adminCall[RedriveReport](ctx, a, adminOptions{}, "redrive", struct {
		Group string `json:"group"`
		RedriveOptions
	}{group, options})
}
