// Package internal implements the schema registry client's configuration, authentication and HTTP
// transport.
package internal

import (
	"net/http"
	"reflect"
	"slices"
)

// ClientConfig holds the settings of a client. schemaregistry.NewConfig fills in the defaults.
type ClientConfig struct {
	// SchemaRegistryURL is one URL, or comma-separated URLs of the same registry.
	SchemaRegistryURL string

	// BasicAuthUserInfo is name:password.
	BasicAuthUserInfo string
	// BasicAuthCredentialsSource is URL, USER_INFO or SASL_INHERIT. If it is empty, credentials
	// come from BasicAuthUserInfo or else the URL.
	BasicAuthCredentialsSource string

	// SaslMechanism, SaslUsername and SaslPassword are the Kafka credentials for SASL_INHERIT.
	SaslMechanism string
	SaslUsername  string
	SaslPassword  string

	// BearerAuthToken is the token of STATIC_TOKEN.
	BearerAuthToken string
	// BearerAuthCredentialsSource is STATIC_TOKEN, OAUTHBEARER or CUSTOM.
	BearerAuthCredentialsSource string
	// BearerAuthLogicalCluster is the registry that a token is for.
	BearerAuthLogicalCluster string
	// BearerAuthIdentityPoolID is a comma-separated list of identity pools.
	BearerAuthIdentityPoolID string
	// BearerAuthIssuerEndpointURL is the token endpoint. It and the next three are for OAUTHBEARER.
	BearerAuthIssuerEndpointURL string
	BearerAuthClientID          string
	BearerAuthClientSecret      string
	BearerAuthScopes            []string
	// The UAMI fields exist for source compatibility only; see docs/guides/schemas.md.
	BearerAuthUAMIEndpointURL   string
	BearerAuthUAMIEndpointQuery string
	// AuthenticationHeaderProvider supplies the credentials for CUSTOM.
	AuthenticationHeaderProvider AuthenticationHeaderProvider

	// SslCertificateLocation and SslKeyLocation are the PEM files of the client certificate (mTLS).
	SslCertificateLocation string
	SslKeyLocation         string
	// SslCaLocation is a PEM file of CA certificates that replaces the system trust store.
	SslCaLocation string
	// SslDisableEndpointVerification disables all verification of the server's certificate.
	SslDisableEndpointVerification bool

	// ConnectionTimeoutMs limits connecting, and RequestTimeoutMs one attempt. 0 means no limit.
	ConnectionTimeoutMs int
	RequestTimeoutMs    int
	// CacheCapacity is the number of entries in each cache. 0 means no limit.
	CacheCapacity int
	// CacheLatestTTLSecs is how long a latest version is cached. 0 means no expiry.
	CacheLatestTTLSecs int

	// MaxRetries is the number of retries after the first attempt.
	MaxRetries int
	// RetriesWaitMs is the maximum backoff before the first retry, and RetriesMaxWaitMs before any.
	RetriesWaitMs    int
	RetriesMaxWaitMs int

	// HTTPClient, if set, replaces the client built from the TLS and timeout fields.
	HTTPClient *http.Client
}

// ConfigsEqual reports whether two configurations have the same registry and credentials.
func ConfigsEqual(a, b *ClientConfig) bool {
	return slices.Equal(a.BearerAuthScopes, b.BearerAuthScopes) && a.identity() == b.identity() &&
		sameProvider(a.AuthenticationHeaderProvider, b.AuthenticationHeaderProvider)
}

// sameProvider compares two providers, whose types may not be comparable.
func sameProvider(a, b AuthenticationHeaderProvider) bool {
	if a == nil || b == nil {
		return a == b
	}
	return reflect.ValueOf(a).Comparable() && reflect.ValueOf(b).Comparable() && a == b
}

func (c *ClientConfig) identity() [19]string {
	verified := "verified"
	if c.SslDisableEndpointVerification {
		verified = ""
	}
	return [...]string{
		c.SchemaRegistryURL, c.BasicAuthUserInfo, c.BasicAuthCredentialsSource,
		c.SaslMechanism, c.SaslUsername, c.SaslPassword,
		c.BearerAuthToken, c.BearerAuthCredentialsSource, c.BearerAuthLogicalCluster,
		c.BearerAuthIdentityPoolID, c.BearerAuthIssuerEndpointURL, c.BearerAuthClientID,
		c.BearerAuthClientSecret, c.BearerAuthUAMIEndpointURL, c.BearerAuthUAMIEndpointQuery,
		c.SslCertificateLocation, c.SslKeyLocation, c.SslCaLocation, verified,
	}
}
