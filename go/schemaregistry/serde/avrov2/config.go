package avrov2

import "github.com/wellhead-io/wellhead/go/schemaregistry/serde"

// SerializerConfig holds the settings of a Serializer.
type SerializerConfig struct {
	serde.SerializerConfig
}

// NewSerializerConfig returns the defaults.
func NewSerializerConfig() *SerializerConfig {
	return &SerializerConfig{*serde.NewSerializerConfig()}
}

// DeserializerConfig holds the settings of a Deserializer.
type DeserializerConfig struct {
	serde.DeserializerConfig
}

// NewDeserializerConfig returns the defaults.
func NewDeserializerConfig() *DeserializerConfig {
	return &DeserializerConfig{*serde.NewDeserializerConfig()}
}
