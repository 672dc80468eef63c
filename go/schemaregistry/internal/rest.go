package internal

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry/rest"
)

const (
	contentType = "application/vnd.schemaregistry.v1+json"
	accepted    = contentType + ", application/vnd.schemaregistry+json, application/json"
	// responseBytesMax limits the size of a response body.
	responseBytesMax = 256 << 20
)

// Service sends requests to a registry, with failover between its URLs.
type Service struct {
	addresses []*url.URL
	http      *http.Client
	auth      AuthenticationHeaderProvider
	wait      backoff
	// first is the index of the URL that responded last. It is tried first.
	first atomic.Int64
}

// NewService validates the configuration without sending a request.
func NewService(conf *ClientConfig) (*Service, error) {
	s := &Service{wait: newBackoff(conf), http: conf.HTTPClient}
	for text := range strings.SplitSeq(conf.SchemaRegistryURL, ",") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		at, err := url.Parse(text)
		if err != nil || at.Scheme != "http" && at.Scheme != "https" || at.Host == "" {
			shown := text[strings.LastIndexByte(text, '@')+1:] // Without a password.
			return nil, fmt.Errorf("invalid schema registry URL %q: it must start with http:// or "+
				"https://", shown)
		}
		s.addresses = append(s.addresses, at)
	}
	if len(s.addresses) == 0 {
		return nil, errors.New("schema.registry.url is missing: pass it to NewConfig")
	}
	if s.http == nil {
		transport, err := transport(conf)
		if err != nil {
			return nil, err
		}
		s.http = &http.Client{Transport: transport, Timeout: ms(conf.RequestTimeoutMs)}
	}
	var err error
	s.auth, err = newAuthProvider(conf, s.addresses[0], s.http)
	for _, at := range s.addresses {
		at.User = nil // Keep credentials out of error messages.
	}
	return s, err
}

// Close closes idle connections.
func (s *Service) Close() { s.http.CloseIdleConnections() }

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func transport(conf *ClientConfig) (*http.Transport, error) {
	secure := &tls.Config{InsecureSkipVerify: conf.SslDisableEndpointVerification}
	if conf.SslCertificateLocation != "" {
		if conf.SslKeyLocation == "" {
			return nil, errors.New("SslCertificateLocation needs SslKeyLocation")
		}
		own, err := tls.LoadX509KeyPair(conf.SslCertificateLocation, conf.SslKeyLocation)
		if err != nil {
			return nil, fmt.Errorf("SslCertificateLocation: %w", err)
		}
		secure.Certificates = []tls.Certificate{own}
	}
	if conf.SslCaLocation != "" {
		text, err := os.ReadFile(conf.SslCaLocation)
		if err != nil {
			return nil, fmt.Errorf("SslCaLocation: %w", err)
		}
		secure.RootCAs = x509.NewCertPool()
		if !secure.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("SslCaLocation: %s has no certificate", conf.SslCaLocation)
		}
	}
	dialer := net.Dialer{Timeout: ms(conf.ConnectionTimeoutMs)}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         dialer.DialContext,
		TLSClientConfig:     secure,
		TLSHandshakeTimeout: ms(conf.ConnectionTimeoutMs),
		ForceAttemptHTTP2:   true,
		IdleConnTimeout:     90 * time.Second,
	}, nil
}

// backoff is capped exponential backoff with full jitter.
type backoff struct {
	retries   int
	base, max time.Duration
}

func newBackoff(conf *ClientConfig) backoff {
	return backoff{conf.MaxRetries, ms(conf.RetriesWaitMs), ms(conf.RetriesMaxWaitMs)}
}

func (b backoff) longest(attempt int) time.Duration {
	longest := b.base
	for ; attempt > 0 && longest < b.max; attempt-- {
		longest *= 2
	}
	return min(longest, b.max)
}

// sleep waits between two attempts. Its error is the context's, which ends the wait.
func (b backoff) sleep(ctx context.Context, attempt int) error {
	if longest := b.longest(attempt); longest > 0 {
		select {
		case <-time.After(rand.N(longest)):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Path escapes and joins URL path segments.
func Path(parts ...any) string {
	var path strings.Builder
	for _, part := range parts {
		path.WriteString("/" + url.PathEscape(fmt.Sprint(part)))
	}
	return path.String()
}

// Do sends a request for a path from Path and decodes the response into out. An error response is a
// *rest.Error. Transient failures are retried on each URL in turn, until the retries or ctx run
// out.
func (s *Service) Do(
	ctx context.Context, method, path string, query url.Values, body, out any,
) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	if len(query) != 0 {
		path += "?" + query.Encode()
	}
	var failed error
	for attempt := 0; ; attempt++ {
		first := int(s.first.Load())
		for i := range s.addresses {
			at := (first + i) % len(s.addresses)
			retriable, err := s.attempt(ctx, s.addresses[at], method, path, text, out)
			if !retriable {
				s.first.Store(int64(at))
				return err
			}
			if ctx.Err() != nil {
				// Otherwise calls with short deadlines would never get past an unresponsive URL.
				s.first.Store(int64((at + 1) % len(s.addresses)))
				return contextError(ctx, cmp.Or(failed, err))
			}
			failed = err
		}
		if attempt >= s.wait.retries {
			return failed
		}
		if s.wait.sleep(ctx, attempt) != nil {
			return contextError(ctx, failed)
		}
	}
}

// contextError wraps ctx.Err(). It includes the last failure only as text, so that callers do not
// mistake it for the registry's final response.
func contextError(ctx context.Context, failed error) error {
	return fmt.Errorf("%w (%v)", ctx.Err(), failed)
}

// attempt sends one request to one URL, and reports whether a failure is retriable.
func (s *Service) attempt(
	ctx context.Context, at *url.URL, method, path string, text []byte, out any,
) (bool, error) {
	address := strings.TrimRight(at.String(), "/") + path
	request, err := http.NewRequestWithContext(ctx, method, address, nil)
	if err != nil {
		return false, err
	}
	if text != nil {
		request.Body = io.NopCloser(bytes.NewReader(text))
		request.GetBody = func() (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(text)), nil
		}
		request.ContentLength = int64(len(text))
		request.Header.Set("Content-Type", contentType)
	}
	_, version := kafka.LibraryVersion()
	request.Header.Set("Accept", accepted)
	request.Header.Set("Confluent-Accept-Unknown-Properties", "true")
	request.Header.Set("Confluent-Client-Version", "go/"+version)
	if err := s.authenticate(ctx, request.Header); err != nil {
		return false, err
	}
	response, err := s.http.Do(request)
	if err != nil {
		return true, fmt.Errorf("cannot reach the schema registry: %w", err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax+1))
	if err != nil {
		return true, fmt.Errorf("cannot read the schema registry's response: %w", err)
	}
	if len(body) > responseBytesMax {
		return false, fmt.Errorf("the schema registry's response exceeds %d bytes",
			responseBytesMax)
	}
	if response.StatusCode < 200 || response.StatusCode > 299 {
		return isRetriable(response.StatusCode), parseError(response.StatusCode, body, at)
	}
	if out == nil || len(body) == 0 {
		return false, nil
	}
	if err := json.Unmarshal(body, out); err != nil {
		return false, fmt.Errorf("%s %s: cannot decode the response: %w (is there a schema registry "+
			"at %s?)", method, path, err, at)
	}
	return false, nil
}

func (s *Service) authenticate(ctx context.Context, header http.Header) error {
	if s.auth == nil {
		return nil
	}
	authorization := s.auth.GetAuthenticationHeader
	if tokens, ok := s.auth.(*oauthProvider); ok { // The only built-in provider that blocks.
		authorization = func() (string, error) { return tokens.authorization(ctx) }
	}
	for name, get := range map[string]func() (string, error){
		"Authorization":              authorization,
		"Confluent-Identity-Pool-Id": s.auth.GetIdentityPoolID,
		"Target-Sr-Cluster":          s.auth.GetLogicalCluster,
	} {
		value, err := get()
		if err != nil {
			return err
		}
		if value != "" {
			header.Set(name, value)
		}
	}
	return nil
}

// isRetriable reports whether an HTTP status is transient.
func isRetriable(status int) bool {
	switch status {
	case 408, 429, 500, 502, 503, 504:
		return true
	}
	return false
}

func parseError(status int, body []byte, at *url.URL) *rest.Error {
	failure := &rest.Error{}
	if json.Unmarshal(body, failure) != nil || failure.Message == "" {
		text := strings.TrimSpace(string(body[:min(len(body), 500)]))
		failure.Message = fmt.Sprintf("%s %s (is there a schema registry at %s?)",
			http.StatusText(status), text, at)
	}
	if failure.Code == 0 {
		failure.Code = status
	}
	failure.Status = status
	return failure
}
