package avro

import "github.com/wellhead-io/wellhead/go/schemaregistry/serde"

// SerializerConfig holds the settings of both serializers.
type SerializerConfig struct {
	serde.SerializerConfig
}

// NewSerializerConfig returns the defaults.
func NewSerializerConfig() *SerializerConfig {
	return &SerializerConfig{*serde.NewSerializerConfig()}
}

// DeserializerConfig holds the settings of both deserializers.
type DeserializerConfig struct {
	serde.DeserializerConfig
}

// NewDeserializerConfig returns the defaults.
func NewDeserializerConfig() *DeserializerConfig {
	return &DeserializerConfig{*serde.NewDeserializerConfig()}
}
