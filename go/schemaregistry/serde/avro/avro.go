// Package avro serializes Avro with a schema registry. The specific serializers use types generated
// by github.com/actgardner/gogen-avro. The generic ones use plain structs with json tags, through
// github.com/heetch/avro.
//
// The Go type determines both the encoding and the reader schema. This package does not run rules,
// and rejects messages whose schemas have any. New programs should use package avrov2.
package avro

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

const schemaType = "AVRO"

func configureSerializer(s *serde.BaseSerializer, client schemaregistry.Client,
	serdeType serde.Type, conf *SerializerConfig) error {
	if conf == nil {
		conf = NewSerializerConfig()
	}
	if err := s.ConfigureSerializer(client, serdeType, &conf.SerializerConfig); err != nil {
		return err
	}
	return configureSubjects(&s.Serde, conf.SubjectNameStrategyType, conf.SubjectNameStrategyConfig)
}

func configureDeserializer(s *serde.BaseDeserializer, client schemaregistry.Client,
	serdeType serde.Type, conf *DeserializerConfig) error {
	if conf == nil {
		conf = NewDeserializerConfig()
	}
	if err := s.ConfigureDeserializer(client, serdeType, &conf.DeserializerConfig); err != nil {
		return err
	}
	return configureSubjects(&s.Serde, conf.SubjectNameStrategyType, conf.SubjectNameStrategyConfig)
}

// configureSubjects sets the subject name strategy. The default here is TopicNameStrategy, without
// a lookup of associations.
func configureSubjects(s *serde.Serde, kind serde.SubjectNameStrategyType,
	conf map[string]string) error {
	if kind == serde.NoStrategyType {
		return nil
	}
	var known schemaCache
	return s.ConfigureSubjectNameStrategy(kind, conf,
		func(info schemaregistry.SchemaInfo) (string, error) {
			found, err := known.parse(s.Client, info)
			if err != nil {
				return "", err
			}
			return found.fullName()
		})
}

// isNil reports whether a message is a tombstone.
func isNil(msg any) bool {
	v := reflect.ValueOf(msg)
	return !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil()
}

// write adds the schema ID to body, which is encoded with the schema own.
func write(s *serde.BaseSerializer, known *schemaCache, topic string, msg any, own string,
	body []byte) ([]kafka.Header, []byte, error) {
	info := schemaregistry.SchemaInfo{Schema: own}
	id, err := s.GetSchemaID(schemaType, topic, msg, &info)
	if err != nil {
		return nil, nil, err
	}
	if err := rejectRules(&s.Serde, topic, &info, schemaregistry.Write); err != nil {
		return nil, nil, err
	}
	if info.Schema != own {
		// The configuration selected another schema, with which readers will decode these bytes.
		chosen, err := known.parse(s.Client, info)
		if err != nil {
			return nil, nil, err
		}
		if left, err := chosen.check(body); err != nil || left != 0 {
			return nil, nil, fmt.Errorf("the bytes of this %T do not fit the schema %d, which the "+
				"serializer is configured to use for %s: the Go type needs the same fields in the "+
				"same order", msg, id.ID, topic)
		}
	}
	return s.SchemaIDSerializer(topic, s.SerdeType, body, id)
}

// decoder decodes a validated payload into a non-nil pointer.
type decoder func(writer *schema, body []byte, into any) error

// readNew decodes into a value from the MessageFactory.
func readNew(s *serde.BaseDeserializer, known *schemaCache, decode decoder, topic string,
	headers []kafka.Header, payload []byte) (any, error) {
	m, err := open(s, known, topic, headers, payload)
	if m == nil {
		return nil, err
	}
	if s.MessageFactory == nil {
		return nil, fmt.Errorf("a message of %s needs a Go type: set MessageFactory, or call "+
			"DeserializeInto", topic)
	}
	msg, err := s.MessageFactory(m.subject, m.writer.root.Name())
	if err != nil {
		return nil, err
	}
	if err := m.into(decode, msg); err != nil {
		return nil, err
	}
	return msg, nil
}

// readInto decodes a message into the pointer msg.
func readInto(s *serde.BaseDeserializer, known *schemaCache, decode decoder, topic string,
	headers []kafka.Header, payload []byte, msg any) error {
	m, err := open(s, known, topic, headers, payload)
	if m == nil {
		return err
	}
	return m.into(decode, msg)
}

// message is a payload that has been validated against its writer schema.
type message struct {
	subject string
	writer  *schema
	body    []byte
}

// open returns neither a message nor an error for a tombstone.
func open(s *serde.BaseDeserializer, known *schemaCache, topic string, headers []kafka.Header,
	payload []byte) (*message, error) {
	if payload == nil || len(payload) == 0 && serde.SchemaIDHeader(headers, s.SerdeType) == nil {
		return nil, nil
	}
	id := serde.SchemaID{SchemaType: schemaType}
	info, size, err := s.GetWriterSchema(topic, headers, payload, &id)
	if err != nil {
		return nil, err
	}
	m := &message{body: payload[size:]}
	if m.subject, err = s.SubjectNameStrategy(topic, s.SerdeType, info); err != nil {
		return nil, err
	}
	if err := rejectRules(&s.Serde, topic, &info, schemaregistry.Read); err != nil {
		return nil, err
	}
	if err := rejectMigrations(s, m.subject, topic, &info); err != nil {
		return nil, err
	}
	if m.writer, err = known.parse(s.Client, info); err != nil {
		return nil, err
	}
	if _, err := m.writer.check(m.body); err != nil {
		return nil, err
	}
	return m, nil
}

func (m *message) into(decode decoder, msg any) (err error) {
	if v := reflect.ValueOf(msg); v.Kind() != reflect.Pointer || v.IsNil() {
		return fmt.Errorf("the destination must be a non-nil pointer, got %T", msg)
	}
	defer recoverAsError(&err)
	return decode(m.writer, m.body, msg)
}

// recoverAsError converts a panic to an error. The libraries panic on mismatched types.
func recoverAsError(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("avro: %v", r)
	}
}

// rejectMigrations fails if reading as the configured version would require rules.
func rejectMigrations(s *serde.BaseDeserializer, subject, topic string,
	writer *schemaregistry.SchemaInfo) error {
	reader, err := s.GetReaderSchema(subject)
	if reader == nil {
		return err
	}
	if err := rejectRules(&s.Serde, topic, &reader.SchemaInfo, schemaregistry.Read); err != nil {
		return err
	}
	steps, err := s.GetMigrations(subject, topic, writer, reader, nil)
	if err != nil {
		return err
	}
	for _, step := range steps {
		newer := step.Target
		if step.RuleMode == schemaregistry.Downgrade {
			newer = step.Source
		}
		if err := rejectRules(&s.Serde, topic, &newer.SchemaInfo, step.RuleMode); err != nil {
			return err
		}
	}
	return nil
}

// rejectRules fails if a rule applies, because skipping it could expose data that should be
// encrypted.
func rejectRules(s *serde.Serde, topic string, info *schemaregistry.SchemaInfo,
	now schemaregistry.RuleMode) error {
	set := info.RuleSet
	if set == nil || !slices.Contains([]string{"", "ALL", "CLIENT"}, set.EnableAt) {
		return nil
	}
	rules, both := slices.Concat(set.DomainRules, set.EncodingRules), schemaregistry.WriteRead
	if now == schemaregistry.Upgrade || now == schemaregistry.Downgrade {
		rules, both = set.MigrationRules, schemaregistry.UpDown
	}
	registry := s.RuleRegistry
	if registry == nil {
		registry = serde.GlobalRuleRegistry()
	}
	for _, rule := range rules {
		disabled := rule.Disabled
		if override := registry.GetOverride(rule.Type); override != nil && override.Disabled != nil {
			disabled = *override.Disabled
		}
		mode, known := schemaregistry.ParseMode(rule.Mode)
		if !disabled && (!known || mode == now || mode == both) {
			return fmt.Errorf("a schema of %s has the rule %q of the type %s, and the package "+
				"serde/avro runs no rules. Use serde/avrov2, or disable the rule: in the schema, or "+
				"here with serde.RegisterRuleOverride", topic, rule.Name, rule.Type)
		}
	}
	return nil
}
