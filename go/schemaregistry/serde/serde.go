// Package serde implements what all formats share: schema ID framing, subject name strategies and
// rule execution. The serializers are in its subpackages avrov2, avro, jsonschema and protobuf.
package serde

import (
	"errors"

	"github.com/google/uuid"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
)

// Type selects whether a serializer handles keys or values.
type Type = int

const (
	// KeySerde is for keys.
	KeySerde = 1
	// ValueSerde is for values.
	ValueSerde = 2
)

// For SerializerConfig.EnableValidation of JSON Schema.
const (
	EnableValidation  = true
	DisableValidation = false
)

// MessageFactory returns a pointer to decode into. name is the record name, or empty for JSON
// Schema.
type MessageFactory func(subject string, name string) (interface{}, error)

// Serializer encodes messages. msg is a pointer, or nil for a tombstone.
type Serializer interface {
	ConfigureSerializer(client schemaregistry.Client, serdeType Type, conf *SerializerConfig) error
	Serialize(topic string, msg interface{}) ([]byte, error)
	// SerializeWithHeaders also returns the headers to send with the message: see
	// HeaderSchemaIDSerializer.
	SerializeWithHeaders(topic string, msg interface{}) ([]kafka.Header, []byte, error)
	Close() error
}

// Deserializer decodes messages into msg, or into a value from its MessageFactory.
type Deserializer interface {
	ConfigureDeserializer(client schemaregistry.Client, serdeType Type, conf *DeserializerConfig) error
	Deserialize(topic string, payload []byte) (interface{}, error)
	DeserializeWithHeaders(topic string, headers []kafka.Header, payload []byte) (interface{}, error)
	DeserializeInto(topic string, payload []byte, msg interface{}) error
	DeserializeWithHeadersInto(topic string, headers []kafka.Header, payload []byte,
		msg interface{}) error
	Close() error
}

// Serde holds the state common to serializers and deserializers.
type Serde struct {
	Client              schemaregistry.Client
	SerdeType           Type
	SubjectNameStrategy SubjectNameStrategyFunc
	MessageFactory      MessageFactory
	FieldTransformer    FieldTransformer
	RuleRegistry        *RuleRegistry
}

// Close does nothing. The caller owns the client.
func (s *Serde) Close() error { return nil }

// BaseSerializer is embedded in the serializers of all formats.
type BaseSerializer struct {
	Serde
	SchemaIDSerializer SchemaIDSerializerFunc
	Conf               *SerializerConfig
}

// BaseDeserializer is embedded in the deserializers of all formats.
type BaseDeserializer struct {
	Serde
	SchemaIDDeserializer SchemaIDDeserializerFunc
	Conf                 *DeserializerConfig
}

var errNoClient = errors.New("schema registry client missing")

// ConfigureSerializer initializes the serializer. Each format's constructor calls it.
func (s *BaseSerializer) ConfigureSerializer(client schemaregistry.Client, serdeType Type,
	conf *SerializerConfig) error {
	if client == nil {
		return errNoClient
	}
	s.Client, s.SerdeType, s.Conf = client, serdeType, conf
	s.SubjectNameStrategy, s.SchemaIDSerializer = TopicNameStrategy, PrefixSchemaIDSerializer
	return nil
}

// ConfigureDeserializer initializes the deserializer. Each format's constructor calls it.
func (s *BaseDeserializer) ConfigureDeserializer(client schemaregistry.Client, serdeType Type,
	conf *DeserializerConfig) error {
	if client == nil {
		return errNoClient
	}
	s.Client, s.SerdeType, s.Conf = client, serdeType, conf
	s.SubjectNameStrategy, s.SchemaIDDeserializer = TopicNameStrategy, DualSchemaIDDeserializer
	return nil
}

// UsesRegisteredSchema reports whether the configuration selects a registered schema instead of
// deriving one from the message.
func (c *SerializerConfig) UsesRegisteredSchema() bool {
	return c.UseSchemaID > 0 || c.UseLatestVersion || len(c.UseLatestWithMetadata) != 0
}

// GetID returns the ID of a message's schema.
//
// Deprecated: Use GetSchemaID, which also returns the GUID.
func (s *BaseSerializer) GetID(topic string, msg interface{},
	info *schemaregistry.SchemaInfo) (int, error) {
	id, err := s.GetSchemaID("", topic, msg, info)
	return id.ID, err
}

// GetSchemaID returns the ID of the writer schema, and stores that schema in info.
func (s *BaseSerializer) GetSchemaID(schemaType string, topic string, msg interface{},
	info *schemaregistry.SchemaInfo) (SchemaID, error) {
	found, err := s.find(topic, info)
	if err == nil {
		var id *SchemaID
		if id, err = NewSchemaID(schemaType, found.ID, found.GUID); err == nil {
			return *id, nil
		}
	}
	return SchemaID{ID: -1}, err
}

func (s *BaseSerializer) find(topic string,
	info *schemaregistry.SchemaInfo) (found schemaregistry.SchemaMetadata, err error) {
	conf := s.Conf
	subject, err := s.SubjectNameStrategy(topic, s.SerdeType, *info)
	if err != nil {
		return found, err
	}
	switch {
	case conf.UseSchemaID > 0:
		if *info, err = s.Client.GetBySubjectAndID(subject, conf.UseSchemaID); err != nil {
			return found, err
		}
		return s.Client.GetIDFullResponse(subject, *info, conf.NormalizeSchemas)
	case len(conf.UseLatestWithMetadata) != 0:
		found, err = s.Client.GetLatestWithMetadata(subject, conf.UseLatestWithMetadata, true)
	case conf.UseLatestVersion:
		found, err = s.Client.GetLatestSchemaMetadata(subject)
	case conf.AutoRegisterSchemas:
		return s.Client.RegisterFullResponse(subject, *info, conf.NormalizeSchemas)
	default:
		return s.Client.GetIDFullResponse(subject, *info, conf.NormalizeSchemas)
	}
	if err == nil {
		*info = found.SchemaInfo
	}
	return found, err
}

// WriteBytes prefixes a message with a schema ID.
//
// Deprecated: Use PrefixSchemaIDSerializer.
func (s *BaseSerializer) WriteBytes(id int, msgBytes []byte) ([]byte, error) {
	_, payload, err := PrefixSchemaIDSerializer("", s.SerdeType, msgBytes, SchemaID{ID: id})
	return payload, err
}

// GetSchema returns a message's writer schema.
//
// Deprecated: Use GetWriterSchema, which also reads headers.
func (s *BaseDeserializer) GetSchema(topic string,
	payload []byte) (schemaregistry.SchemaInfo, error) {
	info, _, err := s.GetWriterSchema(topic, nil, payload, &SchemaID{})
	return info, err
}

// GetWriterSchema returns a message's writer schema and the length of its schema ID prefix.
func (s *BaseDeserializer) GetWriterSchema(topic string, headers []kafka.Header, payload []byte,
	schemaID *SchemaID) (info schemaregistry.SchemaInfo, bytesRead int, err error) {
	bytesRead, err = s.SchemaIDDeserializer(topic, s.SerdeType, headers, payload, schemaID)
	if err != nil {
		return info, 0, err
	}
	switch {
	case schemaID.ID > 0:
		var subject string
		if subject, err = s.SubjectNameStrategy(topic, s.SerdeType, info); err == nil {
			info, err = s.Client.GetBySubjectAndID(subject, schemaID.ID)
		}
	case schemaID.GUID != uuid.Nil:
		info, err = s.Client.GetByGUID(schemaID.GUID.String())
	default:
		err = errors.New("the message has the invalid schema ID 0")
	}
	return info, bytesRead, err
}

// GetReaderSchema returns the configured reader schema, or nil to use the writer schema.
func (s *BaseDeserializer) GetReaderSchema(subject string) (*schemaregistry.SchemaMetadata, error) {
	var found schemaregistry.SchemaMetadata
	var err error
	if with := s.Conf.UseLatestWithMetadata; len(with) != 0 {
		found, err = s.Client.GetLatestWithMetadata(subject, with, true)
	} else if s.Conf.UseLatestVersion {
		found, err = s.Client.GetLatestSchemaMetadata(subject)
	} else {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &found, nil
}

// ResolveReferences fills deps with a schema's transitive references, keyed by reference name.
func ResolveReferences(c schemaregistry.Client, schema schemaregistry.SchemaInfo,
	deps map[string]string) error {
	for _, ref := range schema.References {
		if _, ok := deps[ref.Name]; ok {
			continue
		}
		found, err := c.GetSchemaMetadataIncludeDeleted(ref.Subject, ref.Version, true)
		if err != nil {
			return err
		}
		deps[ref.Name] = found.Schema
		if err := ResolveReferences(c, found.SchemaInfo, deps); err != nil {
			return err
		}
	}
	return nil
}
