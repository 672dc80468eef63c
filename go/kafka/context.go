//go:build cgo

package kafka

// The forms with a context of calls that wait in the library.
//
// The library knows time-outs and no cancelling. So such a call runs on a goroutine of its own,
// which its caller leaves behind when the context ends; what it reads of the caller's is copied
// before.

import (
	"context"
	"maps"
	"slices"
	"time"
)

// bounded runs a call with the time that a context leaves, at most requestDefault.
func bounded[T any](ctx context.Context, call func(timeoutMs int) (T, error)) (T, error) {
	began := time.Now()
	value, err := blocking(ctx, func() (T, error) {
		// Rounded up, so that the library does not give up before the context.
		return call(millisOf(ctx, requestDefault) + 1)
	})
	if deadline, has := ctx.Deadline(); has && err != nil && !time.Now().Before(deadline) {
		// Whatever the library calls it: without a broker, metadata end with ErrTransport.
		return value, context.DeadlineExceeded
	}
	return value, orContext(ctx, requestDefault, began, err)
}

// boundedFor is bounded for a call about partitions.
func boundedFor(ctx context.Context, partitions []TopicPartition,
	call func([]TopicPartition, int) ([]TopicPartition, error)) ([]TopicPartition, error) {
	own := slices.Clone(partitions)
	for i := range own {
		p := &own[i]
		p.Topic, p.Metadata, p.LeaderEpoch = copyOf(p.Topic), copyOf(p.Metadata), copyOf(p.LeaderEpoch)
	}
	return bounded(ctx, func(timeoutMs int) ([]TopicPartition, error) { return call(own, timeoutMs) })
}

func copyOf[T any](value *T) *T {
	if value == nil {
		return nil
	}
	copied := *value
	return &copied
}

func boundedMetadata(ctx context.Context, h Handle, topic *string, all bool) (*Metadata, error) {
	topic = copyOf(topic)
	return bounded(ctx, func(timeoutMs int) (*Metadata, error) {
		return h.GetMetadata(topic, all, timeoutMs)
	})
}

func boundedWatermarks(ctx context.Context, topic string, partition int32,
	query func(string, int32, int) (int64, int64, error)) (low, high int64, err error) {
	both, err := bounded(ctx, func(timeoutMs int) ([2]int64, error) {
		low, high, err := query(topic, partition, timeoutMs)
		return [2]int64{low, high}, err
	})
	return both[0], both[1], err
}

// GetMetadataContext is GetMetadata until the context ends.
func (a *AdminClient) GetMetadataContext(ctx context.Context, topic *string,
	allTopics bool) (*Metadata, error) {
	return boundedMetadata(ctx, a, topic, allTopics)
}

// GetMetadataContext is GetMetadata until the context ends.
func (p *Producer) GetMetadataContext(ctx context.Context, topic *string,
	allTopics bool) (*Metadata, error) {
	return boundedMetadata(ctx, p, topic, allTopics)
}

// QueryWatermarkOffsetsContext is QueryWatermarkOffsets until the context ends.
func (p *Producer) QueryWatermarkOffsetsContext(ctx context.Context, topic string,
	partition int32) (low, high int64, err error) {
	return boundedWatermarks(ctx, topic, partition, p.QueryWatermarkOffsets)
}

// OffsetsForTimesContext is OffsetsForTimes until the context ends.
func (p *Producer) OffsetsForTimesContext(ctx context.Context,
	times []TopicPartition) ([]TopicPartition, error) {
	return boundedFor(ctx, times, p.OffsetsForTimes)
}

// GetMetadataContext is GetMetadata until the context ends.
func (c *Consumer) GetMetadataContext(ctx context.Context, topic *string,
	allTopics bool) (*Metadata, error) {
	return boundedMetadata(ctx, c, topic, allTopics)
}

// QueryWatermarkOffsetsContext is QueryWatermarkOffsets until the context ends.
func (c *Consumer) QueryWatermarkOffsetsContext(ctx context.Context, topic string,
	partition int32) (low, high int64, err error) {
	return boundedWatermarks(ctx, topic, partition, c.QueryWatermarkOffsets)
}

// OffsetsForTimesContext is OffsetsForTimes until the context ends.
func (c *Consumer) OffsetsForTimesContext(ctx context.Context,
	times []TopicPartition) ([]TopicPartition, error) {
	return boundedFor(ctx, times, c.OffsetsForTimes)
}

// CommittedContext is Committed until the context ends.
func (c *Consumer) CommittedContext(ctx context.Context,
	partitions []TopicPartition) ([]TopicPartition, error) {
	return boundedFor(ctx, partitions, c.Committed)
}

// NewBrokerContext is NewBroker until the context ends. A broker that is still opening then, as
// one that recovers a long log, is closed as soon as it is open, and has its directory until then.
func NewBrokerContext(ctx context.Context, dir string, conf *ConfigMap) (*Broker, error) {
	own := configCopy(conf)
	return opened(ctx, func() (*Broker, error) { return NewBroker(dir, own) })
}

// JoinBrokerContext is JoinBroker until the context ends, as NewBrokerContext is. The directory may
// then have become a node of the cluster all the same.
func JoinBrokerContext(ctx context.Context, dir, join, token string,
	conf *ConfigMap) (*Broker, error) {
	own := configCopy(conf)
	return opened(ctx, func() (*Broker, error) { return JoinBroker(dir, join, token, own) })
}

func configCopy(conf *ConfigMap) *ConfigMap {
	if conf == nil {
		return nil
	}
	copied := maps.Clone(*conf)
	return &copied
}

// opened returns the broker that open makes, or closes it where nobody waits for it any more.
func opened(ctx context.Context, open func() (*Broker, error)) (*Broker, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	type outcome struct {
		broker *Broker
		err    error
	}
	taken := make(chan outcome) // Without room, so that both sides know whether it was taken.
	go func() {
		broker, err := open()
		select {
		case taken <- outcome{broker, err}:
		case <-ctx.Done():
			if err == nil {
				broker.Close()
			}
		}
	}()
	select {
	case o := <-taken:
		return o.broker, o.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// closing runs a call that ends something, also where the context is over: that bounds the wait and
// not the wish.
func closing(ctx context.Context, end func() error) error {
	if ctx.Done() == nil {
		return end()
	}
	done := make(chan error, 1)
	go func() { done <- end() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
