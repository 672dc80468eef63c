//go:build cgo

package kafka

import (
	"strings"
	"sync/atomic"
	"time"
)

const (
	// tokenRetry is the delay before another refresh after SetOAuthBearerTokenFailure.
	tokenRetry = 10 * time.Second
	// tokenCheckInterval is how often a producer checks whether a refresh is due.
	tokenCheckInterval = 100 * time.Millisecond
	// tokenLifetimeMax keeps the arithmetic from overflowing for a token that never expires.
	tokenLifetimeMax = 50 * 365 * 24 * time.Hour
)

// tokenRefresher schedules OAuthBearerTokenRefresh events: at startup, and after 80% of each
// token's lifetime.
type tokenRefresher struct {
	config string
	next   atomic.Int64 // Unix nanoseconds; 0 if no refresh is scheduled
}

func (t *tokenRefresher) start(s *settings) error {
	unsigned, err := s.isTrue("enable.sasl.oauthbearer.unsecure.jwt", false)
	if err != nil {
		return err
	}
	mechanism := s.props["sasl.mechanisms"] + s.props["sasl.mechanism"]
	sasl := strings.HasPrefix(strings.ToLower(s.props["security.protocol"]), "sasl")
	t.config = s.props["sasl.oauthbearer.config"]
	if sasl && !unsigned && strings.EqualFold(mechanism, "OAUTHBEARER") {
		t.next.Store(time.Now().UnixNano())
	}
	return nil
}

// before returns the time of the next refresh, and whether it is due by then.
func (t *tokenRefresher) before(then time.Time) (time.Time, bool) {
	next := t.next.Load()
	return time.Unix(0, next), next != 0 && next <= then.UnixNano()
}

// due returns an event if a refresh is due. The application's response schedules the next one.
func (t *tokenRefresher) due() (OAuthBearerTokenRefresh, bool) {
	next := t.next.Load()
	refreshDue := next != 0 && next <= time.Now().UnixNano() && t.next.CompareAndSwap(next, 0)
	return OAuthBearerTokenRefresh{Config: t.config}, refreshDue
}

func (t *tokenRefresher) scheduleRefresh(expires time.Time) {
	t.next.Store(time.Now().Add(min(time.Until(expires), tokenLifetimeMax) * 4 / 5).UnixNano())
}

func (t *tokenRefresher) scheduleRetry() { t.next.Store(time.Now().Add(tokenRetry).UnixNano()) }

// runTokens emits a producer's refresh events, once the application has called Events().
func (p *Producer) runTokens() {
	ticker := time.NewTicker(tokenCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-p.done:
			return
		case <-ticker.C:
		}
		p.mu.Lock()
		if p.events != nil {
			if ev, refreshDue := p.tokens.due(); refreshDue {
				p.queueEventLocked(ev)
			}
		}
		p.mu.Unlock()
	}
}
