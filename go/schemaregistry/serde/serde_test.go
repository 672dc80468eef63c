package serde

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
)

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %#v\nwant %#v", got, want)
	}
}

// Any prefix gives either an ID or an error.
func TestDamagedIDs(t *testing.T) {
	guid := append([]byte{1}, make([]byte, 16)...)
	for _, test := range []struct {
		kind    string
		payload []byte
		size    int
	}{
		{"AVRO", nil, 0},
		{"AVRO", []byte{0, 0, 0, 1}, 0},
		{"AVRO", []byte{0, 0, 0, 0, 1, 9}, 5},
		{"AVRO", guid[:16], 0},
		{"AVRO", guid, 17},
		{"AVRO", []byte("{}"), 0},
		{"PROTOBUF", []byte{0, 0, 0, 0, 1}, 0},
		{"PROTOBUF", []byte{0, 0, 0, 0, 1, 0}, 6},
		{"PROTOBUF", []byte{0, 0, 0, 0, 1, 4, 2}, 0},
		{"PROTOBUF", []byte{0, 0, 0, 0, 1, 1}, 0},
		{"PROTOBUF", []byte{0, 0, 0, 0, 1, 0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1}, 0},
	} {
		id := SchemaID{SchemaType: test.kind}
		size, err := id.FromBytes(test.payload)
		if size != test.size || (err == nil) != (size > 0) {
			t.Errorf("%x: %d, %v", test.payload, size, err)
		}
	}
}

func TestAHeaderGoesFirst(t *testing.T) {
	id, err := NewSchemaID("AVRO", 7, "89791762-2336-4186-9674-299b90a802e2")
	if err != nil {
		t.Fatal(err)
	}
	headers, payload, err := HeaderSchemaIDSerializer("t", KeySerde, []byte("x"), *id)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, []any{headers[0].Key, payload}, []any{"__key_schema_id", []byte("x")})
	var read SchemaID
	size, err := DualSchemaIDDeserializer("t", KeySerde, headers, payload, &read)
	equal(t, []any{size, err, read.GUID}, []any{0, nil, id.GUID})
	damaged := []kafka.Header{{Key: "__key_schema_id", Value: []byte{1, 2}}}
	if _, err := DualSchemaIDDeserializer("t", KeySerde, damaged, payload, &read); err == nil {
		t.Fatal("a damaged header was passed over")
	}
	if _, _, err := HeaderSchemaIDSerializer("t", KeySerde, nil, SchemaID{ID: 7}); err == nil {
		t.Fatal("there is no guid")
	}
}

// upper converts a string to upper case. As a condition, it requires a non-empty string.
type upper struct{ ErrorAction }

func (upper) Type() string { return "UPPER" }

func (upper) Transform(ctx RuleContext, msg interface{}) (interface{}, error) {
	text := msg.(string)
	if text == "broken" {
		return nil, errors.New("it is broken")
	}
	if ctx.Rule.Kind == "CONDITION" {
		return text != "", nil
	}
	return strings.ToUpper(text) + *ctx.GetParameter("end"), nil
}

// noted is an action that records each rule's result.
type noted struct {
	ErrorAction
	log *[]string
}

func (noted) Type() string { return "NOTE" }

func (n noted) Run(ctx RuleContext, _ interface{}, err error) error {
	text := ctx.Rule.Name
	if err != nil {
		text += ": " + err.Error()
	}
	*n.log = append(*n.log, text)
	return nil
}

func TestRules(t *testing.T) {
	var recorded []string
	registry := NewRuleRegistry()
	registry.RegisterExecutor(upper{})
	registry.RegisterAction(noted{log: &recorded})
	s := &Serde{RuleRegistry: &registry}
	end := map[string]string{"end": "!"}
	rule := func(change func(*schemaregistry.Rule)) schemaregistry.Rule {
		r := schemaregistry.Rule{
			Name: "r", Kind: "TRANSFORM", Mode: "WRITE", Type: "UPPER", Params: end,
		}
		change(&r)
		return r
	}
	same := func(*schemaregistry.Rule) {}
	for _, test := range []struct {
		name, msg string
		rules     []schemaregistry.Rule
		want      any
		err       string
		calls     []string
	}{
		{"one", "a", []schemaregistry.Rule{rule(same)}, "A!", "", nil},
		{"two", "a", []schemaregistry.Rule{rule(same), rule(same)}, "A!!", "", nil},
		{"another mode", "a", []schemaregistry.Rule{rule(func(r *schemaregistry.Rule) {
			r.Mode = "READ"
		})}, "a", "", nil},
		{"disabled", "a", []schemaregistry.Rule{rule(func(r *schemaregistry.Rule) {
			r.Disabled, r.Type = true, "ENCRYPT"
		})}, "a", "", nil},
		{"nobody runs it", "a", []schemaregistry.Rule{rule(func(r *schemaregistry.Rule) {
			r.Type, r.OnFailure = "ENCRYPT", "NONE"
		})}, nil, `the rule "r" of the type ENCRYPT`, nil},
		{"no such mode", "a", []schemaregistry.Rule{rule(func(r *schemaregistry.Rule) {
			r.Mode = "SOMETIMES"
		})}, nil, "SOMETIMES", nil},
		{"it fails", "broken", []schemaregistry.Rule{rule(same)}, nil, "r failed: it is broken", nil},
		{"it may fail", "broken", []schemaregistry.Rule{rule(func(r *schemaregistry.Rule) {
			r.OnFailure = "NOTE,ERROR"
		})}, "broken", "", []string{"r: it is broken"}},
		{"a check", "", []schemaregistry.Rule{rule(func(r *schemaregistry.Rule) {
			r.Kind, r.Doc = "CONDITION", "a text is needed"
		})}, nil, "a text is needed", nil},
		{"a check that is right", "a", []schemaregistry.Rule{rule(func(r *schemaregistry.Rule) {
			r.Kind, r.OnSuccess = "CONDITION", "NOTE"
		})}, "a", "", []string{"r"}},
		{"no such action", "a", []schemaregistry.Rule{rule(func(r *schemaregistry.Rule) {
			r.OnSuccess = "DLQ"
		})}, nil, "could not find rule action of type DLQ", nil},
	} {
		recorded = nil
		info := &schemaregistry.SchemaInfo{RuleSet: &schemaregistry.RuleSet{DomainRules: test.rules}}
		got, err := s.ExecuteRules("s", "t", schemaregistry.Write, nil, info, test.msg)
		if test.err == "" && err != nil || test.err != "" &&
			(err == nil || !strings.Contains(err.Error(), test.err)) {
			t.Fatalf("%s: %v", test.name, err)
		}
		equal(t, got, test.want)
		equal(t, recorded, test.calls)
		var condition RuleConditionErr
		equal(t, errors.As(err, &condition), test.err == "a text is needed")
	}
}

func TestSubjects(t *testing.T) {
	name := func(schemaregistry.SchemaInfo) (string, error) { return "a.B", nil }
	schema := schemaregistry.SchemaInfo{Schema: "{}"}
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig("mock://"))
	if err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[string]string{
		"": "t-key", "topic": "t-key", "RECORD": "a.B", "TOPIC_RECORD": "t-a.B", "ASSOCIATED": "t-key",
	} {
		strategy, err := ParseSubjectNameStrategyType(kind)
		if err != nil {
			t.Fatal(err)
		}
		s := &Serde{Client: client}
		if err := s.ConfigureSubjectNameStrategy(strategy, nil, name); err != nil {
			t.Fatal(err)
		}
		got, err := s.SubjectNameStrategy("t", KeySerde, schema)
		equal(t, []any{got, err}, []any{want, nil})
	}
	if _, err := ParseSubjectNameStrategyType("TOPICS"); err == nil {
		t.Fatal("there is no such strategy")
	}
	fallback := map[string]string{FallbackTypeConfig: "NONE"}
	strategy, err := AssociatedNameStrategy(client, fallback, name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := strategy("t", KeySerde, schema); err == nil {
		t.Fatal("the topic is bound to nothing")
	}
}

func TestPatternsOfTags(t *testing.T) {
	for _, test := range []struct {
		name, pattern string
		fits          bool
	}{
		{"a.b.c", "a.*.c", true}, {"a.b.c", "a.*", false}, {"a.b.c", "**.c", true},
		{"a.b.c", "**.*", true}, {"a*c", `a\*c`, true}, {"abc", `a\*c`, false}, {"aéc", "a?c", true},
		{"a(b", "a(b", true}, {strings.Repeat("a", 1000), strings.Repeat("*a", 50) + "b", false},
	} {
		equal(t, match(test.name, test.pattern), test.fits)
	}
}

func TestUsesRegisteredSchema(t *testing.T) {
	equal(t, NewSerializerConfig().UsesRegisteredSchema(), false)
	equal(t, (&SerializerConfig{UseLatestVersion: true}).UsesRegisteredSchema(), true)
}
