package avro

import (
	"bytes"
	"fmt"
	"io"

	"github.com/actgardner/gogen-avro/v10/compiler"
	"github.com/actgardner/gogen-avro/v10/vm"
	"github.com/actgardner/gogen-avro/v10/vm/types"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// SpecificAvroMessage is a pointer to a record that gogen-avro has generated.
type SpecificAvroMessage interface {
	types.Field
	Serialize(w io.Writer) error
	Schema() string
}

// SpecificSerializer writes the types that gogen-avro generates.
type SpecificSerializer struct {
	serde.BaseSerializer
	schemas schemaCache
}

// SpecificDeserializer reads messages into the types that gogen-avro generates.
type SpecificDeserializer struct {
	serde.BaseDeserializer
	schemas schemaCache
}

var (
	_ serde.Serializer   = (*SpecificSerializer)(nil)
	_ serde.Deserializer = (*SpecificDeserializer)(nil)
)

// NewSpecificSerializer creates a key or value serializer. conf may be nil.
func NewSpecificSerializer(client schemaregistry.Client, serdeType serde.Type,
	conf *SerializerConfig) (*SpecificSerializer, error) {
	s := &SpecificSerializer{}
	if err := configureSerializer(&s.BaseSerializer, client, serdeType, conf); err != nil {
		return nil, err
	}
	return s, nil
}

// NewSpecificDeserializer creates a key or value deserializer. conf may be nil.
func NewSpecificDeserializer(client schemaregistry.Client, serdeType serde.Type,
	conf *DeserializerConfig) (*SpecificDeserializer, error) {
	s := &SpecificDeserializer{}
	if err := configureDeserializer(&s.BaseDeserializer, client, serdeType, conf); err != nil {
		return nil, err
	}
	return s, nil
}

// Serialize encodes a message, prefixed with its schema ID. A nil message is a tombstone.
func (s *SpecificSerializer) Serialize(topic string, msg interface{}) ([]byte, error) {
	_, payload, err := s.SerializeWithHeaders(topic, msg)
	return payload, err
}

// SerializeWithHeaders also returns the headers to send with the message.
func (s *SpecificSerializer) SerializeWithHeaders(topic string,
	msg interface{}) ([]kafka.Header, []byte, error) {
	if isNil(msg) {
		return nil, nil, nil
	}
	own, body, err := encodeSpecific(msg)
	if err != nil {
		return nil, nil, err
	}
	return write(&s.BaseSerializer, &s.schemas, topic, msg, own, body)
}

// Deserialize returns a value from MessageFactory, or nil for a tombstone. The factory receives the
// record's name as a Go type name: capitalized and without its namespace.
func (s *SpecificDeserializer) Deserialize(topic string, payload []byte) (interface{}, error) {
	return s.DeserializeWithHeaders(topic, nil, payload)
}

// DeserializeWithHeaders also accepts a schema ID in the headers.
func (s *SpecificDeserializer) DeserializeWithHeaders(topic string, headers []kafka.Header,
	payload []byte) (interface{}, error) {
	return readNew(&s.BaseDeserializer, &s.schemas, decodeSpecific, topic, headers, payload)
}

// DeserializeInto decodes into the pointer msg. A tombstone leaves it unchanged.
func (s *SpecificDeserializer) DeserializeInto(topic string, payload []byte,
	msg interface{}) error {
	return s.DeserializeWithHeadersInto(topic, nil, payload, msg)
}

// DeserializeWithHeadersInto also accepts a schema ID in the headers.
func (s *SpecificDeserializer) DeserializeWithHeadersInto(topic string, headers []kafka.Header,
	payload []byte, msg interface{}) error {
	return readInto(&s.BaseDeserializer, &s.schemas, decodeSpecific, topic, headers, payload, msg)
}

func generated(msg any) (SpecificAvroMessage, error) {
	record, ok := msg.(SpecificAvroMessage)
	if !ok {
		return nil, fmt.Errorf("the target must be an avro message, a pointer to a record that "+
			"gogen-avro has generated, not %T: use the generic serializers for other types", msg)
	}
	return record, nil
}

// encodeSpecific returns the schema of a message's type, and its bytes.
func encodeSpecific(msg any) (own string, body []byte, err error) {
	record, err := generated(msg)
	if err != nil {
		return "", nil, err
	}
	var written bytes.Buffer
	err = record.Serialize(&written)
	return record.Schema(), written.Bytes(), err
}

func decodeSpecific(writer *schema, body []byte, into any) error {
	record, err := generated(into)
	if err != nil {
		return err
	}
	own := record.Schema()
	program, err := readerOf(writer, own, func() (*vm.Program, error) {
		reader, err := compiler.ParseSchema([]byte(own))
		if err != nil {
			return nil, err
		}
		program, err := compiler.Compile(writer.root, reader)
		if err == nil {
			dropHints(program)
		}
		return program, err
	})
	if err != nil {
		return fmt.Errorf("the message cannot be read as %T: %w", into, err)
	}
	return vm.Eval(bytes.NewReader(body), program, record)
}

// dropHints removes the size hints for lists and maps. For a field that the reader lacks, the
// library sends the hint to the enclosing record and fails, so adding a list would break old
// readers.
func dropHints(program *vm.Program) {
	for i, step := range program.Instructions {
		if step.Op == vm.HintSize {
			program.Instructions[i] = vm.Instruction{Op: vm.Read, Operand: vm.Null}
		}
	}
}
