// Package avrov2 serializes Avro with a schema registry, using github.com/hamba/avro. Messages are
// maps, or structs with avro tags.
package avrov2

import (
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/hamba/avro/v2"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/internal/flow"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// SchemaType is the type of Avro's schemas.
const SchemaType = "AVRO"

// Serializer writes messages.
type Serializer struct {
	serde.BaseSerializer
	*Serde
	encoder flow.Encoder
}

// Deserializer reads messages.
type Deserializer struct {
	serde.BaseDeserializer
	*Serde
	decoder flow.Decoder
}

var (
	_ serde.Serializer   = (*Serializer)(nil)
	_ serde.Deserializer = (*Deserializer)(nil)
)

// NewSerializer creates a key or value serializer. conf may be nil.
func NewSerializer(client schemaregistry.Client, serdeType serde.Type,
	conf *SerializerConfig) (*Serializer, error) {
	if conf == nil {
		conf = NewSerializerConfig()
	}
	s := &Serializer{Serde: newSerde()}
	s.encoder = flow.Encoder{Type: SchemaType, Derive: s.derive, Encode: s.encode}
	if err := s.ConfigureSerializer(client, serdeType, &conf.SerializerConfig); err != nil {
		return nil, err
	}
	properties := flow.Writing(&conf.SerializerConfig)
	return s, properties.Prepare(&s.BaseSerializer.Serde, s.fields, s.GetRecordName)
}

// NewDeserializer creates a key or value deserializer. conf may be nil. Without a MessageFactory,
// Deserialize returns generic values such as maps.
func NewDeserializer(client schemaregistry.Client, serdeType serde.Type,
	conf *DeserializerConfig) (*Deserializer, error) {
	if conf == nil {
		conf = NewDeserializerConfig()
	}
	s := &Deserializer{Serde: newSerde()}
	s.decoder = flow.Decoder{Type: SchemaType, Decode: s.decode, Convert: s.convert}
	if err := s.ConfigureDeserializer(client, serdeType, &conf.DeserializerConfig); err != nil {
		return nil, err
	}
	properties := flow.Reading(&conf.DeserializerConfig)
	return s, properties.Prepare(&s.BaseDeserializer.Serde, s.fields, s.GetRecordName)
}

// GetRecordName returns the full name of the record that a schema describes.
func (s *Serializer) GetRecordName(info schemaregistry.SchemaInfo) (string, error) {
	return s.recordName(s.Client, info)
}

// GetRecordName returns the full name of the record that a schema describes.
func (s *Deserializer) GetRecordName(info schemaregistry.SchemaInfo) (string, error) {
	return s.recordName(s.Client, info)
}

func (s *Serializer) fields(ctx serde.RuleContext, rule serde.FieldTransform,
	msg interface{}) (interface{}, error) {
	return s.FieldTransform(s.Client, ctx, rule, msg)
}

func (s *Deserializer) fields(ctx serde.RuleContext, rule serde.FieldTransform,
	msg interface{}) (interface{}, error) {
	return s.FieldTransform(s.Client, ctx, rule, msg)
}

// Serialize encodes a pointer to a struct or map, prefixed with its schema ID. Nil is a tombstone.
func (s *Serializer) Serialize(topic string, msg interface{}) ([]byte, error) {
	_, payload, err := s.SerializeWithHeaders(topic, msg)
	return payload, err
}

// SerializeWithHeaders also returns the headers to send with the message.
func (s *Serializer) SerializeWithHeaders(topic string,
	msg interface{}) ([]kafka.Header, []byte, error) {
	return flow.Write(&s.BaseSerializer, &s.encoder, topic, msg)
}

// derived caches the schemas of Go types.
var derived sync.Map // From reflect.Type to string.

func (s *Serializer) derive(msg any) (info schemaregistry.SchemaInfo, err error) {
	if own, ok := msg.(interface{ Schema() avro.Schema }); ok {
		return schemaregistry.SchemaInfo{Schema: own.Schema().String()}, nil
	}
	of := reflect.TypeOf(msg)
	if of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	text, ok := derived.Load(of)
	if !ok {
		schema, err := StructToSchema(of)
		if err != nil {
			return info, err
		}
		text, _ = derived.LoadOrStore(of, schema.String())
	}
	return schemaregistry.SchemaInfo{Schema: text.(string)}, nil
}

func (s *Serializer) encode(info *schemaregistry.SchemaInfo, msg any) ([]byte, []int, error) {
	schema, err := s.parse(s.Client, *info)
	if err != nil {
		return nil, nil, err
	}
	if v := reflect.ValueOf(msg); v.Kind() == reflect.Pointer {
		msg = v.Elem().Interface()
	}
	body, err := s.marshal(schema, msg)
	return body, nil, err
}

// Deserialize decodes a message. It returns nil for a tombstone.
func (s *Deserializer) Deserialize(topic string, payload []byte) (interface{}, error) {
	return s.DeserializeWithHeaders(topic, nil, payload)
}

// DeserializeWithHeaders also accepts a schema ID in the headers.
func (s *Deserializer) DeserializeWithHeaders(topic string, headers []kafka.Header,
	payload []byte) (interface{}, error) {
	return flow.Read(&s.BaseDeserializer, &s.decoder, topic, headers, payload, nil)
}

// DeserializeInto decodes a message into the pointer msg.
func (s *Deserializer) DeserializeInto(topic string, payload []byte, msg interface{}) error {
	return s.DeserializeWithHeadersInto(topic, nil, payload, msg)
}

// DeserializeWithHeadersInto also accepts a schema ID in the headers.
func (s *Deserializer) DeserializeWithHeadersInto(topic string, headers []kafka.Header,
	payload []byte, msg interface{}) error {
	read, err := flow.Read(&s.BaseDeserializer, &s.decoder, topic, headers, payload, msg)
	if err != nil {
		return err
	}
	return flow.Store(msg, read)
}

func (s *Deserializer) decode(m *flow.Message) (any, error) {
	writer, err := s.parse(s.Client, m.Writer)
	if err != nil {
		return nil, err
	}
	reader, schema, body := writer, writer, m.Body
	if m.Reader != nil {
		if reader, err = s.parse(s.Client, m.Reader.SchemaInfo); err != nil {
			return nil, err
		}
		if len(m.Steps) != 0 {
			body, err = s.migrate(m, writer, reader)
			schema, writer = reader, reader
		} else {
			schema, err = s.resolve(reader, writer)
		}
		if err != nil {
			return nil, fmt.Errorf("a message of %s cannot be read as version %d of its schema: %w",
				m.Subject, m.Reader.Version, err)
		}
	}
	msg, err := m.Make(&s.BaseDeserializer.Serde, name(reader))
	if err != nil {
		return nil, err
	}
	if msg == nil {
		var own any
		err = s.unmarshal(schema, writer, body, &own)
		return own, err
	}
	return msg, s.unmarshal(schema, writer, body, msg)
}

func (s *Deserializer) convert(info *schemaregistry.SchemaInfo, changed, into any) error {
	schema, err := s.parse(s.Client, *info)
	if err != nil {
		return err
	}
	body, err := s.marshal(schema, changed)
	if err != nil {
		return err
	}
	return s.unmarshal(schema, schema, body, into)
}

// migrate applies the migration rules from the writer schema to the reader schema.
func (s *Deserializer) migrate(m *flow.Message, writer, reader avro.Schema) ([]byte, error) {
	var msg any
	if err := s.unmarshal(writer, writer, m.Body, &msg); err != nil {
		return nil, err
	}
	msg, err := s.ExecuteMigrations(m.Steps, m.Subject, m.Topic, msg)
	if err != nil {
		return nil, err
	}
	return s.marshal(reader, msg)
}

// RegisterType maps a record name in a union to the Go type of msgType.
func (s *Serde) RegisterType(name string, msgType interface{}) { s.api.Register(name, msgType) }

// RegisterTypeFromMessageFactory is like RegisterType, with the type that a factory returns.
func (s *Serde) RegisterTypeFromMessageFactory(name string,
	messageFactory serde.MessageFactory) error {
	if messageFactory == nil {
		return errors.New("MessageFactory is nil")
	}
	result, err := messageFactory("", name)
	if err != nil {
		return err
	}
	v := reflect.ValueOf(result)
	if v.Kind() != reflect.Pointer || v.IsNil() {
		return fmt.Errorf("MessageFactory must return a non-nil pointer, got %T", result)
	}
	s.RegisterType(name, v.Elem().Interface())
	return nil
}
