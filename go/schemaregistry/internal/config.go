// Package internal has what the clients of a schema registry hold in common: their properties, how
// they log in, and how a request travels.
package internal

import (
	"net/http"
	"reflect"
	"slices"
)

// ClientConfig has the properties of a client. schemaregistry.NewConfig fills in the defaults.
type ClientConfig struct {
	// SchemaRegistryURL is the address; several with commas hold the same.
	SchemaRegistryURL string

	// BasicAuthUserInfo is name:password.
	BasicAuthUserInfo string
	// BasicAuthCredentialsSource is URL, USER_INFO or SASL_INHERIT. Where it is empty, what
	// BasicAuthUserInfo or the address has is used.
	BasicAuthCredentialsSource string

	// SaslMechanism, SaslUsername and SaslPassword are for SASL_INHERIT: those of the Kafka client.
	SaslMechanism string
	SaslUsername  string
	SaslPassword  string

	// BearerAuthToken is the token of STATIC_TOKEN.
	BearerAuthToken string
	// BearerAuthCredentialsSource is STATIC_TOKEN, OAUTHBEARER or CUSTOM.
	BearerAuthCredentialsSource string
	// BearerAuthLogicalCluster is the registry that a token is for.
	BearerAuthLogicalCluster string
	// BearerAuthIdentityPoolID is a pool, or several with commas.
	BearerAuthIdentityPoolID string
	// BearerAuthIssuerEndpointURL is where OAUTHBEARER gets tokens, with the next three.
	BearerAuthIssuerEndpointURL string
	BearerAuthClientID          string
	BearerAuthClientSecret      string
	BearerAuthScopes            []string
	// BearerAuthUAMIEndpointURL and BearerAuthUAMIEndpointQuery are accepted: see docs/guides/schemas.md.
	BearerAuthUAMIEndpointURL   string
	BearerAuthUAMIEndpointQuery string
	// AuthenticationHeaderProvider is the program's own login, for CUSTOM.
	AuthenticationHeaderProvider AuthenticationHeaderProvider

	// SslCertificateLocation and SslKeyLocation are the client's own certificate, as PEM.
	SslCertificateLocation string
	SslKeyLocation         string
	// SslCaLocation is a file of the authorities to trust in place of the machine's.
	SslCaLocation string
	// SslDisableEndpointVerification trusts whoever answers.
	SslDisableEndpointVerification bool

	// ConnectionTimeoutMs is for a connection, RequestTimeoutMs for one attempt; 0 is without end.
	ConnectionTimeoutMs int
	RequestTimeoutMs    int
	// CacheCapacity is how many schemas of each kind are remembered; 0 is all.
	CacheCapacity int
	// CacheLatestTTLSecs is how long a latest version is believed to be one; 0 is for good.
	CacheLatestTTLSecs int

	// MaxRetries is how many attempts follow the first.
	MaxRetries int
	// RetriesWaitMs is the longest wait before the first of them, RetriesMaxWaitMs before any.
	RetriesWaitMs    int
	RetriesMaxWaitMs int

	// HTTPClient is used in place of one that is made from the fields above.
	HTTPClient *http.Client
}

// ConfigsEqual tells whether two clients would ask the same registry as the same user.
func ConfigsEqual(a, b *ClientConfig) bool {
	return slices.Equal(a.BearerAuthScopes, b.BearerAuthScopes) && a.who() == b.who() &&
		same(a.AuthenticationHeaderProvider, b.AuthenticationHeaderProvider)
}

// same compares two logins of the program's own, which may be of a type that cannot be compared.
func same(a, b AuthenticationHeaderProvider) bool {
	if a == nil || b == nil {
		return a == b
	}
	return reflect.ValueOf(a).Comparable() && reflect.ValueOf(b).Comparable() && a == b
}

func (c *ClientConfig) who() [19]string {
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
