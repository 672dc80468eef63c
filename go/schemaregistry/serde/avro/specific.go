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
	known schemas
}

// SpecificDeserializer reads messages into the types that gogen-avro generates.
type SpecificDeserializer struct {
	serde.BaseDeserializer
	known schemas
}

var (
	_ serde.Serializer   = (*SpecificSerializer)(nil)
	_ serde.Deserializer = (*SpecificDeserializer)(nil)
)

// NewSpecificSerializer makes a serializer for keys or for values. conf may be nil.
func NewSpecificSerializer(client schemaregistry.Client, serdeType serde.Type,
	conf *SerializerConfig) (*SpecificSerializer, error) {
	s := &SpecificSerializer{}
	if err := configureSerializer(&s.BaseSerializer, client, serdeType, conf); err != nil {
		return nil, err
	}
	return s, nil
}

// NewSpecificDeserializer makes a deserializer for keys or for values. conf may be nil.
func NewSpecificDeserializer(client schemaregistry.Client, serdeType serde.Type,
	conf *DeserializerConfig) (*SpecificDeserializer, error) {
	s := &SpecificDeserializer{}
	if err := configureDeserializer(&s.BaseDeserializer, client, serdeType, conf); err != nil {
		return nil, err
	}
	return s, nil
}

// Serialize returns a message with the id of its schema in front; a nil one gives no bytes.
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
	return write(&s.BaseSerializer, &s.known, topic, msg, own, body)
}

// Deserialize returns a message in what MessageFactory makes; nil is a tombstone. The factory is
// given the record's name as a Go type has it: without its namespace, with a capital letter.
func (s *SpecificDeserializer) Deserialize(topic string, payload []byte) (interface{}, error) {
	return s.DeserializeWithHeaders(topic, nil, payload)
}

// DeserializeWithHeaders finds the schema in the headers too.
func (s *SpecificDeserializer) DeserializeWithHeaders(topic string, headers []kafka.Header,
	payload []byte) (interface{}, error) {
	return readNew(&s.BaseDeserializer, &s.known, decodeSpecific, topic, headers, payload)
}

// DeserializeInto reads a message into what msg points to, which a tombstone leaves as it is.
func (s *SpecificDeserializer) DeserializeInto(topic string, payload []byte,
	msg interface{}) error {
	return s.DeserializeWithHeadersInto(topic, nil, payload, msg)
}

// DeserializeWithHeadersInto finds the schema in the headers too.
func (s *SpecificDeserializer) DeserializeWithHeadersInto(topic string, headers []kafka.Header,
	payload []byte, msg interface{}) error {
	return readInto(&s.BaseDeserializer, &s.known, decodeSpecific, topic, headers, payload, msg)
}

func generated(msg any) (SpecificAvroMessage, error) {
	record, ok := msg.(SpecificAvroMessage)
	if !ok {
		return nil, fmt.Errorf("the target must be an avro message, a pointer to a record that "+
			"gogen-avro has generated, and not %T: the generic serializers take other types", msg)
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

// dropHints takes out the steps that tell a list or a map how many items are to come. The library
// also has them for one that the reader's type lacks, where the record around it is told, and
// fails: nobody could read on after a writer has added a list.
func dropHints(program *vm.Program) {
	for i, step := range program.Instructions {
		if step.Op == vm.HintSize {
			program.Instructions[i] = vm.Instruction{Op: vm.Read, Operand: vm.Null}
		}
	}
}
