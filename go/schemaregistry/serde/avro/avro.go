// Package avro writes and reads Avro messages whose schemas a registry has, in two ways. The
// specific serializers take the types that github.com/actgardner/gogen-avro generates. The generic
// ones take plain structs, with fields named by the tag json, of which github.com/heetch/avro makes
// schemas and bytes.
//
// Here a message's Go type decides its bytes, and what a message of another version is read as.
// Rules are not run, and a message that has some is refused. Package avrov2 goes by the registry's
// schema and runs rules: it is the one for new programs.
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
	return nameSubjects(&s.Serde, conf.SubjectNameStrategyType, conf.SubjectNameStrategyConfig)
}

func configureDeserializer(s *serde.BaseDeserializer, client schemaregistry.Client,
	serdeType serde.Type, conf *DeserializerConfig) error {
	if conf == nil {
		conf = NewDeserializerConfig()
	}
	if err := s.ConfigureDeserializer(client, serdeType, &conf.DeserializerConfig); err != nil {
		return err
	}
	return nameSubjects(&s.Serde, conf.SubjectNameStrategyType, conf.SubjectNameStrategyConfig)
}

// nameSubjects sets the strategy that the properties ask for. Where they ask for none it stays the
// topic's name, and the registry is not asked what it binds to the topic: this package never has.
func nameSubjects(s *serde.Serde, kind serde.SubjectNameStrategyType,
	conf map[string]string) error {
	if kind == serde.NoStrategyType {
		return nil
	}
	var known schemas
	return s.ConfigureSubjectNameStrategy(kind, conf,
		func(info schemaregistry.SchemaInfo) (string, error) {
			found, err := known.parse(s.Client, info)
			if err != nil {
				return "", err
			}
			return found.fullName()
		})
}

// isNil tells whether a message is a tombstone.
func isNil(msg any) bool {
	v := reflect.ValueOf(msg)
	return !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil()
}

// write returns the headers and the payload of a message that is `body` by the schema `own`.
func write(s *serde.BaseSerializer, known *schemas, topic string, msg any, own string,
	body []byte) ([]kafka.Header, []byte, error) {
	info := schemaregistry.SchemaInfo{Schema: own}
	id, err := s.GetSchemaID(schemaType, topic, msg, &info)
	if err != nil {
		return nil, nil, err
	}
	if err := refuseRules(&s.Serde, topic, &info, schemaregistry.Write); err != nil {
		return nil, nil, err
	}
	if info.Schema != own {
		// The properties chose a schema, which readers will take these bytes for.
		chosen, err := known.parse(s.Client, info)
		if err != nil {
			return nil, nil, err
		}
		if left, err := chosen.check(body); err != nil || left != 0 {
			return nil, nil, fmt.Errorf("the bytes of this %T do not fit the schema %d, which the "+
				"serializer is told to write %s with: the Go type needs the same members in the "+
				"same order", msg, id.ID, topic)
		}
	}
	return s.SchemaIDSerializer(topic, s.SerdeType, body, id)
}

// decoder reads the bytes of a message, which are whole, into a pointer that is not nil.
type decoder func(writer *schema, body []byte, into any) error

// readNew returns a message in what the program's factory makes.
func readNew(s *serde.BaseDeserializer, known *schemas, decode decoder, topic string,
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

// readInto reads a message into what msg points to.
func readInto(s *serde.BaseDeserializer, known *schemas, decode decoder, topic string,
	headers []kafka.Header, payload []byte, msg any) error {
	m, err := open(s, known, topic, headers, payload)
	if m == nil {
		return err
	}
	return m.into(decode, msg)
}

// message is one whose schema was found, and whose bytes have all that it says.
type message struct {
	subject string
	writer  *schema
	body    []byte
}

// open returns neither a message nor an error for a tombstone.
func open(s *serde.BaseDeserializer, known *schemas, topic string, headers []kafka.Header,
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
	if err := refuseRules(&s.Serde, topic, &info, schemaregistry.Read); err != nil {
		return nil, err
	}
	if err := refuseMigrations(s, m.subject, topic, &info); err != nil {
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
		return fmt.Errorf("a message is read into a pointer that is not nil, and not into %T", msg)
	}
	defer caught(&err)
	return decode(m.writer, m.body, msg)
}

// caught makes an error of a panic: the libraries have some for types that do not fit.
func caught(err *error) {
	if said := recover(); said != nil {
		*err = fmt.Errorf("avro: %v", said)
	}
}

// refuseMigrations is for a program that wants messages as another version has them. The Go type
// does that, but for the rules that the versions between have.
func refuseMigrations(s *serde.BaseDeserializer, subject, topic string,
	writer *schemaregistry.SchemaInfo) error {
	reader, err := s.GetReaderSchema(subject)
	if reader == nil {
		return err
	}
	if err := refuseRules(&s.Serde, topic, &reader.SchemaInfo, schemaregistry.Read); err != nil {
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
		if err := refuseRules(&s.Serde, topic, &newer.SchemaInfo, step.RuleMode); err != nil {
			return err
		}
	}
	return nil
}

// refuseRules fails where a rule would have to run now: to pass over one could send in the clear
// what was to be hidden.
func refuseRules(s *serde.Serde, topic string, info *schemaregistry.SchemaInfo,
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
