package schemaregistry

import (
	"strings"

	"github.com/wellhead-io/wellhead/go/schemaregistry/internal"
)

// Config holds the settings of a client. NewConfig fills in the defaults.
type Config struct {
	internal.ClientConfig
}

// NewConfig returns the defaults for a registry URL, or for comma-separated URLs of one registry.
func NewConfig(url string) *Config {
	return &Config{internal.ClientConfig{
		SchemaRegistryURL:   url,
		SaslMechanism:       "GSSAPI",
		BearerAuthScopes:    []string{},
		ConnectionTimeoutMs: 10000,
		RequestTimeoutMs:    10000,
		MaxRetries:          3,
		RetriesWaitMs:       1000,
		RetriesMaxWaitMs:    20000,
	}}
}

// NewConfigWithAuthentication is NewConfigWithBasicAuthentication, under its older name.
func NewConfigWithAuthentication(url string, username string, password string) *Config {
	return NewConfigWithBasicAuthentication(url, username, password)
}

// NewConfigWithBasicAuthentication returns a configuration for HTTP basic authentication.
func NewConfigWithBasicAuthentication(url string, username string, password string) *Config {
	c := NewConfig(url)
	c.BasicAuthUserInfo = username + ":" + password
	c.BasicAuthCredentialsSource = "USER_INFO"
	return c
}

// NewConfigWithBearerAuthentication returns a configuration for a static bearer token. targetSr and
// identityPoolID may be empty.
func NewConfigWithBearerAuthentication(url, token, targetSr, identityPoolID string) *Config {
	c := NewConfig(url)
	c.BearerAuthToken = token
	c.BearerAuthCredentialsSource = "STATIC_TOKEN"
	c.BearerAuthLogicalCluster = targetSr
	c.BearerAuthIdentityPoolID = identityPoolID
	return c
}

// NewConfigWithUAMIAuthentication returns a configuration for an Azure managed identity. It is not
// supported: NewClient returns an error that names the alternative.
func NewConfigWithUAMIAuthentication(
	url, endpointURL, endpointQuery, resource, targetSr, identityPoolID string,
) *Config {
	c := NewConfig(url)
	c.BearerAuthCredentialsSource = "UAMI"
	c.BearerAuthUAMIEndpointURL = endpointURL
	c.BearerAuthUAMIEndpointQuery = endpointQuery
	c.BearerAuthScopes = []string{strings.TrimSuffix(resource, "/.default") + "/.default"}
	c.BearerAuthLogicalCluster = targetSr
	c.BearerAuthIdentityPoolID = identityPoolID
	return c
}

// ConfigsEqual reports whether two configurations have the same registry and credentials.
func ConfigsEqual(c1 *Config, c2 *Config) bool {
	return internal.ConfigsEqual(&c1.ClientConfig, &c2.ClientConfig)
}
