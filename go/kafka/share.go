//go:build cgo

package kafka

import (
	"context"
	"log"
	"strings"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// The protocol's acknowledgement types.
const (
	acknowledgeAccept = iota + 1
	acknowledgeRelease
	acknowledgeReject
	acknowledgeRenew
)

// ShareConsumer reads topics as job queues, as a member of a share group (KIP-932). The broker
// locks each message for one member, and delivers it again unless it is accepted or rejected in
// time. Acknowledgement is always explicit. A ShareConsumer is safe for concurrent use.
type ShareConsumer struct {
	// OnError receives the errors that do not stop the consumer, such as a failed job or an expired
	// lock. It may be called concurrently. Set it before polling; by default they are logged.
	OnError func(error)

	handle  uint64
	waiter  *waiter
	polling chan struct{} // held by the goroutine that uses the waiter
	closed  atomic.Bool
}

// ShareMessage is one delivery of a message to a ShareConsumer.
type ShareMessage struct {
	Message
	// DeliveryCount is 1 for the first attempt.
	DeliveryCount int

	// A copy of the identity, because a handler may change the Message to produce it elsewhere.
	consumer, deliveryID uint64
	offset               int64
}

// NewShareConsumer creates a share consumer; group.id must be set. It does not wait for a broker.
func NewShareConsumer(conf *ConfigMap) (*ShareConsumer, error) {
	s, err := readConfig(conf)
	if err != nil {
		return nil, err
	}
	for name := range s.goKeys {
		return nil, errorf(ErrInvalidArg, "%s does not apply to a share consumer", name)
	}
	const mode = "share.acknowledgement.mode"
	if given, set := s.props[mode]; set && !strings.EqualFold(given, "explicit") {
		return nil, errorf(ErrInvalidArg, "%s must be explicit", mode)
	}
	s.props[mode] = "explicit"
	handle, e := cabi.ShareNew(s.list())
	if e != nil {
		return nil, check(e)
	}
	w, err := newWaiter(handle)
	if err != nil {
		cabi.ShareClose(handle, 0)
		return nil, err
	}
	return &ShareConsumer{handle: handle, waiter: w, polling: make(chan struct{}, 1)}, nil
}

// Subscribe joins the group and replaces the subscription. Without topics, it leaves the group.
func (c *ShareConsumer) Subscribe(topics ...string) error {
	if strings.ContainsRune(strings.Join(topics, ""), 0) {
		return errorf(ErrInvalidArg, "invalid topic name in %q", topics)
	}
	return check(cabi.ShareSubscribe(c.handle, topics))
}

// Poll waits for messages, and returns between 1 and maxMessages of them, or an error. A queue's
// locks are renewed automatically. In any other share group, request no more than can be processed
// within LockTimeout.
func (c *ShareConsumer) Poll(ctx context.Context, maxMessages int) ([]*ShareMessage, error) {
	select {
	case c.polling <- struct{}{}:
		defer func() { <-c.polling }()
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		var batch *cabi.Batch
		var failure *cabi.Error
		err := c.waiter.waitFor(ctx, time.Time{}, func() bool {
			batch, failure = cabi.SharePoll(c.handle, maxMessages)
			return failure != nil || len(batch.Events) > 0
		})
		switch {
		case c.closed.Load():
			return nil, errClosed
		case failure != nil:
			return nil, check(failure)
		case err != nil:
			return nil, err
		}
		if messages, err := c.messagesOf(batch); len(messages) > 0 || err != nil {
			return messages, err
		}
	}
	return nil, ctx.Err()
}

// messagesOf reports the batch's errors, and returns a denied authorization if it has no records.
func (c *ShareConsumer) messagesOf(b *cabi.Batch) (messages []*ShareMessage, denied error) {
	for _, e := range b.Events {
		if e.Kind != cabi.EventRecords {
			err := shareError(b, &e)
			if len(b.Records) == 0 && (err.code == ErrTopicAuthorizationFailed ||
				err.code == ErrGroupAuthorizationFailed) {
				denied = err
			} else {
				c.report(err)
			}
			continue
		}
		messages = c.appendMessages(messages, b, &e)
	}
	return messages, denied
}

func (c *ShareConsumer) appendMessages(messages []*ShareMessage, b *cabi.Batch,
	e *cabi.Event) []*ShareMessage {
	topic := b.Text(e.TopicOffset, e.TopicLen)
	source := borrowedBatch{topic: &topic, partition: e.Partition}
	if e.LeaderEpoch >= 0 {
		source.epoch = &e.LeaderEpoch
	}
	for _, r := range b.Records[e.First:][:e.Count] {
		m := &ShareMessage{consumer: c.handle, offset: r.Offset}
		m.deliveryID, m.DeliveryCount = e.Delivery()
		fillMessage(&m.Message, b, &r, &source)
		messages = append(messages, m)
	}
	return messages
}

func shareError(b *cabi.Batch, e *cabi.Event) Error {
	return errorFromRow(e.Code, e.Flags, b.Text(e.MessageOffset, e.MessageLen))
}

func (c *ShareConsumer) report(err error) {
	if c.OnError != nil {
		c.OnError(err)
	} else {
		log.Printf("wellhead: %v", err)
	}
}

// Accept marks messages as processed. Like the other acknowledgements it does not block, and
// returns ErrState for a message that is already acknowledged. Commit waits for the broker.
func (c *ShareConsumer) Accept(messages ...*ShareMessage) error {
	return c.acknowledge(acknowledgeAccept, "", messages...)
}

// Release returns messages to the queue, up to the group's delivery count limit.
func (c *ShareConsumer) Release(messages ...*ShareMessage) error {
	return c.acknowledge(acknowledgeRelease, "", messages...)
}

// Reject sends a message to the group's dead-letter topic with a reason, or else discards it.
func (c *ShareConsumer) Reject(message *ShareMessage, reason string) error {
	return c.acknowledge(acknowledgeReject, reason, message)
}

// Renew restarts the lock timeout of messages, which still need an acknowledgement.
func (c *ShareConsumer) Renew(messages ...*ShareMessage) error {
	return c.acknowledge(acknowledgeRenew, "", messages...)
}

func (c *ShareConsumer) acknowledge(kind uint32, reason string, messages ...*ShareMessage) error {
	list := make([]cabi.Acknowledgement, len(messages))
	for i, m := range messages {
		if m == nil || m.consumer != c.handle {
			return errorf(ErrInvalidArg, "this consumer did not return the message")
		}
		list[i] = cabi.Acknowledgement{DeliveryID: m.deliveryID, Offset: m.offset, Kind: kind}
	}
	return check(cabi.ShareAcknowledge(c.handle, list, strings.ToValidUTF8(reason, "?")))
}

// Commit waits until all acknowledgements so far are durable. It fails if any has failed since the
// previous commit, as with ErrInvalidRecordState after a lock expired.
func (c *ShareConsumer) Commit(ctx context.Context) error {
	_, err := callContext(ctx, func(timeoutMs int) (struct{}, error) {
		return struct{}{}, check(cabi.ShareCommit(c.handle, timeoutMs))
	})
	return err
}

// LockTimeout returns how long a message stays locked, or 0 before the first fetch.
func (c *ShareConsumer) LockTimeout() time.Duration {
	return time.Duration(max(cabi.ShareLockTimeoutMs(c.handle), 0)) * time.Millisecond
}

// SetSaslCredentials sets the PLAIN or SCRAM credentials for new connections.
func (c *ShareConsumer) SetSaslCredentials(username, password string) error {
	return setCredentials(c.closed.Load(), c.handle, username, password)
}

// SetOAuthBearerToken sets the token for new connections. Call it again before the token expires.
func (c *ShareConsumer) SetOAuthBearerToken(token OAuthBearerToken) error {
	return setToken(c.closed.Load(), c.handle, new(tokenRefresher), token)
}

// Close sends the pending acknowledgements, releases all other messages and leaves the group.
// Further calls of Close do nothing.
func (c *ShareConsumer) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	c.waiter.close()
	return check(cabi.ShareClose(c.handle, closeTimeoutMs))
}
