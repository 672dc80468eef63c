// Package serde is what the serializers of all formats have in common. A program uses those of its
// packages: avrov2, avro, jsonschema and protobuf.
//
// It owns how a message says its schema, which subject that is of, and in which order rules run. A
// format owns how a message becomes bytes.
package serde

import (
	"errors"

	"github.com/google/uuid"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
)

// Type says whether a serializer is for keys or for values.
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

// MessageFactory returns a pointer to what a message is read into. name is that of the record; JSON
// Schema has none.
type MessageFactory func(subject string, name string) (interface{}, error)

// Serializer writes messages. msg is a pointer; nil is a tombstone, and gives no bytes.
type Serializer interface {
	ConfigureSerializer(client schemaregistry.Client, serdeType Type, conf *SerializerConfig) error
	Serialize(topic string, msg interface{}) ([]byte, error)
	// SerializeWithHeaders also returns the headers to send with the message: see
	// HeaderSchemaIDSerializer.
	SerializeWithHeaders(topic string, msg interface{}) ([]kafka.Header, []byte, error)
	Close() error
}

// Deserializer reads messages: into what its MessageFactory makes, or into msg.
type Deserializer interface {
	ConfigureDeserializer(client schemaregistry.Client, serdeType Type, conf *DeserializerConfig) error
	Deserialize(topic string, payload []byte) (interface{}, error)
	DeserializeWithHeaders(topic string, headers []kafka.Header, payload []byte) (interface{}, error)
	DeserializeInto(topic string, payload []byte, msg interface{}) error
	DeserializeWithHeadersInto(topic string, headers []kafka.Header, payload []byte,
		msg interface{}) error
	Close() error
}

// Serde is what serializers and deserializers hold.
type Serde struct {
	Client              schemaregistry.Client
	SerdeType           Type
	SubjectNameStrategy SubjectNameStrategyFunc
	MessageFactory      MessageFactory
	FieldTransformer    FieldTransformer
	RuleRegistry        *RuleRegistry
}

// Close has nothing to do: the client is the program's.
func (s *Serde) Close() error { return nil }

// BaseSerializer is what the serializers of all formats are made of.
type BaseSerializer struct {
	Serde
	SchemaIDSerializer SchemaIDSerializerFunc
	Conf               *SerializerConfig
}

// BaseDeserializer is what the deserializers of all formats are made of.
type BaseDeserializer struct {
	Serde
	SchemaIDDeserializer SchemaIDDeserializerFunc
	Conf                 *DeserializerConfig
}

var errNoClient = errors.New("schema registry client missing")

// ConfigureSerializer is called by the formats.
func (s *BaseSerializer) ConfigureSerializer(client schemaregistry.Client, serdeType Type,
	conf *SerializerConfig) error {
	if client == nil {
		return errNoClient
	}
	s.Client, s.SerdeType, s.Conf = client, serdeType, conf
	s.SubjectNameStrategy, s.SchemaIDSerializer = TopicNameStrategy, PrefixSchemaIDSerializer
	return nil
}

// ConfigureDeserializer is called by the formats.
func (s *BaseDeserializer) ConfigureDeserializer(client schemaregistry.Client, serdeType Type,
	conf *DeserializerConfig) error {
	if client == nil {
		return errNoClient
	}
	s.Client, s.SerdeType, s.Conf = client, serdeType, conf
	s.SubjectNameStrategy, s.SchemaIDDeserializer = TopicNameStrategy, DualSchemaIDDeserializer
	return nil
}

// IsChosen tells whether the configuration says which schema messages are written with, so that
// theirs does not count.
func (c *SerializerConfig) IsChosen() bool {
	return c.UseSchemaID > 0 || c.UseLatestVersion || len(c.UseLatestWithMetadata) != 0
}

// GetID returns the id of a message's schema.
//
// Deprecated: GetSchemaID has its guid too.
func (s *BaseSerializer) GetID(topic string, msg interface{},
	info *schemaregistry.SchemaInfo) (int, error) {
	id, err := s.GetSchemaID("", topic, msg, info)
	return id.ID, err
}

// GetSchemaID returns the schema that a message is written with, which info is set to.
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

// WriteBytes puts an id in front of a message.
//
// Deprecated: PrefixSchemaIDSerializer does it.
func (s *BaseSerializer) WriteBytes(id int, msgBytes []byte) ([]byte, error) {
	_, payload, err := PrefixSchemaIDSerializer("", s.SerdeType, msgBytes, SchemaID{ID: id})
	return payload, err
}

// GetSchema returns the schema that wrote a message.
//
// Deprecated: GetWriterSchema also looks into the headers.
func (s *BaseDeserializer) GetSchema(topic string,
	payload []byte) (schemaregistry.SchemaInfo, error) {
	info, _, err := s.GetWriterSchema(topic, nil, payload, &SchemaID{})
	return info, err
}

// GetWriterSchema returns the schema that wrote a message, and how many bytes its id takes.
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
		err = errors.New("the message has 0 for the id of its schema, which none has")
	}
	return info, bytesRead, err
}

// GetReaderSchema returns the schema that a message is read as; nil is that which wrote it.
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

// ResolveReferences fills deps with the texts of all that a schema imports, by the names it uses.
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
