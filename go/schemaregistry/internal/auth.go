package internal

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// AuthenticationHeaderProvider supplies credentials before each request. The identity pool and
// logical cluster may be empty.
type AuthenticationHeaderProvider interface {
	GetAuthenticationHeader() (string, error)
	GetIdentityPoolID() (string, error)
	GetLogicalCluster() (string, error)
}

// staticAuth provides constant credentials.
type staticAuth struct{ header, pool, cluster string }

func (f staticAuth) GetAuthenticationHeader() (string, error) { return f.header, nil }
func (f staticAuth) GetIdentityPoolID() (string, error)       { return f.pool, nil }
func (f staticAuth) GetLogicalCluster() (string, error)       { return f.cluster, nil }

func basic(name, password string) AuthenticationHeaderProvider {
	both := base64.StdEncoding.EncodeToString([]byte(name + ":" + password))
	return staticAuth{header: "Basic " + both}
}

// newAuthProvider returns the configured provider, or nil for anonymous access. at is the first
// URL.
func newAuthProvider(
	conf *ClientConfig, at *url.URL, http *http.Client,
) (AuthenticationHeaderProvider, error) {
	if conf.BasicAuthCredentialsSource != "" && conf.BearerAuthCredentialsSource != "" {
		return nil, errors.New("only one of basic.auth.credentials.source and " +
			"bearer.auth.credentials.source can be set")
	}
	if source := conf.BearerAuthCredentialsSource; source != "" {
		return bearer(conf, strings.ToUpper(source), http)
	}
	switch source := strings.ToUpper(conf.BasicAuthCredentialsSource); source {
	case "":
		if conf.BasicAuthUserInfo != "" {
			return userInfo(conf)
		}
		return inURL(at), nil
	case "URL":
		if at.User == nil {
			return nil, errors.New("basic.auth.credentials.source is URL, but the URL has no " +
				"name and password: http://name:password@host")
		}
		return inURL(at), nil
	case "USER_INFO":
		return userInfo(conf)
	case "SASL_INHERIT":
		if strings.EqualFold(conf.SaslMechanism, "GSSAPI") {
			return nil, errors.New("SASL_INHERIT needs a username and password, so it does not support GSSAPI")
		}
		if conf.SaslUsername == "" || conf.SaslPassword == "" {
			return nil, errors.New("SASL_INHERIT needs sasl.username and sasl.password")
		}
		return basic(conf.SaslUsername, conf.SaslPassword), nil
	default:
		return nil, fmt.Errorf("unrecognized value for basic.auth.credentials.source %s: expected "+
			"URL, USER_INFO or SASL_INHERIT", conf.BasicAuthCredentialsSource)
	}
}

func inURL(at *url.URL) AuthenticationHeaderProvider {
	if at.User == nil {
		return nil
	}
	password, _ := at.User.Password()
	return basic(at.User.Username(), password)
}

func userInfo(conf *ClientConfig) (AuthenticationHeaderProvider, error) {
	name, password, ok := strings.Cut(conf.BasicAuthUserInfo, ":")
	if !ok {
		return nil, errors.New("basic.auth.user.info must be name:password")
	}
	return basic(name, password), nil
}

func bearer(
	conf *ClientConfig, source string, http *http.Client,
) (AuthenticationHeaderProvider, error) {
	own := conf.AuthenticationHeaderProvider
	if source == "CUSTOM" {
		if own == nil {
			return nil, errors.New("bearer.auth.credentials.source is CUSTOM, but there is no " +
				"AuthenticationHeaderProvider")
		}
		return own, nil
	}
	if own != nil {
		return nil, fmt.Errorf("an AuthenticationHeaderProvider requires "+
			"bearer.auth.credentials.source CUSTOM, not %s", source)
	}
	auth := staticAuth{pool: conf.BearerAuthIdentityPoolID, cluster: conf.BearerAuthLogicalCluster}
	switch source {
	case "STATIC_TOKEN":
		if conf.BearerAuthToken == "" {
			return nil, missing(source, "bearer.auth.token")
		}
		auth.header = "Bearer " + conf.BearerAuthToken
		return auth, nil
	case "OAUTHBEARER":
		for _, needed := range [][2]string{
			{conf.BearerAuthIssuerEndpointURL, "bearer.auth.issuer.endpoint.url"},
			{conf.BearerAuthClientID, "bearer.auth.client.id"},
			{conf.BearerAuthClientSecret, "bearer.auth.client.secret"},
			{conf.BearerAuthLogicalCluster, "bearer.auth.logical.cluster"},
		} {
			if needed[0] == "" {
				return nil, missing(source, needed[1])
			}
		}
		from := clientcredentials.Config{
			ClientID:     conf.BearerAuthClientID,
			ClientSecret: conf.BearerAuthClientSecret,
			TokenURL:     conf.BearerAuthIssuerEndpointURL,
			Scopes:       conf.BearerAuthScopes,
		}
		lock := make(chan struct{}, 1)
		return &oauthProvider{staticAuth: auth, config: from, http: http, wait: newBackoff(conf), lock: lock}, nil
	case "UAMI":
		return nil, errors.New("bearer.auth.credentials.source UAMI is not supported: use CUSTOM with " +
			"an AuthenticationHeaderProvider that calls azidentity.NewManagedIdentityCredential")
	default:
		return nil, fmt.Errorf("unrecognized value for bearer.auth.credentials.source %s: expected "+
			"STATIC_TOKEN, OAUTHBEARER or CUSTOM", conf.BearerAuthCredentialsSource)
	}
}

func missing(source, name string) error {
	return fmt.Errorf("bearer.auth.credentials.source %s needs %s", source, name)
}

// renewAt is the fraction of a token's lifetime after which it is refreshed.
const renewAt = 0.8

// oauthProvider fetches tokens with the OAuth client credentials grant.
type oauthProvider struct {
	staticAuth
	config clientcredentials.Config
	http   *http.Client
	wait   backoff

	// lock guards the fields below. It is a channel so that a context can cancel the wait.
	lock  chan struct{}
	token *oauth2.Token
	renew time.Time
}

func (p *oauthProvider) GetAuthenticationHeader() (string, error) {
	return p.authorization(context.Background())
}

// authorization fetches or refreshes the token. A failed refresh is ignored while the old token is
// valid.
func (p *oauthProvider) authorization(ctx context.Context) (string, error) {
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return "", fmt.Errorf("no token from %s: %w", p.config.TokenURL, ctx.Err())
	}
	if p.token == nil || !p.token.Expiry.IsZero() && !time.Now().Before(p.renew) {
		fetched, err := p.fetch(ctx)
		if err == nil {
			left := time.Until(fetched.Expiry)
			p.token, p.renew = fetched, time.Now().Add(time.Duration(float64(left)*renewAt))
		} else if !p.token.Valid() {
			return "", fmt.Errorf("no token from %s: %w", p.config.TokenURL, err)
		}
	}
	return "Bearer " + p.token.AccessToken, nil
}

func (p *oauthProvider) fetch(ctx context.Context) (token *oauth2.Token, err error) {
	ctx = context.WithValue(ctx, oauth2.HTTPClient, p.http)
	for attempt := 0; ; attempt++ {
		token, err = p.config.Token(ctx)
		if err == nil || attempt >= p.wait.retries && ctx.Err() == nil {
			return token, err
		}
		if p.wait.sleep(ctx, attempt) != nil {
			return nil, contextError(ctx, err)
		}
	}
}
