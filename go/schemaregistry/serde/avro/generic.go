package avro

import (
	"context"
	"reflect"

	heetch "github.com/heetch/avro"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// GenericSerializer writes plain Go types.
type GenericSerializer struct {
	serde.BaseSerializer
	schemas schemaCache
}

// GenericDeserializer reads messages into plain Go types.
type GenericDeserializer struct {
	serde.BaseDeserializer
	schemas schemaCache
}

var (
	_ serde.Serializer   = (*GenericSerializer)(nil)
	_ serde.Deserializer = (*GenericDeserializer)(nil)
)

// NewGenericSerializer creates a key or value serializer. conf may be nil.
func NewGenericSerializer(client schemaregistry.Client, serdeType serde.Type,
	conf *SerializerConfig) (*GenericSerializer, error) {
	s := &GenericSerializer{}
	if err := configureSerializer(&s.BaseSerializer, client, serdeType, conf); err != nil {
		return nil, err
	}
	return s, nil
}

// NewGenericDeserializer creates a key or value deserializer. conf may be nil.
func NewGenericDeserializer(client schemaregistry.Client, serdeType serde.Type,
	conf *DeserializerConfig) (*GenericDeserializer, error) {
	s := &GenericDeserializer{}
	if err := configureDeserializer(&s.BaseDeserializer, client, serdeType, conf); err != nil {
		return nil, err
	}
	return s, nil
}

// Serialize encodes a message, prefixed with its schema ID. A nil message is a tombstone.
func (s *GenericSerializer) Serialize(topic string, msg interface{}) ([]byte, error) {
	_, payload, err := s.SerializeWithHeaders(topic, msg)
	return payload, err
}

// SerializeWithHeaders also returns the headers to send with the message.
func (s *GenericSerializer) SerializeWithHeaders(topic string,
	msg interface{}) ([]kafka.Header, []byte, error) {
	if isNil(msg) {
		return nil, nil, nil
	}
	own, body, err := encodeGeneric(msg)
	if err != nil {
		return nil, nil, err
	}
	return write(&s.BaseSerializer, &s.schemas, topic, msg, own, body)
}

// Deserialize returns a value from MessageFactory, or nil for a tombstone. The factory receives the
// record's name as a Go type name: capitalized and without its namespace.
func (s *GenericDeserializer) Deserialize(topic string, payload []byte) (interface{}, error) {
	return s.DeserializeWithHeaders(topic, nil, payload)
}

// DeserializeWithHeaders also accepts a schema ID in the headers.
func (s *GenericDeserializer) DeserializeWithHeaders(topic string, headers []kafka.Header,
	payload []byte) (interface{}, error) {
	return readNew(&s.BaseDeserializer, &s.schemas, decodeGeneric, topic, headers, payload)
}

// DeserializeInto decodes into the pointer msg. A tombstone leaves it unchanged.
func (s *GenericDeserializer) DeserializeInto(topic string, payload []byte, msg interface{}) error {
	return s.DeserializeWithHeadersInto(topic, nil, payload, msg)
}

// DeserializeWithHeadersInto also accepts a schema ID in the headers.
func (s *GenericDeserializer) DeserializeWithHeadersInto(topic string, headers []kafka.Header,
	payload []byte, msg interface{}) error {
	return readInto(&s.BaseDeserializer, &s.schemas, decodeGeneric, topic, headers, payload, msg)
}

// encodeGeneric returns the schema of a message's type, and its bytes.
func encodeGeneric(msg any) (own string, body []byte, err error) {
	defer recoverAsError(&err)
	body, of, err := heetch.Marshal(reflect.Indirect(reflect.ValueOf(msg)).Interface())
	if err != nil {
		return "", nil, err
	}
	return of.String(), body, nil
}

// decodeGeneric uses a SingleDecoder, which caches its compiled program. Each Go type needs its
// own, because a decoder rejects all new types after one mismatch.
func decodeGeneric(writer *schema, body []byte, into any) error {
	reader, err := readerOf(writer, reflect.TypeOf(into), func() (*heetch.SingleDecoder, error) {
		text, err := writer.inlinedText()
		if err != nil {
			return nil, err
		}
		parsed, err := heetch.ParseType(text)
		return heetch.NewSingleDecoder(oneSchema{parsed}, nil), err
	})
	if err != nil {
		return err
	}
	_, err = reader.Unmarshal(context.Background(), body, into)
	return err
}

// oneSchema is a registry for messages with a fixed schema and no ID prefix.
type oneSchema struct{ parsed *heetch.Type }

func (oneSchema) DecodeSchemaID(body []byte) (int64, []byte) { return 1, body }

func (o oneSchema) SchemaForID(context.Context, int64) (*heetch.Type, error) {
	return o.parsed, nil
}
