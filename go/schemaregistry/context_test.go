package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/wellhead-io/wellhead/go/schemaregistry/rest"
)

// testTimeout is far longer than any expected wait, and foreverMs than any test.
const (
	testTimeout = time.Minute
	foreverMs   = 1000 * 60 * 60 * 24 * 20
)

// hangsOnFirstRequest starts a server that signals its first request and never responds to it.
func hangsOnFirstRequest(t *testing.T, response string) (url string, asked <-chan struct{}) {
	var requests atomic.Int32
	first := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if requests.Add(1) == 1 {
			close(first)
			<-t.Context().Done()
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, response)
	}))
	t.Cleanup(server.Close)
	return server.URL, first
}

// clientWithoutTimeouts makes a client whose requests and pauses only a context ends.
func clientWithoutTimeouts(t *testing.T, conf *Config) Client {
	t.Helper()
	conf.RequestTimeoutMs = foreverMs
	conf.RetriesWaitMs, conf.RetriesMaxWaitMs = foreverMs, foreverMs
	c, err := NewClient(conf)
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

// fetchAsync requests a schema on a new goroutine.
func fetchAsync(ctx context.Context, c Client, id int) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := WithContext(ctx, c).GetBySubjectAndID("", id)
		done <- err
	}()
	return done
}

func await[T any](t *testing.T, from <-chan T) T {
	t.Helper()
	select {
	case value := <-from:
		return value
	case <-time.After(testTimeout):
		t.Fatal("it still waits")
		panic("not reached")
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

// watched is a context that signals the first call of Done.
type watched struct {
	context.Context
	once  sync.Once
	waits chan struct{}
}

func watch(ctx context.Context) *watched {
	return &watched{Context: ctx, waits: make(chan struct{})}
}

func (w *watched) Done() <-chan struct{} {
	w.once.Do(func() { close(w.waits) })
	return w.Context.Done()
}

func TestAContextEndsARequest(t *testing.T) {
	url, requests := hangsOnFirstRequest(t, `{"schema":"\"int\""}`)
	c := clientWithoutTimeouts(t, NewConfig(url))
	ctx, cancel := context.WithCancel(t.Context())
	call := fetchAsync(ctx, c, 1)
	await(t, requests)
	cancel()
	wantError(t, await(t, call), context.Canceled)

	// The original client still works. The cancelled one shares its cache, but sends no requests.
	_, err := c.GetBySubjectAndID("", 1)
	must(t, err)
	must(t, await(t, fetchAsync(ctx, c, 1)))
	wantError(t, await(t, fetchAsync(ctx, c, 2)), context.Canceled)
}

func TestFailoverAfterCancel(t *testing.T) {
	silent, requests := hangsOnFirstRequest(t, `{}`)
	other, seen := fakeRegistry(t, 200, `{}`)
	c := clientWithoutTimeouts(t, NewConfig(silent+","+other))
	ctx, cancel := context.WithCancel(t.Context())
	call := fetchAsync(ctx, c, 1)
	await(t, requests)
	cancel()
	wantError(t, await(t, call), context.Canceled)
	equal(t, seen(), []string{})
	must(t, await(t, fetchAsync(t.Context(), c, 1)))
	equal(t, seen(), []string{"GET /schemas/ids/1"})
}

func withTokens(url, issuer string) *Config {
	conf := NewConfig(url)
	conf.BearerAuthCredentialsSource, conf.BearerAuthIssuerEndpointURL = "OAUTHBEARER", issuer
	conf.BearerAuthClientID, conf.BearerAuthClientSecret = "id", "secret"
	conf.BearerAuthLogicalCluster = "cluster"
	return conf
}

func TestADeadlineEndsThePauseBetweenAttempts(t *testing.T) {
	busy, _ := fakeRegistry(t, 503, `{"error_code":503,"message":"busy"}`)
	for name, conf := range map[string]*Config{
		"registry": NewConfig(busy), "tokens": withTokens(busy, busy),
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			err := await(t, fetchAsync(ctx, clientWithoutTimeouts(t, conf), 1))
			wantError(t, err, context.DeadlineExceeded)
			if restErr := new(rest.Error); errors.As(err, &restErr) {
				t.Fatalf("%v passes for a refusal", err)
			}
		})
	}
}

// Callers that share a request are each cancelled only by their own context.
func TestCancelDoesNotAffectOtherCallers(t *testing.T) {
	for _, what := range []string{"schema", "token"} {
		t.Run(what, func(t *testing.T) {
			url, requests := hangsOnFirstRequest(t, `{"access_token":"t","schema":"\"int\""}`)
			conf, id := NewConfig(url), 1
			if what == "token" {
				conf, id = withTokens(url, url), 2 // Another schema: only the token is shared.
			}
			c := clientWithoutTimeouts(t, conf)
			firstCtx, cancelFirst := context.WithCancel(t.Context())
			first := fetchAsync(firstCtx, c, 1)
			await(t, requests)

			ctx, cancel := context.WithCancel(t.Context())
			hastyCtx, lastCtx := watch(ctx), watch(t.Context())
			hasty := fetchAsync(hastyCtx, c, id)
			await(t, hastyCtx.waits)
			cancel()
			wantError(t, await(t, hasty), context.Canceled)

			last := fetchAsync(lastCtx, c, id)
			await(t, lastCtx.waits)
			cancelFirst()
			wantError(t, await(t, first), context.Canceled)
			must(t, await(t, last))
		})
	}
}

func TestAClientThatNeverWaitsTakesAContextToo(t *testing.T) {
	c := clientOf(t, NewConfig("mock://"))
	id, err := WithContext(t.Context(), c).Register("s", SchemaInfo{Schema: `"int"`}, false)
	must(t, err)
	must(t, await(t, fetchAsync(t.Context(), c, id)))
}
