package protobuf

import "github.com/wellhead-io/wellhead/go/schemaregistry/serde"

// SerializerConfig holds the settings of a Serializer.
type SerializerConfig struct {
	serde.SerializerConfig
	// CacheSchemas is ignored: schemas are always cached.
	CacheSchemas bool
}

// NewSerializerConfig returns the defaults.
func NewSerializerConfig() *SerializerConfig {
	return &SerializerConfig{SerializerConfig: *serde.NewSerializerConfig()}
}

// DeserializerConfig holds the settings of a Deserializer.
type DeserializerConfig struct {
	serde.DeserializerConfig
}

// NewDeserializerConfig returns the defaults.
func NewDeserializerConfig() *DeserializerConfig {
	return &DeserializerConfig{*serde.NewDeserializerConfig()}
}
