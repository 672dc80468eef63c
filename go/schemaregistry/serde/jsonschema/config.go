package jsonschema

import "github.com/wellhead-io/wellhead/go/schemaregistry/serde"

// SerializerConfig holds the settings of a Serializer.
type SerializerConfig struct {
	serde.SerializerConfig
	// EnableValidation rejects messages that do not conform to their schema.
	EnableValidation bool
}

// NewSerializerConfig returns the defaults.
func NewSerializerConfig() *SerializerConfig {
	return &SerializerConfig{SerializerConfig: *serde.NewSerializerConfig()}
}

// DeserializerConfig holds the settings of a Deserializer.
type DeserializerConfig struct {
	serde.DeserializerConfig
	// EnableValidation rejects messages that do not conform to their schema.
	EnableValidation bool
}

// NewDeserializerConfig returns the defaults.
func NewDeserializerConfig() *DeserializerConfig {
	return &DeserializerConfig{DeserializerConfig: *serde.NewDeserializerConfig()}
}
