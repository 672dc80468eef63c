//go:build cgo

package kafka

// Context variants of calls that block in the C library.
//
// The library supports timeouts but not cancellation. Each call therefore runs on its own
// goroutine, with copies of its arguments, and is abandoned when the context is done.

import (
	"context"
	"maps"
	"slices"
	"time"
)

// callContext runs call with the context's remaining time, at most defaultRequestTimeout.
func callContext[T any](ctx context.Context, call func(timeoutMs int) (T, error)) (T, error) {
	began := time.Now()
	value, err := blocking(ctx, func() (T, error) {
		// Round up, so that the library does not time out before the context.
		return call(millisOf(ctx, defaultRequestTimeout) + 1)
	})
	if deadline, has := ctx.Deadline(); has && err != nil && !time.Now().Before(deadline) {
		// The library's code varies: without a broker, a metadata request fails with ErrTransport.
		return value, context.DeadlineExceeded
	}
	return value, orContext(ctx, defaultRequestTimeout, began, err)
}

// partitionsContext is callContext with a deep copy of partitions.
func partitionsContext(ctx context.Context, partitions []TopicPartition,
	call func([]TopicPartition, int) ([]TopicPartition, error)) ([]TopicPartition, error) {
	own := slices.Clone(partitions)
	for i := range own {
		p := &own[i]
		p.Topic, p.Metadata, p.LeaderEpoch = copyOf(p.Topic), copyOf(p.Metadata), copyOf(p.LeaderEpoch)
	}
	return callContext(ctx, func(timeoutMs int) ([]TopicPartition, error) { return call(own, timeoutMs) })
}

func copyOf[T any](value *T) *T {
	if value == nil {
		return nil
	}
	copied := *value
	return &copied
}

func metadataContext(ctx context.Context, h Handle, topic *string, all bool) (*Metadata, error) {
	topic = copyOf(topic)
	return callContext(ctx, func(timeoutMs int) (*Metadata, error) {
		return h.GetMetadata(topic, all, timeoutMs)
	})
}

func watermarksContext(ctx context.Context, topic string, partition int32,
	query func(string, int32, int) (int64, int64, error)) (low, high int64, err error) {
	both, err := callContext(ctx, func(timeoutMs int) ([2]int64, error) {
		low, high, err := query(topic, partition, timeoutMs)
		return [2]int64{low, high}, err
	})
	return both[0], both[1], err
}

// GetMetadataContext is like GetMetadata, but returns ctx.Err() when ctx is done.
func (a *AdminClient) GetMetadataContext(ctx context.Context, topic *string,
	allTopics bool) (*Metadata, error) {
	return metadataContext(ctx, a, topic, allTopics)
}

// GetMetadataContext is like GetMetadata, but returns ctx.Err() when ctx is done.
func (p *Producer) GetMetadataContext(ctx context.Context, topic *string,
	allTopics bool) (*Metadata, error) {
	return metadataContext(ctx, p, topic, allTopics)
}

// QueryWatermarkOffsetsContext is like QueryWatermarkOffsets, but returns ctx.Err() when ctx is
// done.
func (p *Producer) QueryWatermarkOffsetsContext(ctx context.Context, topic string,
	partition int32) (low, high int64, err error) {
	return watermarksContext(ctx, topic, partition, p.QueryWatermarkOffsets)
}

// OffsetsForTimesContext is like OffsetsForTimes, but returns ctx.Err() when ctx is done.
func (p *Producer) OffsetsForTimesContext(ctx context.Context,
	times []TopicPartition) ([]TopicPartition, error) {
	return partitionsContext(ctx, times, p.OffsetsForTimes)
}

// GetMetadataContext is like GetMetadata, but returns ctx.Err() when ctx is done.
func (c *Consumer) GetMetadataContext(ctx context.Context, topic *string,
	allTopics bool) (*Metadata, error) {
	return metadataContext(ctx, c, topic, allTopics)
}

// QueryWatermarkOffsetsContext is like QueryWatermarkOffsets, but returns ctx.Err() when ctx is
// done.
func (c *Consumer) QueryWatermarkOffsetsContext(ctx context.Context, topic string,
	partition int32) (low, high int64, err error) {
	return watermarksContext(ctx, topic, partition, c.QueryWatermarkOffsets)
}

// OffsetsForTimesContext is like OffsetsForTimes, but returns ctx.Err() when ctx is done.
func (c *Consumer) OffsetsForTimesContext(ctx context.Context,
	times []TopicPartition) ([]TopicPartition, error) {
	return partitionsContext(ctx, times, c.OffsetsForTimes)
}

// CommittedContext is like Committed, but returns ctx.Err() when ctx is done.
func (c *Consumer) CommittedContext(ctx context.Context,
	partitions []TopicPartition) ([]TopicPartition, error) {
	return partitionsContext(ctx, partitions, c.Committed)
}

// NewBrokerContext is like NewBroker, but stops waiting when ctx is done. A broker that is still
// starting, such as during log recovery, keeps its directory locked until it has started and
// closed.
func NewBrokerContext(ctx context.Context, dir string, conf *ConfigMap) (*Broker, error) {
	own := configCopy(conf)
	return openContext(ctx, func() (*Broker, error) { return NewBroker(dir, own) })
}

// NewSharedBrokerContext is like NewSharedBroker, with the cancellation of NewBrokerContext.
func NewSharedBrokerContext(ctx context.Context, dir string, conf *ConfigMap) (*Broker, error) {
	own := configCopy(conf)
	return openContext(ctx, func() (*Broker, error) { return NewSharedBroker(dir, own) })
}

// JoinBrokerContext is like JoinBroker, with the cancellation of NewBrokerContext. The node may
// join the cluster even if the call is cancelled.
func JoinBrokerContext(ctx context.Context, dir, join, token string,
	conf *ConfigMap) (*Broker, error) {
	own := configCopy(conf)
	return openContext(ctx, func() (*Broker, error) { return JoinBroker(dir, join, token, own) })
}

func configCopy(conf *ConfigMap) *ConfigMap {
	if conf == nil {
		return nil
	}
	copied := maps.Clone(*conf)
	return &copied
}

// openContext returns the broker from open, or closes it if the caller has stopped waiting.
func openContext(ctx context.Context, open func() (*Broker, error)) (*Broker, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	type outcome struct {
		broker *Broker
		err    error
	}
	taken := make(chan outcome) // Unbuffered, so both sides agree on who owns the broker.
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

// closeContext always runs end. The context limits only the wait.
func closeContext(ctx context.Context, end func() error) error {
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
