//go:build cgo

package kafka

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// Flags of Purge.
const (
	// PurgeInFlight purges messages that were sent but not acknowledged.
	PurgeInFlight = 0x2
	// PurgeQueue purges messages that have not been sent.
	PurgeQueue = 0x1
	// PurgeNonBlocking is ignored; purging never blocks.
	PurgeNonBlocking = 0x4
)

// maxReportsPerCall limits the batch reports fetched in one cgo call.
const maxReportsPerCall = 256

// Producer sends messages. It is safe for concurrent use.
//
// One goroutine passes buffered messages to the native library, and another dispatches delivery
// reports. Neither blocks an OS thread while idle.
type Producer struct {
	handle   uint64
	name     string
	waiter   *waiter
	mock     *MockCluster
	fields   reportFields
	forward  bool // reports without a channel of their own go to Events()
	limits   producerLimits
	logs     chan LogEvent
	stats    statistics
	tokens   tokenRefresher
	closed   atomic.Bool
	done     chan struct{} // closed by Close
	wake     chan struct{} // the buffer is no longer empty
	routines sync.WaitGroup

	transactionTimeout time.Duration // 0 without a transactional.id

	pending  pendingBatches
	sendMu   sync.Mutex    // serializes sends to preserve order; taken before mu
	lastSent outgoingBatch // recycled by the next send; guarded by sendMu

	mu     sync.Mutex // guards the fields below
	buffer sendBuffer
	count  int // accepted messages whose reports are not yet delivered
	bytes  int
	fatal  error // set by TestFatalError
	// changed is created by waiters, and closed when count drops or events reach their channel.
	changed chan struct{}
	// inTransaction is set while a transaction accepts messages. The library's own check comes too
	// late for a buffered message, which could reach it during the next transaction.
	inTransaction bool
	// commitInterrupted is set if Transaction returned before its commit had an outcome.
	commitInterrupted atomic.Bool
	// strictTransactions is the property wellhead.transaction.strict.
	strictTransactions bool

	eventsMax   int
	eventQueue  []queuedEvent // not yet in the channel
	unread      int           // number of events in eventQueue
	moving      atomic.Int64  // taken out of the queue by runEvents, and not yet in the channel
	events      chan Event
	eventsReady chan struct{}
	eventsPtr   atomic.Pointer[chan Event] // points to events once it exists, for lock-free reads

	// backlog holds reports for full delivery channels. One goroutine drains each channel's
	// backlog.
	backlog         map[chan Event][]backloggedReport
	backlogChannels atomic.Int32
	backlogged      int // reports that are waiting for a full delivery channel

	produceMax     int
	produceChannel chan *Message
	// Whenever runProduceChannel waits, it offers here how many messages it holds: 0 or 1. Closed
	// when it ends.
	held chan int
}

type reportFields struct{ key, value, headers bool }

type producerLimits struct {
	messages, bytes, messageBytes int
}

// NewProducer creates a producer. It does not wait for a broker.
func NewProducer(conf *ConfigMap) (*Producer, error) {
	s, err := readConfig(conf)
	if err != nil {
		return nil, err
	}
	p := &Producer{
		done: make(chan struct{}), wake: make(chan struct{}, 1), eventsReady: make(chan struct{}, 1),
	}
	if p.forward, err = goKey(s, "go.delivery.reports", true); err != nil {
		return nil, err
	}
	if _, err = goKey(s, "go.batch.producer", false); err != nil {
		return nil, err
	}
	if p.eventsMax, err = goKey(s, "go.events.channel.size", 1_000_000); err != nil {
		return nil, err
	}
	if p.produceMax, err = goKey(s, "go.produce.channel.size", 1_000_000); err != nil {
		return nil, err
	}
	if p.eventsMax < 0 || p.produceMax < 0 {
		return nil, errorf(ErrInvalidArg, "a channel's size cannot be negative")
	}
	fields, err := goKey(s, "go.delivery.report.fields", "key,value")
	if err != nil {
		return nil, err
	}
	if p.fields, err = parseFields(fields); err != nil {
		return nil, err
	}
	if p.logs, err = s.logs(); err != nil {
		return nil, err
	}
	onlyErrors, err := s.isTrue("delivery.report.only.error", false)
	if err != nil {
		return nil, err
	}
	if onlyErrors {
		return nil, errorf(ErrUnsupportedFeature, "delivery.report.only.error=true is not supported: "+
			"reports of successful deliveries are required")
	}
	if err = p.tokens.start(s); err != nil {
		return nil, err
	}
	if p.mock, err = startMock(s); err != nil {
		return nil, err
	}
	if err := p.open(s); err != nil {
		if p.mock != nil {
			p.mock.Close()
		}
		return nil, err
	}
	return p, nil
}

func (p *Producer) open(s *settings) error {
	handle, e := cabi.ProducerNew(s.list())
	if e != nil {
		return check(e)
	}
	p.handle, p.name = handle, nameOf(handle)
	logStart(s, p.logs, p.name)
	p.limits = producerLimits{
		messages:     s.number(100_000, "queue.buffering.max.messages"),
		bytes:        s.number(1_048_576, "queue.buffering.max.kbytes") * 1024,
		messageBytes: s.number(1_000_000, "message.max.bytes", "max.request.size"),
	}
	if n := s.number(0, "buffer.memory"); n > 0 {
		p.limits.bytes = n
	}
	if p.limits.messages == 0 {
		p.limits.messages = 1<<31 - 1
	}
	if s.props["transactional.id"] != "" {
		timeoutMs := s.number(60_000, "transaction.timeout.ms")
		p.transactionTimeout = time.Duration(timeoutMs) * time.Millisecond
		// The library has validated the value.
		p.strictTransactions, _ = s.isTrue("wellhead.transaction.strict", false)
	}
	w, err := newWaiter(handle)
	if err != nil {
		cabi.ProducerClose(handle, 0)
		return err
	}
	p.waiter = w
	p.routines.Go(p.runSender)
	p.routines.Go(p.runReports)
	p.stats.start(s, p.handle)
	if p.stats.interval > 0 {
		p.routines.Go(p.runStats)
	}
	if _, refreshDue := p.tokens.before(time.Now()); refreshDue {
		p.routines.Go(p.runTokens)
	}
	return nil
}

func parseFields(text string) (f reportFields, err error) {
	for _, word := range strings.Split(text, ",") {
		switch strings.TrimSpace(word) {
		case "all":
			f = reportFields{true, true, true}
		case "none", "":
		case "key":
			f.key = true
		case "value":
			f.value = true
		case "headers":
			f.headers = true
		default:
			return f, errorf(ErrInvalidArg, "go.delivery.report.fields: unknown field %q; "+
				"expected all, none, key, value, headers", word)
		}
	}
	return f, nil
}

// String returns the producer's name.
func (p *Producer) String() string { return p.name }

// IsClosed reports whether Close was called.
func (p *Producer) IsClosed() bool { return p.closed.Load() }

// Logs returns the channel of log lines, nil unless go.logs.channel.enable.
func (p *Producer) Logs() chan LogEvent { return p.logs }

// Produce copies and queues a message without blocking. It returns ErrQueueFull when
// queue.buffering.max.messages or queue.buffering.max.kbytes is reached.
//
// The delivery report is a *Message with any failure in TopicPartition.Error. It is sent to
// deliveryChan, or to Events() if that is nil. A message counts against the queue limits until
// deliveryChan accepts its report, so use a buffered channel if you might stop reading.
func (p *Producer) Produce(msg *Message, deliveryChan chan Event) error {
	size, err := p.validate(msg)
	if err != nil {
		return err
	}
	p.mu.Lock()
	first, err := p.bufferLocked(msg, size, deliveryChan)
	p.mu.Unlock()
	if first {
		p.wakeSender()
	}
	return err
}

// ProduceBatch queues several messages in order, more cheaply than separate Produce calls. It
// returns the number queued, and the error of the first message that was not.
func (p *Producer) ProduceBatch(msgs []*Message, deliveryChan chan Event) (n int, err error) {
	const chunk = 64 // messages per lock acquisition, for fairness
	for n < len(msgs) && err == nil {
		var first, one bool
		var size int
		p.mu.Lock()
		for end := min(n+chunk, len(msgs)); n < end; n++ {
			if size, err = p.validate(msgs[n]); err != nil {
				break
			}
			if one, err = p.bufferLocked(msgs[n], size, deliveryChan); err != nil {
				break
			}
			first = first || one
		}
		p.mu.Unlock()
		if first {
			p.wakeSender()
		}
	}
	return n, err
}

// validate checks a message and returns its size.
func (p *Producer) validate(msg *Message) (size int, err error) {
	if msg == nil || msg.TopicPartition.Topic == nil || *msg.TopicPartition.Topic == "" {
		return 0, p.reject(errorf(ErrInvalidArg, "the message has no topic"))
	}
	size = len(msg.Key) + len(msg.Value)
	for i := range msg.Headers {
		size += len(msg.Headers[i].Key) + len(msg.Headers[i].Value)
	}
	encoded := size
	if p.transactionTimeout > 0 {
		// The library counts this overhead, and its later rejection would fail the transaction.
		const recordOverhead, headerOverhead = 36, 10
		encoded += recordOverhead + headerOverhead*len(msg.Headers)
	}
	if encoded > p.limits.messageBytes {
		return 0, p.reject(errorf(ErrMsgSizeTooLarge,
			"the message has %d bytes, message.max.bytes is %d", encoded, p.limits.messageBytes))
	}
	return size, nil
}

// reject returns the error of an invalid message, after it has failed a strict transaction.
func (p *Producer) reject(err Error) error {
	if p.strictTransactions {
		p.failTransaction(err)
	}
	return err
}

// bufferLocked buffers a message, and reports whether the buffer was empty.
func (p *Producer) bufferLocked(msg *Message, size int,
	deliveryChan chan Event) (first bool, err error) {
	if p.closed.Load() {
		return false, errClosed
	}
	if p.fatal != nil {
		return false, errorf(ErrFatal, "the producer had a fatal error: %v", p.fatal)
	}
	if p.transactionTimeout > 0 && !p.inTransaction {
		return false, p.noTransactionError()
	}
	if p.count >= p.limits.messages || p.count > 0 && p.bytes+size > p.limits.bytes {
		return false, errorOf(ErrQueueFull)
	}
	first = p.buffer.add(msg, size, deliveryChan, p.fields, &p.pending)
	p.count++
	p.bytes += size
	return first, nil
}

// wakeSender signals that the buffer has messages.
func (p *Producer) wakeSender() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// ProduceContext is like Produce, but waits for queue space until ctx is done.
func (p *Producer) ProduceContext(ctx context.Context, msg *Message,
	deliveryChan chan Event) error {
	return p.produceWaiting(ctx, msg, deliveryChan, nil)
}

// produceWaiting is ProduceContext that offers a 1 on held, which may be nil, while it waits.
func (p *Producer) produceWaiting(ctx context.Context, msg *Message, deliveryChan chan Event,
	held chan<- int) error {
	err := p.Produce(msg, deliveryChan)
	for {
		if e, ok := err.(Error); !ok || e.code != ErrQueueFull {
			return err
		}
		// Watch before retrying, so that space freed in between is not missed.
		changed := p.watch()
		if err = p.Produce(msg, deliveryChan); err == nil {
			return nil
		}
		select {
		case <-changed:
		case held <- 1:
		case <-p.done:
			return errClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// ProduceSync produces and waits for the report, which it returns with its error. When the context
// ends first, the message may still be delivered.
func (p *Producer) ProduceSync(ctx context.Context, msg *Message) (*Message, error) {
	delivery := make(chan Event, 1)
	if err := p.ProduceContext(ctx, msg, delivery); err != nil {
		return nil, err
	}
	select {
	case ev := <-delivery:
		m := ev.(*Message)
		return m, m.TopicPartition.Error
	case <-p.done:
		return nil, errClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// ProduceChannel returns a channel whose messages are produced as queue space allows. Their
// delivery reports go to Events().
func (p *Producer) ProduceChannel() chan *Message {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.produceChannel == nil {
		p.produceChannel = make(chan *Message, p.produceMax)
		if !p.closed.Load() {
			p.held = make(chan int)
			messages, held := p.produceChannel, p.held
			p.routines.Go(func() { p.runProduceChannel(messages, held) })
		}
	}
	return p.produceChannel
}

func (p *Producer) runProduceChannel(messages chan *Message, held chan<- int) {
	defer close(held)
	for {
		select {
		case held <- 0:
		case <-p.done:
			return
		case m, open := <-messages:
			if !open {
				return
			}
			err := p.produceWaiting(context.Background(), m, nil, held)
			if failure, ok := err.(Error); ok && failure.code != ErrState {
				p.failTransaction(failure)
			}
			if err != nil && m != nil && !p.closed.Load() && p.forward {
				report := *m
				report.TopicPartition.Error = err
				p.mu.Lock()
				p.queueEventLocked(&report)
				p.mu.Unlock()
			}
		}
	}
}

// Len returns the number of messages on ProduceChannel, queued or in flight. Once Events() has been
// called, it also counts unread events.
func (p *Producer) Len() int {
	p.mu.Lock()
	n, held := p.lenLocked(), p.held
	p.mu.Unlock()
	if n > 0 || held == nil {
		return n
	}
	// A message that has left ProduceChannel and is not yet queued is in neither count.
	n = <-held
	p.mu.Lock()
	defer p.mu.Unlock()
	return n + p.lenLocked()
}

func (p *Producer) lenLocked() int {
	outstanding := p.count + len(p.produceChannel)
	if p.events == nil {
		return outstanding
	}
	return outstanding + p.unreadLocked() + len(p.events)
}

// Flush waits up to timeoutMs until Len is zero, and returns the number of remaining messages and
// events. With a negative timeout, it waits until every message is delivered or fails
// (message.timeout.ms), and then for as long as the application keeps reading reports.
func (p *Producer) Flush(timeoutMs int) int {
	if timeoutMs >= 0 {
		n, _ := p.flush(context.Background(), deadlineOf(timeoutMs))
		return n
	}
	// Stop when reports are no longer being read, or this would never return.
	for before := -1; ; {
		n, _ := p.flush(context.Background(), time.Now().Add(unreadReportTimeout))
		p.mu.Lock()
		outstanding := p.count + len(p.produceChannel)
		p.mu.Unlock()
		if n == 0 || outstanding == 0 && n == before || p.closed.Load() {
			return n
		}
		before = n
	}
}

// unreadReportTimeout is how long an unlimited Flush waits for the next report to be read.
const unreadReportTimeout = time.Second

// FlushContext is like Flush. When ctx is done, it returns the remaining count and ctx.Err().
func (p *Producer) FlushContext(ctx context.Context) (int, error) {
	return p.flush(ctx, time.Time{})
}

// flushInterval is how often a flush sends newly produced messages and rechecks the channels.
const flushInterval = 20 * time.Millisecond

func (p *Producer) flush(ctx context.Context, deadline time.Time) (int, error) {
	var end <-chan time.Time
	if !deadline.IsZero() {
		timer := time.NewTimer(max(time.Until(deadline), 0))
		defer timer.Stop()
		end = timer.C
	}
	again := time.NewTicker(flushInterval)
	defer again.Stop()
	for {
		changed := p.watch()
		left := p.Len()
		p.mu.Lock()
		inside := p.count
		p.mu.Unlock()
		if left == 0 || p.closed.Load() {
			return left, nil
		}
		if inside > 0 {
			p.sendBuffered(p.buffered())
			cabi.ProducerFlush(p.handle, 0)
		}
		select {
		case <-changed:
		case <-again.C:
		case <-end:
			return p.Len(), nil
		case <-p.done:
			return p.Len(), nil
		case <-ctx.Done():
			return p.Len(), ctx.Err()
		}
	}
}

// Purge fails unsent messages (PurgeQueue) with ErrPurgeQueue, and in-flight messages
// (PurgeInFlight) with ErrPurgeInflight.
func (p *Producer) Purge(flags int) error {
	if p.closed.Load() {
		return errClosed
	}
	if flags&^(PurgeInFlight|PurgeQueue|PurgeNonBlocking) != 0 {
		return errorf(ErrInvalidArg, "invalid Purge flags %#x: use PurgeQueue and PurgeInFlight", flags)
	}
	if flags&PurgeQueue != 0 {
		p.sendBuffered(p.buffered())
	}
	return check(cabi.ProducerPurge(p.handle, flags&PurgeQueue != 0, flags&PurgeInFlight != 0))
}

// GetMetadata fetches metadata for one topic or for all topics.
func (p *Producer) GetMetadata(topic *string, allTopics bool, timeoutMs int) (*Metadata, error) {
	if p.closed.Load() {
		return nil, errClosed
	}
	return getMetadata(p.handle, topic, allTopics, timeoutMs)
}

// QueryWatermarkOffsets fetches a partition's low and high watermarks from the broker.
func (p *Producer) QueryWatermarkOffsets(topic string, partition int32,
	timeoutMs int) (low, high int64, err error) {
	a, err := NewAdminClientFromProducer(p)
	if err != nil {
		return 0, 0, err
	}
	defer a.Close()
	low, high, err = a.watermarks(topic, partition, timeoutMs)
	return low, high, asTimeout(err)
}

// OffsetsForTimes looks up, for each partition, the first offset whose timestamp is at or after its
// Offset (milliseconds).
func (p *Producer) OffsetsForTimes(times []TopicPartition,
	timeoutMs int) ([]TopicPartition, error) {
	a, err := NewAdminClientFromProducer(p)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	found, err := a.offsetsForTimes(times, timeoutMs)
	return found, asTimeout(err)
}

// asTimeout converts the expiry of an internal context to the Error that the caller expects.
func asTimeout(err error) error {
	if err == context.DeadlineExceeded {
		return errorOf(ErrTimedOut).Because(err)
	}
	return err
}

// GetFatalError returns the error that stopped the producer, or nil.
func (p *Producer) GetFatalError() error {
	if p.closed.Load() {
		return errClosed
	}
	p.mu.Lock()
	fatal := p.fatal
	p.mu.Unlock()
	if fatal != nil {
		return fatal
	}
	return check(cabi.FatalError(p.handle))
}

// TestFatalError simulates a fatal error for tests, and emits it on Events(). It returns
// ErrPrevInProgress if the producer has already failed.
func (p *Producer) TestFatalError(code ErrorCode, str string) ErrorCode {
	if p.GetFatalError() != nil {
		return ErrPrevInProgress
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	fatal := NewError(code, str, true)
	p.fatal = fatal
	if p.events != nil {
		p.queueEventLocked(fatal)
	}
	return ErrNoError
}

// Close stops the producer and discards undelivered messages, so call Flush first. It waits for the
// producer's goroutines and closes the Events() channel. Further calls do nothing.
func (p *Producer) Close() {
	p.mu.Lock()
	if p.closed.Swap(true) {
		p.mu.Unlock()
		return
	}
	// A channel created before this point is closed below. Events closes one that it creates later,
	// and closing that again would panic.
	events := p.events
	p.mu.Unlock()
	close(p.done)
	p.waiter.close()
	p.routines.Wait()
	cabi.ProducerClose(p.handle, 0)
	p.mu.Lock()
	if events != nil {
		p.fillLocked()
		close(events)
	}
	p.buffer, p.eventQueue, p.unread = sendBuffer{}, nil, 0
	p.count, p.bytes = 0, 0
	p.mu.Unlock()
	if p.mock != nil {
		p.mock.Close()
	}
}

// watch returns a channel that is closed at the next change that may free space or end a flush.
func (p *Producer) watch() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.changed
}

func (p *Producer) notifyLocked() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}
