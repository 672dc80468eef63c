//go:build cgo

package kafka

import (
	"context"
	"errors"
	"testing"
	"time"
)

// Clients without SASL ignore passwords and reject tokens, as in confluent-kafka-go.
func TestSetCredentials(t *testing.T) {
	b := testBroker(t)
	for _, h := range []interface {
		Handle
		SetSaslCredentials(username, password string) error
	}{testProducer(t, b, nil), testConsumer(t, b, "g", nil), testAdmin(t, b)} {
		must(t, h.SetSaslCredentials("ann", "secret"))
		wantCode(t, h.SetOAuthBearerToken(OAuthBearerToken{TokenValue: "t", Expiration: time.Now().Add(time.Hour), Principal: "ann"}), ErrState)
		wantCode(t, h.SetOAuthBearerTokenFailure("no token"), ErrState)
	}
}

func TestAFatalErrorForTests(t *testing.T) {
	p := testProducer(t, testBroker(t), nil)
	events := p.Events()
	if code := p.TestFatalError(ErrOutOfOrderSequenceNumber, "as if"); code != ErrNoError {
		t.Error(code)
	}
	err := p.GetFatalError()
	wantCode(t, err, ErrOutOfOrderSequenceNumber)
	if !err.(Error).IsFatal() || (<-events).(Error) != err.(Error) {
		t.Error(err)
	}
	wantCode(t, p.Produce(&Message{TopicPartition: to("t", 0)}, nil), ErrFatal)
	if code := p.TestFatalError(ErrFail, ""); code != ErrPrevInProgress {
		t.Error(code)
	}
}

// A fenced member gets one error event, and later calls fail with ErrFatal.
func TestFencedStaticMemberFails(t *testing.T) {
	b := testBroker(t)
	conf := ConfigMap{"group.instance.id": "i", "heartbeat.interval.ms": 50, "enable.auto.commit": false}
	first, second := testConsumer(t, b, "g", conf), testConsumer(t, b, "g", conf)
	p := testProducer(t, b, nil)
	must(t, p.Produce(&Message{TopicPartition: to("t", 0)}, nil))
	p.Flush(int(testTimeout.Milliseconds()))
	for _, c := range []*Consumer{first, second} {
		must(t, c.Subscribe("t", nil))
		if _, err := c.ReadMessage(testTimeout); err != nil {
			t.Fatal(err)
		}
	}
	_, err := first.ReadMessage(testTimeout)
	wantCode(t, err, ErrFencedInstanceID)
	_, committing := first.Commit()
	for _, err := range []error{first.Subscribe("t", nil), committing} {
		wantCode(t, err, ErrFatal)
		if !errors.Is(err, ErrFencedInstanceID) {
			t.Errorf("%v does not tell why", err)
		}
	}
}

func TestTheClustersIdFromEachClient(t *testing.T) {
	b := testBroker(t)
	want, err := testAdmin(t, b).ClusterID(context.Background())
	must(t, err)
	fromProducer, err := testProducer(t, b, nil).ClusterID(context.Background())
	must(t, err)
	fromConsumer, err := testConsumer(t, b, "g", nil).ClusterID(context.Background())
	must(t, err)
	if want == "" || fromProducer != want || fromConsumer != want {
		t.Error(want, fromProducer, fromConsumer)
	}
}

func TestUUIDBits(t *testing.T) {
	id := UUID{"AAECAwQFBgcICQoLDA0ODw"}
	if id.GetMostSignificantBits() != 0x0001020304050607 || id.GetLeastSignificantBits() != 0x08090a0b0c0d0e0f || (UUID{}).GetMostSignificantBits() != 0 {
		t.Errorf("%x %x", id.GetMostSignificantBits(), id.GetLeastSignificantBits())
	}
}

// Closed clients return one error value, which programs compare with ==.
func TestClosedClientsReturnOneError(t *testing.T) {
	b := testBroker(t)
	p, c, a := testProducer(t, b, nil), testConsumer(t, b, "g", nil), testAdmin(t, b)
	p.Close()
	must(t, c.Close())
	a.Close()
	_, byAdmin := a.CreateTopics(context.Background(), nil)
	for _, err := range []error{p.Produce(&Message{TopicPartition: to("t", 0)}, nil), c.Subscribe("t", nil), c.Close(), byAdmin, c.SetSaslCredentials("", "")} {
		if err != p.Purge(PurgeQueue) || !errors.Is(err, ErrState) {
			t.Error(err)
		}
	}
}

func TestEmptySubscriptionIsRejected(t *testing.T) {
	b := testBroker(t)
	c := testConsumer(t, b, "g", nil)
	must(t, c.Subscribe("kept", nil))
	wantCode(t, c.SubscribeTopics(nil, nil), ErrInvalidArg)
	if topics, err := c.Subscription(); err != nil || len(topics) != 1 {
		t.Error(topics, err)
	}
}

// A negative timeout lasts until all is delivered, and does not wait forever for an unread report.
func TestFlushWithoutTimeout(t *testing.T) {
	b := testBroker(t)
	p := testProducer(t, b, ConfigMap{"linger.ms": 1000})
	events := p.Events()
	for range 3 {
		must(t, p.Produce(&Message{TopicPartition: to("t", PartitionAny)}, nil))
	}
	if left := p.Flush(-1); left != 3 || len(events) != 3 {
		t.Error(left, len(events))
	}
	for range 3 {
		must(t, (<-events).(*Message).TopicPartition.Error)
	}
	if left := p.Flush(-1); left != 0 {
		t.Error(left)
	}
}

// Admin calls end by their context, with its error, whichever of the two clocks was first.
func TestAdminEndsByItsContext(t *testing.T) {
	a, err := NewAdminClient(&ConfigMap{"bootstrap.servers": refusingAddress(t)})
	must(t, err)
	defer a.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if results, err := a.CreateTopics(ctx, []TopicSpecification{{Topic: "t"}}, nil); results != nil || !errors.Is(err, context.DeadlineExceeded) {
		t.Error(results, err)
	}
	// Its own timeout is its own error.
	if _, err := a.DeleteTopics(context.Background(), []string{"t"}, SetAdminRequestTimeout(50*time.Millisecond)); !errors.Is(err, ErrTimedOut) {
		t.Error(err)
	}
	if _, err := a.DeleteTopics(context.Background(), []string{"t"}, SetAdminRequestTimeout(-1)); !errors.Is(err, ErrInvalidArg) {
		t.Error(err)
	}
}

// A metadata request auto-creates its topic for producers and admin clients, but not for consumers.
func TestMetadataAutoCreatesTopics(t *testing.T) {
	b := testBroker(t)
	a := testAdmin(t, b)
	ask := func(h Handle, topic string) {
		t.Helper()
		_, err := h.GetMetadata(&topic, false, int(testTimeout/time.Millisecond))
		must(t, err)
	}
	ask(testProducer(t, b, nil), "producers")
	ask(a, "admins")
	ask(testConsumer(t, b, "g", nil), "consumers")
	all, err := a.GetMetadata(nil, true, int(testTimeout/time.Millisecond))
	must(t, err)
	if _, made := all.Topics["consumers"]; made || len(all.Topics) != 2 {
		t.Error(all.Topics)
	}
}

func TestTokenFailureNeverSchedulesAnImmediateRefresh(t *testing.T) {
	c, err := NewConsumer(&ConfigMap{
		"bootstrap.servers": unresponsiveAddress(t), "group.id": "g",
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanisms": "OAUTHBEARER",
	})
	must(t, err)
	defer c.Close()
	earliest := time.Now().Add(tokenRetry / 2)
	must(t, c.SetOAuthBearerTokenFailure("no token"))
	done := make(chan error, 1)
	go func() {
		var err error
		for range 20_000 {
			err = errors.Join(err, c.SetOAuthBearerTokenFailure("no token"))
		}
		done <- err
	}()
	for len(done) == 0 {
		if at, due := c.tokens.before(earliest); due {
			t.Error("a refresh is scheduled for", at)
			break
		}
	}
	must(t, <-done)
}
