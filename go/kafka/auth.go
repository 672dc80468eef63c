//go:build cgo

// Updating the SASL credentials of a running client.

package kafka

import (
	"strconv"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// OAuthBearerToken is a token for SASL/OAUTHBEARER authentication.
type OAuthBearerToken struct {
	TokenValue string
	// Expiration must be in the future.
	Expiration time.Time
	Principal  string
	Extensions map[string]string
}

// setToken sets the token for new connections, and schedules its refresh.
func setToken(closed bool, handle uint64, refresher *tokenRefresher, t OAuthBearerToken) error {
	if closed {
		return errClosed
	}
	props := []cabi.Property{{Name: "token", Value: t.TokenValue}, {Name: "expires.ms", Value: strconv.FormatInt(t.Expiration.UnixMilli(), 10)}}
	for name, value := range t.Extensions {
		props = append(props, cabi.Property{Name: "extension." + name, Value: value})
	}
	err := check(cabi.SetCredentials(handle, props))
	if err == nil {
		refresher.scheduleRefresh(t.Expiration)
	}
	return err
}

// setTokenFailure keeps the previous token and schedules another refresh event.
func setTokenFailure(closed bool, handle uint64, refresher *tokenRefresher) error {
	// The empty token has expired. With the real refresher, a concurrent poll could see a refresh
	// that is due before the retry is scheduled.
	err := setToken(closed, handle, new(tokenRefresher), OAuthBearerToken{})
	if err == nil {
		refresher.scheduleRetry()
	}
	return err
}

func setCredentials(closed bool, handle uint64, username, password string) error {
	if closed {
		return errClosed
	}
	return check(cabi.SetCredentials(handle, []cabi.Property{{Name: "sasl.username", Value: username}, {Name: "sasl.password", Value: password}}))
}

// SetOAuthBearerToken sets the token for new connections. It returns ErrState unless
// sasl.mechanisms is OAUTHBEARER.
func (p *Producer) SetOAuthBearerToken(oauthBearerToken OAuthBearerToken) error {
	return setToken(p.IsClosed(), p.handle, &p.tokens, oauthBearerToken)
}

// SetOAuthBearerTokenFailure reports that no token could be obtained. It returns ErrState unless
// sasl.mechanisms is OAUTHBEARER.
func (p *Producer) SetOAuthBearerTokenFailure(errstr string) error {
	return setTokenFailure(p.IsClosed(), p.handle, &p.tokens)
}

// SetSaslCredentials sets the PLAIN or SCRAM credentials for new connections. Other mechanisms
// ignore them.
func (p *Producer) SetSaslCredentials(username, password string) error {
	return setCredentials(p.IsClosed(), p.handle, username, password)
}

// SetOAuthBearerToken sets the token for new connections. It returns ErrState unless
// sasl.mechanisms is OAUTHBEARER.
func (c *Consumer) SetOAuthBearerToken(oauthBearerToken OAuthBearerToken) error {
	return setToken(c.IsClosed(), c.handle, &c.tokens, oauthBearerToken)
}

// SetOAuthBearerTokenFailure reports that no token could be obtained. It returns ErrState unless
// sasl.mechanisms is OAUTHBEARER.
func (c *Consumer) SetOAuthBearerTokenFailure(errstr string) error {
	return setTokenFailure(c.IsClosed(), c.handle, &c.tokens)
}

// SetSaslCredentials sets the PLAIN or SCRAM credentials for new connections. Other mechanisms
// ignore them.
func (c *Consumer) SetSaslCredentials(username, password string) error {
	return setCredentials(c.IsClosed(), c.handle, username, password)
}

// SetOAuthBearerToken sets the token for new connections. It returns ErrState unless
// sasl.mechanisms is OAUTHBEARER.
func (a *AdminClient) SetOAuthBearerToken(oauthBearerToken OAuthBearerToken) error {
	return setToken(a.IsClosed(), a.handle, new(tokenRefresher), oauthBearerToken)
}

// SetOAuthBearerTokenFailure reports that no token could be obtained. It returns ErrState unless
// sasl.mechanisms is OAUTHBEARER.
func (a *AdminClient) SetOAuthBearerTokenFailure(errstr string) error {
	return setTokenFailure(a.IsClosed(), a.handle, new(tokenRefresher))
}

// SetSaslCredentials sets the PLAIN or SCRAM credentials for new connections. Other mechanisms
// ignore them.
func (a *AdminClient) SetSaslCredentials(username, password string) error {
	return setCredentials(a.IsClosed(), a.handle, username, password)
}
