//go:build cgo

package kafka

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// leakRounds is how often things are opened and closed; `make soak` takes 10,000.
func leakRounds(t *testing.T, otherwise int) int {
	text := os.Getenv("WELLHEAD_ROUNDS")
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	must(t, err)
	return n
}

// within fails when f takes forever.
func within(t *testing.T, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(2 * testTimeout):
		buf := make([]byte, 1<<20)
		t.Fatalf("%s does not return\n%s", what, buf[:runtime.Stack(buf, true)])
	}
}

// argumentOf makes a value that every method takes.
func argumentOf(t *testing.T, kind reflect.Type) reflect.Value {
	topic := "t"
	tp := TopicPartition{Topic: &topic, Partition: 0, Offset: 0}
	acl := ACLBinding{ResourceTopic, topic, ResourcePatternTypeLiteral, "User:u", "*",
		ACLOperationRead, ACLPermissionTypeAllow}
	for _, v := range []any{
		topic, &topic, 10, int32(0), true, 10 * time.Millisecond, context.Background(), tp,
		[]TopicPartition{tp}, &Message{TopicPartition: tp}, []*Message{{TopicPartition: tp}},
		[]string{topic}, []TopicSpecification{{Topic: topic, NumPartitions: 1}},
		[]PartitionsSpecification{{Topic: topic, IncreaseTo: 2}},
		[]ConfigResource{{Type: ResourceTopic, Name: topic}},
		map[TopicPartition]OffsetSpec{tp: EarliestOffsetSpec},
		[]ConsumerGroupTopicPartitions{{Group: "g", Partitions: []TopicPartition{tp}}},
		NewTopicCollectionOfTopicNames([]string{topic}),
		RebalanceCb(nil), make(chan Event, 1), (*ConsumerGroupMetadata)(nil), OAuthBearerToken{},
		ErrFail, ACLBindings{acl}, acl, ACLBindingFilters{acl},
		[]UserScramCredentialUpsertion(nil),
		[]UserScramCredentialDeletion{{User: "u", Mechanism: ScramMechanismSHA256}},
		ElectLeadersRequest{}, func() error { return nil },
		QueueSpecification{}, RedriveOptions{}, (*Consumer)(nil), EventStoreOptions{},
	} {
		if reflect.TypeOf(v) == kind {
			return reflect.ValueOf(v)
		}
	}
	if kind.Kind() == reflect.Interface && reflect.TypeOf(context.Background()).Implements(kind) {
		return reflect.ValueOf(context.Background())
	}
	t.Fatalf("a method takes a %v: add one to argumentOf", kind)
	return reflect.Value{}
}

// After Close, no method blocks or panics, and every error is ErrState. Reflection covers new
// methods.
func TestEveryMethodAfterCloseReturnsTheTypedError(t *testing.T) {
	b := testBroker(t)
	conf := &ConfigMap{"bootstrap.servers": b.BootstrapServers(), "group.id": "closed"}
	p, err := NewProducer(&ConfigMap{"bootstrap.servers": b.BootstrapServers()})
	must(t, err)
	c, err := NewConsumer(conf)
	must(t, err)
	a, err := NewAdminClientFromProducer(p)
	must(t, err)
	p.Close()
	must(t, c.Close())
	a.Close()
	methods := 0
	for _, object := range []any{p, c, a} {
		value := reflect.ValueOf(object)
		for i := range value.NumMethod() {
			method := value.Type().Method(i)
			kind := method.Func.Type()
			args := []reflect.Value{value}
			for n := 1; n < kind.NumIn(); n++ {
				if kind.IsVariadic() && n == kind.NumIn()-1 {
					break // options
				}
				args = append(args, argumentOf(t, kind.In(n)))
			}
			name := fmt.Sprintf("%T.%s", object, method.Name)
			within(t, name, func() {
				out := method.Func.Call(args)
				if len(out) == 0 {
					return
				}
				last, isError := out[len(out)-1].Interface().(error)
				if kind.Out(len(out)-1) != reflect.TypeOf((*error)(nil)).Elem() {
					return
				}
				var typed Error
				// FlushContext may succeed, because nothing is outstanding.
				if quiet := method.Name == "FlushContext"; quiet && out[len(out)-1].IsNil() {
					return
				}
				if !isError || !errors.As(last, &typed) || typed.Code() != ErrState {
					t.Errorf("%s: %v (%T), not ErrState", name, last, last)
				}
			})
			methods++
		}
	}
	if methods < 60 {
		t.Errorf("only %d methods were found", methods)
	}
	if _, err := NewAdminClientFromProducer(p); !errors.Is(err, ErrState) {
		t.Error(err)
	}
	if _, err := NewAdminClientFromConsumer(c); !errors.Is(err, ErrState) {
		t.Error(err)
	}
}

// The group survives a callback that panics, closes, polls or unsubscribes.
func TestRebalanceCallbackMayDoAnything(t *testing.T) {
	b := testBroker(t)
	producer := testProducer(t, b, nil)
	for _, byChannel := range []bool{false, true} {
		for _, inside := range []string{"close", "panic", "poll", "unsubscribe", "error"} {
			if byChannel && inside == "panic" {
				continue // an unrecovered panic would end the test process
			}
			name := fmt.Sprintf("%s, Events %v", inside, byChannel)
			topic := strings.NewReplacer(" ", "-", ",", "").Replace("cb-" + name)
			fill(t, producer, topic, 0, 0, 3)
			c, err := NewConsumer(&ConfigMap{
				"bootstrap.servers": b.BootstrapServers(), "group.id": topic, "auto.offset.reset": "earliest",
				"go.events.channel.enable": byChannel,
				"enable.auto.commit":       false,
			})
			must(t, err)
			var calls atomic.Int32
			called := make(chan struct{})
			callback := func(c *Consumer, ev Event) error {
				if calls.Add(1) > 1 {
					return nil
				}
				defer close(called)
				switch inside {
				case "close":
					must(t, c.Close())
				case "panic":
					panic("the application's")
				case "poll":
					if ev := c.Poll(-1); ev != nil {
						t.Errorf("%s: %v", name, ev)
					}
					if _, err := c.ReadMessage(-1); !errors.Is(err, ErrState) {
						t.Errorf("%s: %v", name, err)
					}
				case "unsubscribe":
					must(t, c.Unsubscribe())
				case "error":
					return errors.New("the application's")
				}
				return nil
			}
			must(t, c.Subscribe(topic, callback))
			within(t, name, func() {
				for {
					select {
					case <-called:
						return
					default:
					}
					func() {
						defer func() {
							if r := recover(); r != nil && inside != "panic" {
								t.Errorf("%s: %v", name, r)
							}
						}()
						if !byChannel {
							c.Poll(50)
							return
						}
						select {
						case <-c.Events():
						case <-called:
						}
					}()
				}
			})
			if inside == "panic" || inside == "error" || inside == "poll" {
				// The consumer still works.
				if byChannel {
					within(t, name, func() {
						for range c.Events() {
							break
						}
					})
				} else {
					next(t, c)
				}
			}
			within(t, name+": Close", func() {
				err := c.Close()
				if inside == "close" {
					wantCode(t, err, ErrState)
				} else {
					must(t, err)
				}
			})
			if byChannel {
				within(t, name+": the channel's end", func() {
					for range c.Events() {
					}
				})
			}
			other := testConsumer(t, b, topic, nil)
			must(t, other.Subscribe(topic, nil))
			if m := next(t, other); string(m.Value) != "v0" {
				t.Errorf("%s: the next one got %v", name, m)
			}
			must(t, other.Close())
		}
	}
}

// A callback that calls Close from within Close, or panics there, leaves a closed consumer.
func TestRebalanceCallbackWithinClose(t *testing.T) {
	b := testBroker(t)
	fill(t, testProducer(t, b, nil), "t", 0, 0, 1)
	for _, panics := range []bool{false, true} {
		c, err := NewConsumer(&ConfigMap{"bootstrap.servers": b.BootstrapServers(),
			"group.id": fmt.Sprint("g", panics), "auto.offset.reset": "earliest"})
		must(t, err)
		revoked := 0
		must(t, c.Subscribe("t", func(c *Consumer, ev Event) error {
			if _, ok := ev.(RevokedPartitions); ok {
				revoked++
				wantCode(t, c.Close(), ErrState)
				if panics {
					panic("the application's")
				}
			}
			return nil
		}))
		next(t, c)
		within(t, "Close", func() {
			defer func() {
				if (recover() != nil) != panics {
					t.Error("the panic did not come through, or came from nowhere")
				}
			}()
			must(t, c.Close())
		})
		if revoked != 1 || !c.IsClosed() {
			t.Errorf("called %d times, closed %v", revoked, c.IsClosed())
		}
		wantCode(t, c.Close(), ErrState)
	}
}

// Close on one goroutine, while the callback takes partitions on another one: it sees them go,
// once.
func TestCloseWhileTheCallbackRuns(t *testing.T) {
	b := testBroker(t)
	fill(t, testProducer(t, b, nil), "t", 0, 0, 1)
	for _, assigns := range []bool{true, false} {
		c, err := NewConsumer(&ConfigMap{"bootstrap.servers": b.BootstrapServers(),
			"group.id": fmt.Sprint("g", assigns)})
		must(t, err)
		running := make(chan bool)
		var revoked atomic.Int32
		must(t, c.Subscribe("t", func(c *Consumer, ev Event) error {
			assigned, ok := ev.(AssignedPartitions)
			if !ok {
				revoked.Add(1)
				return nil
			}
			if assigns {
				must(t, c.Assign(assigned.Partitions))
			}
			close(running)
			for !c.closing.Load() {
				runtime.Gosched()
			}
			return nil
		}))
		polled := make(chan bool)
		go func() {
			defer close(polled)
			for !c.IsClosed() {
				c.Poll(10)
			}
		}()
		<-running
		within(t, "Close", func() { must(t, c.Close()) })
		<-polled
		if n := revoked.Load(); n != 1 {
			t.Errorf("assigns %v: it saw its partitions go %d times", assigns, n)
		}
	}
}

// A closed delivery channel loses its reports. An unread one blocks neither Close nor a timed
// Flush.
func TestDeliveryChannelsThatAreClosedOrNotRead(t *testing.T) {
	b := testBroker(t)
	p := testProducer(t, b, ConfigMap{"go.logs.channel.enable": true})
	closed := make(chan Event, 1)
	close(closed)
	for i := range 3 {
		must(t, p.Produce(&Message{TopicPartition: to("t", 0), Value: []byte{byte(i)}}, closed))
	}
	if left := p.Flush(int(testTimeout / time.Millisecond)); left != 0 {
		t.Fatal(left)
	}
	good := make(chan Event, 1)
	must(t, p.Produce(&Message{TopicPartition: to("t", 0)}, good))
	if m := (<-good).(*Message); m.TopicPartition.Error != nil || m.TopicPartition.Offset != 3 {
		t.Error(m)
	}
	if line := <-p.Logs(); !strings.Contains(line.Message, "delivery channel is closed") {
		t.Error(line)
	}
	// Refused by the library, reported by another way.
	must(t, p.Produce(&Message{TopicPartition: to("no such topic", 0)}, closed))
	unread := make(chan Event)
	must(t, p.Produce(&Message{TopicPartition: to("t", 0)}, unread))
	for i := range 3 {
		must(t, p.Produce(&Message{TopicPartition: to("t", 0), Opaque: i}, good))
		if i > 0 {
			must(t, p.Produce(&Message{TopicPartition: to("t", 0), Opaque: i}, unread))
		}
	}
	for i := range 3 {
		if m := (<-good).(*Message); m.Opaque != i {
			t.Error("in place of", i, m.Opaque)
		}
	}
	within(t, "Flush", func() {
		// A message still counts for a moment after its report has been received.
		for p.Len() > 3 {
			time.Sleep(time.Millisecond)
		}
		if left := p.Flush(50); left != 3 {
			t.Errorf("%d are left of 3 reports that nobody read", left)
		}
	})
	// Backlogged reports stay in order.
	for _, want := range []any{nil, 1} {
		if m := (<-unread).(*Message); m.Opaque != want {
			t.Error("in place of", want, m.Opaque)
		}
	}
	within(t, "Close", p.Close)
}

// Connection errors arrive as Error events.
func TestProducerReportsUnreachableBrokers(t *testing.T) {
	must(t, SetLogLevel(LogOff))
	defer SetLogLevel(LogWarnings)
	p, err := NewProducer(&ConfigMap{"bootstrap.servers": refusingAddress(t)})
	must(t, err)
	defer p.Close()
	events := p.Events()
	must(t, p.Produce(&Message{TopicPartition: to("t", 0)}, nil))
	var codes []ErrorCode
	for len(codes) < 2 {
		select {
		case ev := <-events:
			codes = append(codes, ev.(Error).Code())
		case <-time.After(testTimeout):
			t.Fatal(codes)
		}
	}
	if codes[0] != ErrTransport || codes[1] != ErrAllBrokersDown {
		t.Error(codes)
	}
}

func TestAMisspeltGroupIDIsNamed(t *testing.T) {
	_, err := NewConsumer(&ConfigMap{"bootstrap.servers": refusingAddress(t), "groupid": "g"})
	wantCode(t, err, ErrInvalidArg)
	if !strings.Contains(err.Error(), "groupid") || !strings.Contains(err.Error(), "group.id") {
		t.Error(err)
	}
	_, err = NewConsumer(&ConfigMap{"bootstrap.servers": refusingAddress(t)})
	wantCode(t, err, ErrInvalidArg)
}

// A producer and a consumer are closed while goroutines are in all their calls.
func TestCloseUnderLoad(t *testing.T) {
	b := testBroker(t)
	fill(t, testProducer(t, b, nil), "load", 0, 0, 100)
	run := func(what string, calls []func(), stop func()) {
		var ready, all sync.WaitGroup
		var done atomic.Bool
		for k := range 2 * len(calls) {
			ready.Add(1)
			all.Go(func() {
				for n := 0; !done.Load(); n++ {
					calls[k%len(calls)]()
					if n == 3 {
						ready.Done()
					}
				}
				for range 3 {
					calls[k%len(calls)]() // and closed
				}
			})
		}
		within(t, what+": some calls", ready.Wait)
		within(t, what+": Close", stop)
		done.Store(true)
		within(t, what+": the calls", all.Wait)
	}
	for range 3 {
		p, err := NewProducer(&ConfigMap{"bootstrap.servers": b.BootstrapServers()})
		must(t, err)
		events := p.Events()
		go func() {
			for range events {
			}
		}()
		message := &Message{TopicPartition: to("load", 0), Value: make([]byte, 100)}
		run("producer", []func(){
			func() { p.Produce(message, nil); time.Sleep(50 * time.Microsecond) },
			func() { p.Produce(message, make(chan Event, 1)); time.Sleep(50 * time.Microsecond) },
			func() { p.Flush(1) },
			func() { p.Len() },
			func() { p.GetMetadata(nil, true, 100) },
			func() { p.Purge(PurgeQueue | PurgeInFlight) },
			func() {
				ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
				defer cancel()
				p.ProduceSync(ctx, message)
			},
		}, p.Close)
		c, err := NewConsumer(&ConfigMap{"bootstrap.servers": b.BootstrapServers(), "group.id": "load",
			"auto.offset.reset": "earliest"})
		must(t, err)
		must(t, c.Subscribe("load", func(*Consumer, Event) error { return nil }))
		one := []TopicPartition{at("load", 0, 0)}
		run("consumer", []func(){
			func() { c.Poll(1) },
			func() { c.ReadMessage(time.Millisecond) },
			func() { c.Commit() },
			func() { c.Assignment() },
			func() { c.Pause(one); c.Resume(one) },
			func() { c.Position(one) },
			func() { c.Committed(one, 100) },
			func() { c.SeekPartitions(one) },
		}, func() { must(t, c.Close()) })
	}
}

// A signal ends no call early and loses nothing: SIGURG is Go's own for pre-emption, SIGPROF that
// of its profiler.
func TestSignalsUnderLoad(t *testing.T) {
	b := testBroker(t)
	testTopic(t, b, "signals", 1)
	p, c := testProducer(t, b, nil), testConsumer(t, b, "signals", nil)
	if err := pprof.StartCPUProfile(&strings.Builder{}); err != nil {
		t.Log("not profiled:", err)
	} else {
		defer pprof.StopCPUProfile()
	}
	var done atomic.Bool
	defer done.Store(true)
	go func() {
		for !done.Load() {
			syscall.Kill(os.Getpid(), syscall.SIGURG)
			time.Sleep(200 * time.Microsecond)
		}
	}()
	const n = 20_000
	must(t, c.Subscribe("signals", nil))
	go func() {
		for i := range n {
			if err := p.ProduceContext(context.Background(),
				&Message{TopicPartition: to("signals", 0), Value: strconv.AppendInt(nil, int64(i), 10)},
				nil); err != nil {
				t.Error(err)
				return
			}
		}
		p.Flush(int(testTimeout / time.Millisecond))
	}()
	for i := range n {
		if m := next(t, c); string(m.Value) != strconv.Itoa(i) {
			t.Fatalf("%s at %d", m.Value, i)
		}
	}
}

// Clients have no finalizers, because their goroutines or group membership may still be active. An
// unreferenced client keeps working.
func TestUnclosedClientsSurviveGC(t *testing.T) {
	b := testBroker(t)
	for i := range 20 {
		p, err := NewProducer(&ConfigMap{"bootstrap.servers": b.BootstrapServers()})
		must(t, err)
		must(t, p.Produce(&Message{TopicPartition: to("dropped", 0), Value: []byte{byte(i)}}, nil))
		_, err = NewConsumer(&ConfigMap{"bootstrap.servers": b.BootstrapServers(), "group.id": "dropped"})
		must(t, err)
		_, err = NewAdminClient(&ConfigMap{"bootstrap.servers": b.BootstrapServers()})
		must(t, err)
		p = nil
		runtime.GC()
	}
	// Their messages are delivered.
	c := testConsumer(t, b, "reader", nil)
	must(t, c.Subscribe("dropped", nil))
	for range 20 {
		next(t, c)
	}
}
