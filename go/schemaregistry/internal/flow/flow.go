// Package flow is the serialization pipeline that all formats share.
//
// Writing selects the schema, runs domain rules, encodes, runs encoding rules and adds the schema
// ID. Reading does the reverse. Each format supplies its codec and its view of a message's fields.
package flow

import (
	"fmt"
	"reflect"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// Encoder is the format-specific part of serialization.
type Encoder struct {
	Type string
	// Derive infers a message's schema, unless the configuration selects one from the registry.
	Derive func(msg any) (schemaregistry.SchemaInfo, error)
	// Encode returns a message's bytes and, for Protobuf, its message indexes.
	Encode func(info *schemaregistry.SchemaInfo, msg any) (body []byte, indexes []int, err error)
}

// Write returns the headers and the bytes of a message.
func Write(
	s *serde.BaseSerializer, e *Encoder, topic string, msg any,
) ([]kafka.Header, []byte, error) {
	if v := reflect.ValueOf(msg); !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return nil, nil, nil
	}
	var info schemaregistry.SchemaInfo
	var err error
	if !s.Conf.UsesRegisteredSchema() {
		if info, err = e.Derive(msg); err != nil {
			return nil, nil, err
		}
	}
	id, err := s.GetSchemaID(e.Type, topic, msg, &info)
	if err != nil {
		return nil, nil, err
	}
	subject, err := s.SubjectNameStrategy(topic, s.SerdeType, info)
	if err != nil {
		return nil, nil, err
	}
	msg, err = s.ExecuteRules(subject, topic, schemaregistry.Write, nil, &info, msg)
	if err != nil {
		return nil, nil, err
	}
	body, indexes, err := e.Encode(&info, msg)
	if err != nil {
		return nil, nil, err
	}
	if body, err = runEncodingRules(&s.Serde, subject, topic, schemaregistry.Write, &info, body); err != nil {
		return nil, nil, err
	}
	id.MessageIndexes = indexes
	return s.SchemaIDSerializer(topic, s.SerdeType, body, id)
}

// runEncodingRules runs the rules that apply to the encoded payload.
func runEncodingRules(
	s *serde.Serde, subject, topic string, mode schemaregistry.RuleMode,
	info *schemaregistry.SchemaInfo, body []byte,
) ([]byte, error) {
	phase := schemaregistry.EncodingPhase
	changed, err := s.ExecuteRulesWithPhase(subject, topic, phase, mode, nil, info, body)
	if err != nil {
		return nil, err
	}
	body, ok := changed.([]byte)
	if !ok {
		return nil, fmt.Errorf("the encoding rules of %s returned %T, not []byte", subject, changed)
	}
	return body, nil
}

// Message is a message being deserialized: its payload without the schema ID, and its schemas.
type Message struct {
	Subject, Topic string
	Body           []byte
	Writer         schemaregistry.SchemaInfo
	// Reader is the reader schema, or nil to use the writer's.
	Reader *schemaregistry.SchemaMetadata
	// Steps are the migrations from Writer to Reader.
	Steps   []serde.Migration
	Indexes []int
	// Into is the caller's destination pointer, or nil.
	Into any
}

// Target returns the schema of the deserialized message.
func (m *Message) Target() *schemaregistry.SchemaInfo {
	if m.Reader != nil {
		return &m.Reader.SchemaInfo
	}
	return &m.Writer
}

// Make returns the destination: Into, a value from the MessageFactory, or nil if neither is set.
func (m *Message) Make(s *serde.Serde, name string) (any, error) {
	if m.Into != nil || s.MessageFactory == nil {
		return m.Into, nil
	}
	result, err := s.MessageFactory(m.Subject, name)
	if v := reflect.ValueOf(result); err == nil && (v.Kind() != reflect.Pointer || v.IsNil()) {
		return nil, fmt.Errorf("MessageFactory must return a non-nil pointer, got %T", result)
	}
	return result, err
}

// Decoder is the format-specific part of deserialization.
type Decoder struct {
	Type   string
	Decode func(*Message) (any, error)
	// Convert stores a rule's generic result, such as a map, in a pointer.
	Convert func(schema *schemaregistry.SchemaInfo, changed, into any) error
}

// Read deserializes a message, using into as the destination if it is not nil.
func Read(
	s *serde.BaseDeserializer, d *Decoder, topic string, headers []kafka.Header, payload []byte,
	into any,
) (any, error) {
	if payload == nil || len(payload) == 0 && serde.SchemaIDHeader(headers, s.SerdeType) == nil {
		return nil, nil
	}
	id := serde.SchemaID{SchemaType: d.Type}
	writer, size, err := s.GetWriterSchema(topic, headers, payload, &id)
	if err != nil {
		return nil, err
	}
	m := &Message{Topic: topic, Writer: writer, Indexes: id.MessageIndexes, Into: into}
	if m.Subject, err = s.SubjectNameStrategy(topic, s.SerdeType, writer); err != nil {
		return nil, err
	}
	mode := schemaregistry.Read
	m.Body, err = runEncodingRules(&s.Serde, m.Subject, topic, mode, &m.Writer, payload[size:])
	if err != nil {
		return nil, err
	}
	if m.Reader, err = s.GetReaderSchema(m.Subject); err != nil {
		return nil, err
	}
	if m.Reader != nil {
		m.Steps, err = s.GetMigrations(m.Subject, topic, &m.Writer, m.Reader, m.Body)
		if err != nil {
			return nil, err
		}
	}
	msg, err := d.Decode(m)
	if err != nil {
		return nil, err
	}
	changed, err := s.ExecuteRules(m.Subject, topic, mode, nil, m.Target(), msg)
	was := reflect.TypeOf(msg)
	if err != nil || changed == nil || reflect.TypeOf(changed) == was {
		return changed, err
	}
	if was.Kind() != reflect.Pointer {
		return changed, nil // The caller expects generic values.
	}
	result := reflect.New(was.Elem()).Interface()
	return result, d.Convert(m.Target(), changed, result)
}

// Store copies msg, which rules may have replaced, into the caller's destination.
func Store(into, msg any) error {
	if msg == nil || into == msg {
		return nil
	}
	to, from := reflect.ValueOf(into), reflect.ValueOf(msg)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		return fmt.Errorf("the destination must be a non-nil pointer, got %T", into)
	}
	if from.Type() == to.Type() {
		from = from.Elem()
	}
	if !from.Type().AssignableTo(to.Type().Elem()) {
		return fmt.Errorf("cannot store a %s in %T", from.Type(), into)
	}
	to.Elem().Set(from)
	return nil
}
