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
	known schemas
}

// GenericDeserializer reads messages into plain Go types.
type GenericDeserializer struct {
	serde.BaseDeserializer
	known schemas
}

var (
	_ serde.Serializer   = (*GenericSerializer)(nil)
	_ serde.Deserializer = (*GenericDeserializer)(nil)
)

// NewGenericSerializer makes a serializer for keys or for values. conf may be nil.
func NewGenericSerializer(client schemaregistry.Client, serdeType serde.Type,
	conf *SerializerConfig) (*GenericSerializer, error) {
	s := &GenericSerializer{}
	if err := configureSerializer(&s.BaseSerializer, client, serdeType, conf); err != nil {
		return nil, err
	}
	return s, nil
}

// NewGenericDeserializer makes a deserializer for keys or for values. conf may be nil.
func NewGenericDeserializer(client schemaregistry.Client, serdeType serde.Type,
	conf *DeserializerConfig) (*GenericDeserializer, error) {
	s := &GenericDeserializer{}
	if err := configureDeserializer(&s.BaseDeserializer, client, serdeType, conf); err != nil {
		return nil, err
	}
	return s, nil
}

// Serialize returns a message with the id of its schema in front; a nil one gives no bytes.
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
	return write(&s.BaseSerializer, &s.known, topic, msg, own, body)
}

// Deserialize returns a message in what MessageFactory makes; nil is a tombstone. The factory is
// given the record's name as a Go type has it: without its namespace, with a capital letter.
func (s *GenericDeserializer) Deserialize(topic string, payload []byte) (interface{}, error) {
	return s.DeserializeWithHeaders(topic, nil, payload)
}

// DeserializeWithHeaders finds the schema in the headers too.
func (s *GenericDeserializer) DeserializeWithHeaders(topic string, headers []kafka.Header,
	payload []byte) (interface{}, error) {
	return readNew(&s.BaseDeserializer, &s.known, decodeGeneric, topic, headers, payload)
}

// DeserializeInto reads a message into what msg points to, which a tombstone leaves as it is.
func (s *GenericDeserializer) DeserializeInto(topic string, payload []byte, msg interface{}) error {
	return s.DeserializeWithHeadersInto(topic, nil, payload, msg)
}

// DeserializeWithHeadersInto finds the schema in the headers too.
func (s *GenericDeserializer) DeserializeWithHeadersInto(topic string, headers []kafka.Header,
	payload []byte, msg interface{}) error {
	return readInto(&s.BaseDeserializer, &s.known, decodeGeneric, topic, headers, payload, msg)
}

// encodeGeneric returns the schema of a message's type, and its bytes.
func encodeGeneric(msg any) (own string, body []byte, err error) {
	defer caught(&err)
	body, of, err := heetch.Marshal(reflect.Indirect(reflect.ValueOf(msg)).Interface())
	if err != nil {
		return "", nil, err
	}
	return of.String(), body, nil
}

// decodeGeneric has a SingleDecoder, which keeps what it compiles while heetch.Unmarshal does not.
// Each Go type has its own: after a type that does not fit the schema it refuses all new ones.
func decodeGeneric(writer *schema, body []byte, into any) error {
	reader, err := readerOf(writer, reflect.TypeOf(into), func() (*heetch.SingleDecoder, error) {
		text, err := writer.whole()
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

// oneSchema is a registry for messages that all have the same schema, and no id in front.
type oneSchema struct{ parsed *heetch.Type }

func (oneSchema) DecodeSchemaID(body []byte) (int64, []byte) { return 1, body }

func (o oneSchema) SchemaForID(context.Context, int64) (*heetch.Type, error) {
	return o.parsed, nil
}
