//go:build cgo

package kafka

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// Consumer reads messages as a member of a consumer group, or from manually assigned partitions.
//
// It is safe for concurrent use, but messages are ordered only if one goroutine polls. Unless
// go.events.channel.enable is set, it starts no goroutine: rebalance callbacks run inside Poll,
// ReadMessage and Close.
//
// Messages are prefetched in batches. Only those that Poll and ReadMessage have returned count as
// consumed and are committed.
type Consumer struct {
	handle       uint64
	name         string
	waiter       *waiter
	mock         *MockCluster
	autoStore    bool
	autoCommit   bool
	appRebalance bool
	logs         chan LogEvent
	closing      atomic.Bool // set by the first call of Close
	closed       atomic.Bool
	done         chan struct{}
	routines     sync.WaitGroup
	inCallback   atomic.Pointer[callbackRun] // nil while no rebalance callback runs

	events           chan Event // used only with go.events.channel.enable
	pollLock         tryLock
	byChannel        bool
	rebalancePending atomic.Bool // a rebalance waits for Assign or Unassign
	pendingRebalance Event       // the rebalance that Poll returned; guarded by pollLock
	stats            statistics  // guarded by pollLock
	tokens           tokenRefresher
	borrowed         borrowedBatch // guarded by pollLock
	control          *time.Timer   // sets controlDue after controlInterval
	controlDue       atomic.Bool   // check for a rebalance even if messages are buffered

	mu        sync.Mutex // guards rebalance; never held while application code runs
	rebalance RebalanceCb
}

// commitTimeoutMs bounds calls that take no timeout.
const commitTimeoutMs = 60_000

// closeTimeoutMs limits how long Close tries to commit and leave the group.
const closeTimeoutMs = 5_000

// NewConsumer creates a consumer; group.id must be set. It does not wait for a broker.
func NewConsumer(conf *ConfigMap) (*Consumer, error) {
	s, err := readConfig(conf)
	if err != nil {
		return nil, err
	}
	if s.props["group.id"] == "" {
		// Let the library report a misspelled property first: it suggests the right name.
		handle, e := cabi.ConsumerNew(s.list())
		if e != nil {
			return nil, check(e)
		}
		cabi.ConsumerClose(handle, 0)
		return nil, errorf(ErrInvalidArg, "Required property group.id not set")
	}
	c := &Consumer{done: make(chan struct{}), pollLock: newTryLock()}
	if c.appRebalance, err = goKey(s, "go.application.rebalance.enable", false); err != nil {
		return nil, err
	}
	if c.byChannel, err = goKey(s, "go.events.channel.enable", false); err != nil {
		return nil, err
	}
	size, err := goKey(s, "go.events.channel.size", 1000)
	if err != nil {
		return nil, err
	}
	if size < 0 {
		return nil, errorf(ErrInvalidArg, "a channel's size cannot be negative")
	}
	if c.logs, err = s.logs(); err != nil {
		return nil, err
	}
	if c.autoStore, err = s.isTrue("enable.auto.offset.store", true); err != nil {
		return nil, err
	}
	// The library validates these.
	c.autoCommit, _ = s.isTrue("auto.commit.enable", true)
	c.autoCommit, _ = s.isTrue("enable.auto.commit", c.autoCommit)
	if err = c.tokens.start(s); err != nil {
		return nil, err
	}
	if c.mock, err = startMock(s); err != nil {
		return nil, err
	}
	if err := c.open(s); err != nil {
		if c.mock != nil {
			c.mock.Close()
		}
		return nil, err
	}
	c.control = time.AfterFunc(controlInterval, func() { c.controlDue.Store(true) })
	c.stats.start(s, c.handle)
	c.events = make(chan Event, size)
	if c.byChannel {
		c.routines.Go(c.runEvents)
	}
	return c, nil
}

func (c *Consumer) open(s *settings) error {
	handle, e := cabi.ConsumerNew(s.list())
	if e != nil {
		return check(e)
	}
	c.handle, c.name = handle, nameOf(handle)
	logStart(s, c.logs, c.name)
	e = cabi.ConsumerSetRebalanceEvents(handle, true)
	var err error
	if e != nil {
		err = check(e)
	} else {
		c.waiter, err = newWaiter(handle)
	}
	if err != nil {
		cabi.ConsumerClose(handle, 0)
	}
	return err
}

// String returns the consumer's name.
func (c *Consumer) String() string { return c.name }

// IsClosed reports whether Close was called.
func (c *Consumer) IsClosed() bool { return c.closed.Load() }

// Logs returns the channel of log lines, nil unless go.logs.channel.enable.
func (c *Consumer) Logs() chan LogEvent { return c.logs }

// Events returns the event channel. It is used only if go.events.channel.enable is set.
func (c *Consumer) Events() chan Event { return c.events }

func (c *Consumer) checkOpen() error {
	if c.closed.Load() {
		return errClosed
	}
	return nil
}

// Subscribe is SubscribeTopics with one topic.
func (c *Consumer) Subscribe(topic string, rebalanceCb RebalanceCb) error {
	return c.SubscribeTopics([]string{topic}, rebalanceCb)
}

// SubscribeTopics replaces the subscription. A name that starts with ^ is a regular expression. The
// topics need not exist yet, and rebalanceCb may be nil.
func (c *Consumer) SubscribeTopics(topics []string, rebalanceCb RebalanceCb) error {
	if err := c.checkOpen(); err != nil {
		return err
	}
	if len(topics) == 0 {
		return errorf(ErrInvalidArg, "no topics specified; use Unsubscribe to clear the subscription")
	}
	l := &cabi.List{}
	for _, t := range topics {
		if t == "" {
			return errorf(ErrInvalidArg, "a topic's name is empty")
		}
		l.Add(t, PartitionAny, int64(OffsetInvalid), -1, nil)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := check(cabi.ConsumerSubscribe(c.handle, l)); err != nil {
		return err
	}
	c.rebalance = rebalanceCb
	return nil
}

// Unsubscribe clears the subscription.
func (c *Consumer) Unsubscribe() error {
	if err := c.checkOpen(); err != nil {
		return err
	}
	return check(cabi.ConsumerSubscribe(c.handle, &cabi.List{}))
}

// Subscription returns the subscribed topics.
func (c *Consumer) Subscription() ([]string, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	b, e := cabi.ConsumerSubscription(c.handle)
	if e != nil {
		return nil, check(e)
	}
	topics := make([]string, len(b.Partitions))
	for i, row := range b.Partitions {
		topics[i] = b.Text(row.TopicOffset, row.TopicLen)
	}
	return topics, nil
}

func (c *Consumer) assign(how uint32, partitions []TopicPartition) error {
	if err := c.checkOpen(); err != nil {
		return err
	}
	l, err := listOf(partitions)
	if err != nil {
		return err
	}
	if err := check(cabi.ConsumerAssign(c.handle, how, l)); err != nil {
		return err
	}
	c.rebalancePending.Store(false)
	return nil
}

// Assign replaces the assignment. OffsetInvalid starts at the committed offset, or else applies
// auto.offset.reset.
func (c *Consumer) Assign(partitions []TopicPartition) error {
	return c.assign(cabi.AssignReplace, partitions)
}

// Unassign clears the assignment.
func (c *Consumer) Unassign() error { return c.assign(cabi.AssignNone, nil) }

// IncrementalAssign adds to the assignment.
func (c *Consumer) IncrementalAssign(partitions []TopicPartition) error {
	return c.assign(cabi.AssignAdd, partitions)
}

// IncrementalUnassign removes partitions from the assignment.
func (c *Consumer) IncrementalUnassign(partitions []TopicPartition) error {
	return c.assign(cabi.AssignRemove, partitions)
}

// Assignment returns the assigned partitions with the start offsets that they were assigned with.
func (c *Consumer) Assignment() ([]TopicPartition, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	b, e := cabi.ConsumerAssignment(c.handle)
	if e != nil {
		return nil, check(e)
	}
	return allPartitionsOf(b), nil
}

// AssignmentLost reports, in a rebalance callback, whether the partitions are already lost. A
// commit would then fail.
func (c *Consumer) AssignmentLost() bool {
	lost, _, _ := cabi.ConsumerMembership(c.handle)
	return lost
}

// GetRebalanceProtocol returns NONE, EAGER or COOPERATIVE.
func (c *Consumer) GetRebalanceProtocol() string {
	_, protocol, e := cabi.ConsumerMembership(c.handle)
	if e != nil {
		return "NONE"
	}
	return [...]string{"NONE", "EAGER", "COOPERATIVE"}[protocol]
}

func (c *Consumer) commit(ctx context.Context, offsets []TopicPartition) ([]TopicPartition, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	var l *cabi.List
	if offsets != nil {
		var err error
		if l, err = listOf(offsets); err != nil {
			return nil, err
		}
	}
	return callContext(ctx, func(timeoutMs int) ([]TopicPartition, error) {
		b, e := cabi.ConsumerCommit(c.handle, l, timeoutMs)
		if e != nil {
			return nil, check(e)
		}
		return allPartitionsOf(b), nil
	})
}

// Commit synchronously commits the stored offsets, by default those of the messages returned so
// far. It returns ErrNoOffset if there is nothing to commit.
func (c *Consumer) Commit() ([]TopicPartition, error) { return c.commit(context.Background(), nil) }

// CommitContext is like Commit, but returns ctx.Err() when ctx is done.
func (c *Consumer) CommitContext(ctx context.Context) ([]TopicPartition, error) {
	return c.commit(ctx, nil)
}

// CommitMessage commits the offset after this message, and waits.
func (c *Consumer) CommitMessage(m *Message) ([]TopicPartition, error) {
	return c.CommitMessageContext(context.Background(), m)
}

// CommitMessageContext is like CommitMessage, but returns ctx.Err() when ctx is done.
func (c *Consumer) CommitMessageContext(ctx context.Context, m *Message) ([]TopicPartition, error) {
	tp, err := offsetAfter(m)
	if err != nil {
		return nil, err
	}
	return c.commit(ctx, tp)
}

// CommitOffsets commits these offsets (each is that of the next message to read), and waits.
func (c *Consumer) CommitOffsets(offsets []TopicPartition) ([]TopicPartition, error) {
	return c.CommitOffsetsContext(context.Background(), offsets)
}

// CommitOffsetsContext is like CommitOffsets, but returns ctx.Err() when ctx is done.
func (c *Consumer) CommitOffsetsContext(ctx context.Context,
	offsets []TopicPartition) ([]TopicPartition, error) {
	if offsets == nil {
		offsets = []TopicPartition{}
	}
	return c.commit(ctx, offsets)
}

func offsetAfter(m *Message) ([]TopicPartition, error) {
	if m == nil {
		return nil, errorf(ErrInvalidArg, "the message is nil")
	}
	if m.TopicPartition.Error != nil {
		return nil, errorf(ErrInvalidArg, "a message with an error has no offset to commit: %v",
			m.TopicPartition.Error)
	}
	tp := m.TopicPartition
	tp.Offset++
	tp.LeaderEpoch = m.LeaderEpoch
	return []TopicPartition{tp}, nil
}

// StoreOffsets stores offsets for the next commit. It requires enable.auto.offset.store=false. Each
// partition's result is in its Error; the call fails only if every partition fails.
func (c *Consumer) StoreOffsets(offsets []TopicPartition) ([]TopicPartition, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	if c.autoStore {
		return nil, errorf(ErrInvalidArg, "enable.auto.offset.store must be false to store offsets")
	}
	if _, err := listOf(offsets); err != nil {
		return nil, err
	}
	stored, failed := append([]TopicPartition(nil), offsets...), 0
	var last error
	for i := range stored {
		l, err := listOf(offsets[i : i+1])
		if err == nil {
			err = check(cabi.ConsumerStoreOffsets(c.handle, l))
		}
		if stored[i].Error = err; err != nil {
			failed, last = failed+1, err
		}
	}
	if failed < len(stored) {
		return stored, nil
	}
	return stored, last
}

// StoreMessage stores the offset after this message.
func (c *Consumer) StoreMessage(m *Message) ([]TopicPartition, error) {
	tp, err := offsetAfter(m)
	if err != nil {
		return nil, err
	}
	return c.StoreOffsets(tp)
}

// Seek moves the fetch position to partition.Offset. It never waits for a broker.
func (c *Consumer) Seek(partition TopicPartition, timeoutMs int) error {
	if timeoutMs <= 0 {
		timeoutMs = commitTimeoutMs
	}
	done, err := c.seek([]TopicPartition{partition}, timeoutMs)
	if err != nil {
		return err
	}
	return done[0].Error
}

// SeekPartitions seeks several partitions. Each partition's result is in its Error.
func (c *Consumer) SeekPartitions(partitions []TopicPartition) ([]TopicPartition, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	if len(partitions) == 0 {
		return nil, errorf(ErrInvalidArg, "no partitions specified")
	}
	return c.seek(partitions, commitTimeoutMs)
}

func (c *Consumer) seek(partitions []TopicPartition, timeoutMs int) ([]TopicPartition, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	l, err := listOf(partitions)
	if err != nil {
		return nil, err
	}
	b, e := cabi.ConsumerSeek(c.handle, l, timeoutMs)
	if e != nil {
		return nil, check(e)
	}
	return allPartitionsOf(b), nil
}

func (c *Consumer) pause(paused bool, partitions []TopicPartition) error {
	if err := c.checkOpen(); err != nil {
		return err
	}
	l, err := listOf(partitions)
	if err != nil {
		return err
	}
	return check(cabi.ConsumerPause(c.handle, paused, l))
}

// Pause suspends consumption of the partitions until Resume, even if they are assigned later or
// reassigned.
func (c *Consumer) Pause(partitions []TopicPartition) error { return c.pause(true, partitions) }

// Resume resumes paused partitions.
func (c *Consumer) Resume(partitions []TopicPartition) error { return c.pause(false, partitions) }

// Position returns the offset after the last message that was returned; OffsetInvalid before the
// first.
func (c *Consumer) Position(partitions []TopicPartition) ([]TopicPartition, error) {
	return c.offsets(cabi.OffsetsPosition, partitions, 0)
}

func (c *Consumer) offsets(which uint32, partitions []TopicPartition,
	timeoutMs int) ([]TopicPartition, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	l, err := listOf(partitions)
	if err != nil {
		return nil, err
	}
	b, e := cabi.ConsumerOffsets(c.handle, which, l, timeoutMs)
	if e != nil {
		return nil, check(e)
	}
	return allPartitionsOf(b), nil
}

// Committed returns the group's committed offsets, with OffsetInvalid where there is none.
func (c *Consumer) Committed(partitions []TopicPartition, timeoutMs int) ([]TopicPartition, error) {
	return c.offsets(cabi.OffsetsCommitted, partitions, timeoutMs)
}

// OffsetsForTimes looks up, for each partition, the first offset whose timestamp is at or after its
// Offset, which is a time in milliseconds; OffsetEnd when there is none.
func (c *Consumer) OffsetsForTimes(times []TopicPartition,
	timeoutMs int) ([]TopicPartition, error) {
	return c.offsets(cabi.OffsetsForTimes, times, timeoutMs)
}

func (c *Consumer) watermarks(cached bool, topic string, partition int32,
	timeoutMs int) (low, high int64, err error) {
	if err := c.checkOpen(); err != nil {
		return 0, 0, err
	}
	l, err := listOf([]TopicPartition{{Topic: &topic, Partition: partition, Offset: OffsetInvalid}})
	if err != nil {
		return 0, 0, err
	}
	low, high, e := cabi.ConsumerWatermarks(c.handle, cached, l, timeoutMs)
	return low, high, check(e)
}

// QueryWatermarkOffsets fetches a partition's low and high watermarks from the broker.
func (c *Consumer) QueryWatermarkOffsets(topic string, partition int32,
	timeoutMs int) (low, high int64, err error) {
	return c.watermarks(false, topic, partition, timeoutMs)
}

// GetWatermarkOffsets returns the low and high watermarks of the last fetch response, or
// OffsetInvalid if they are unknown.
func (c *Consumer) GetWatermarkOffsets(topic string, partition int32) (low, high int64, err error) {
	return c.watermarks(true, topic, partition, 0)
}

// GetMetadata fetches metadata for one topic or for all topics.
func (c *Consumer) GetMetadata(topic *string, allTopics bool, timeoutMs int) (*Metadata, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	return getMetadata(c.handle, topic, allTopics, timeoutMs)
}

// ConsumerGroupMetadata identifies a group member and its generation.
type ConsumerGroupMetadata struct {
	serialized string // JSON
}

// GetConsumerGroupMetadata returns this consumer's membership, for SendOffsetsToTransaction.
func (c *Consumer) GetConsumerGroupMetadata() (*ConsumerGroupMetadata, error) {
	if err := c.checkOpen(); err != nil {
		return nil, err
	}
	text, e := cabi.ConsumerGroupMetadata(c.handle)
	if e != nil {
		return nil, check(e)
	}
	return &ConsumerGroupMetadata{string(text)}, nil
}

// NewTestConsumerGroupMetadata creates group metadata without a consumer, for tests.
func NewTestConsumerGroupMetadata(groupID string) (*ConsumerGroupMetadata, error) {
	text, err := json.Marshal(map[string]string{"group_id": groupID})
	return &ConsumerGroupMetadata{string(text)}, err
}

// Close revokes the assignment through the rebalance callback, commits the stored offsets if
// enable.auto.commit is set, and leaves the group. A concurrent Poll returns. If the rebalance
// callback calls Close, it is not invoked again. Further calls return ErrState.
func (c *Consumer) Close() error { return c.CloseContext(context.Background()) }

// CloseContext is like Close, but stops waiting when ctx is done. The consumer still closes, and
// commits and leaves its group in the background. The rebalance callback always runs to completion
// on the calling goroutine.
func (c *Consumer) CloseContext(ctx context.Context) (err error) {
	if !c.closing.CompareAndSwap(false, true) {
		return errClosed
	}
	// Also when the callback panics.
	defer func() {
		c.closed.Store(true)
		err = closeContext(ctx, c.shutdown)
	}()
	c.revokeOnClose()
	return nil
}

// revokeOnClose invokes the rebalance callback with the current assignment, unless Close was called
// from that callback. It first waits for a callback on another goroutine, which may be assigning
// partitions.
func (c *Consumer) revokeOnClose() {
	c.mu.Lock()
	callback := c.rebalance
	c.mu.Unlock()
	if callback == nil || !c.inCallback.Load().wait() {
		return
	}
	if assigned, err := c.Assignment(); err == nil && len(assigned) > 0 {
		callback(c, RevokedPartitions{Partitions: assigned})
	}
}

func (c *Consumer) shutdown() error {
	close(c.done)
	c.control.Stop()
	c.waiter.close()
	if c.inCallback.Load() == nil {
		c.routines.Wait() // inside a callback, this may be the runEvents goroutine
	}
	e := cabi.ConsumerClose(c.handle, closeTimeoutMs)
	if !c.byChannel {
		close(c.events)
	}
	if c.pollLock.try() {
		c.unlockPoll()
	}
	if c.mock != nil {
		c.mock.Close()
	}
	return check(e)
}
