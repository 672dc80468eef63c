package avro

import "github.com/wellhead-io/wellhead/go/schemaregistry/serde"

// SerializerConfig has the properties of both serializers.
type SerializerConfig struct {
	serde.SerializerConfig
}

// NewSerializerConfig has the defaults.
func NewSerializerConfig() *SerializerConfig {
	return &SerializerConfig{*serde.NewSerializerConfig()}
}

// DeserializerConfig has the properties of both deserializers.
type DeserializerConfig struct {
	serde.DeserializerConfig
}

// NewDeserializerConfig has the defaults.
func NewDeserializerConfig() *DeserializerConfig {
	return &DeserializerConfig{*serde.NewDeserializerConfig()}
}
