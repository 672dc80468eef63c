// Package jsonschema serializes JSON with a schema registry. It encodes with encoding/json, and
// derives schemas from structs with github.com/invopop/jsonschema.
package jsonschema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"sync"

	"github.com/invopop/jsonschema"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/internal/flow"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

// SchemaType is the type of JSON Schemas.
const SchemaType = "JSON"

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
	s := &Serializer{Serde: newSerde(conf.EnableValidation)}
	s.encoder = flow.Encoder{Type: SchemaType, Derive: derive, Encode: s.encode}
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
	s := &Deserializer{Serde: newSerde(conf.EnableValidation)}
	s.decoder = flow.Decoder{Type: SchemaType, Decode: s.decode, Convert: convert}
	if err := s.ConfigureDeserializer(client, serdeType, &conf.DeserializerConfig); err != nil {
		return nil, err
	}
	properties := flow.Reading(&conf.DeserializerConfig)
	return s, properties.Prepare(&s.BaseDeserializer.Serde, s.fields, s.GetRecordName)
}

// GetRecordName returns the title of a schema.
func (s *Serializer) GetRecordName(info schemaregistry.SchemaInfo) (string, error) {
	return s.recordName(s.Client, info)
}

// GetRecordName returns the title of a schema.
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

// Serialize encodes a message, prefixed with its schema ID. A nil message is a tombstone.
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

func derive(msg any) (info schemaregistry.SchemaInfo, err error) {
	text, ok := derived.Load(reflect.TypeOf(msg))
	if !ok {
		result, err := json.Marshal(jsonschema.Reflect(msg))
		if err != nil {
			return info, err
		}
		text, _ = derived.LoadOrStore(reflect.TypeOf(msg), string(result))
	}
	return schemaregistry.SchemaInfo{Schema: text.(string), SchemaType: SchemaType}, nil
}

func (s *Serializer) encode(info *schemaregistry.SchemaInfo, msg any) ([]byte, []int, error) {
	body, err := json.Marshal(msg)
	if err == nil && s.validate {
		err = s.check(s.Client, *info, body)
	}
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
	body := m.Body
	if len(m.Steps) != 0 {
		msg, err := unmarshal(body)
		if err != nil {
			return nil, err
		}
		if msg, err = s.ExecuteMigrations(m.Steps, m.Subject, m.Topic, msg); err != nil {
			return nil, err
		}
		if body, err = json.Marshal(msg); err != nil {
			return nil, err
		}
	}
	if s.validate {
		schema := m.Writer
		if len(m.Steps) != 0 {
			schema = m.Reader.SchemaInfo
		}
		if err := s.check(s.Client, schema, body); err != nil {
			return nil, err
		}
	}
	msg, err := m.Make(&s.BaseDeserializer.Serde, "")
	if err != nil {
		return nil, err
	}
	if msg == nil {
		return unmarshal(body)
	}
	if err := json.Unmarshal(body, msg); err != nil {
		return nil, fmt.Errorf("the message cannot be read into %T: %w", msg, err)
	}
	return msg, nil
}

func convert(_ *schemaregistry.SchemaInfo, changed, into any) error {
	text, err := json.Marshal(changed)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// unmarshal returns generic values. Numbers are float64, or json.Number if that would lose
// precision.
func unmarshal(text []byte) (value any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err = decoder.Decode(&value); err != nil {
		return nil, fmt.Errorf("the message is not valid JSON: %w", err)
	}
	return floats(value), nil
}

func floats(value any) any {
	switch value := value.(type) {
	case json.Number:
		number, err := value.Float64()
		whole, isWhole := strconv.ParseInt(value.String(), 10, 64)
		if err != nil || isWhole == nil && int64(number) != whole {
			return value
		}
		return number
	case []any:
		for i := range value {
			value[i] = floats(value[i])
		}
	case map[string]any:
		for name := range value {
			value[name] = floats(value[name])
		}
	}
	return value
}
