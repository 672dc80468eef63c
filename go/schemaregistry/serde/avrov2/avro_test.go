package avrov2

import (
	"encoding/binary"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hamba/avro/v2"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/rules/cel"
	"github.com/wellhead-io/wellhead/go/schemaregistry/rules/jsonata"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %#v\nwant %#v", got, want)
	}
}

func serdes(t *testing.T, change func(*SerializerConfig, *DeserializerConfig),
) (schemaregistry.Client, *Serializer, *Deserializer) {
	t.Helper()
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig("mock://"))
	must(t, err)
	write, read := NewSerializerConfig(), NewDeserializerConfig()
	if change != nil {
		change(write, read)
	}
	s, err := NewSerializer(client, serde.ValueSerde, write)
	must(t, err)
	d, err := NewDeserializer(client, serde.ValueSerde, read)
	must(t, err)
	return client, s, d
}

type Base struct {
	ID int64 `avro:"id"`
}

type Node struct {
	Base
	Name  string        `avro:"name"`
	Next  *Node         `avro:"next"`
	Took  time.Duration `avro:"took"`
	Small int           `avro:"small"`
	inner int
}

func TestRoundTrip(t *testing.T) {
	_, s, d := serdes(t, nil)
	sent := &Node{Base{1}, "a", &Node{Base{2}, "b", nil, 0, 0, 0}, time.Second, -5, 0}
	bytes, err := s.Serialize("t", sent)
	must(t, err)
	var read Node
	must(t, d.DeserializeInto("t", bytes, &read))
	equal(t, &read, sent)
	// Without a factory a message is a value of Go's own types.
	own, err := d.Deserialize("t", bytes)
	must(t, err)
	equal(t, own.(map[string]any)["name"], "a")
	d.MessageFactory = func(subject, name string) (any, error) {
		equal(t, subject+" "+name, "t-value Node")
		return &Node{}, nil
	}
	result, err := d.Deserialize("t", bytes)
	must(t, err)
	equal(t, result, sent)
	for _, nothing := range []any{nil, (*Node)(nil)} {
		bytes, err := s.Serialize("t", nothing)
		must(t, err)
		equal(t, bytes, []byte(nil))
	}
	own, err = d.Deserialize("t", nil)
	equal(t, []any{own, err}, []any{nil, nil})
}

func TestTypesWithoutASchema(t *testing.T) {
	_, s, _ := serdes(t, nil)
	for _, msg := range []any{
		&map[string]any{"a": 1}, &struct{ C chan int }{}, &struct{ F func() }{}, new(complex64),
	} {
		if _, err := s.Serialize("t", msg); err == nil || !strings.Contains(err.Error(), "Avro") {
			t.Errorf("%T: %v", msg, err)
		}
	}
}

// An int beyond 32 bits is rejected, not truncated.
func TestIntOverflow(t *testing.T) {
	client, s, d := serdes(t, nil)
	wide := 1 << 40
	type many struct {
		List []int          `avro:"list"`
		Dict map[string]int `avro:"dict"`
		May  *int           `avro:"may"`
	}
	for says, msg := range map[string]any{
		"next: small":   &Node{Next: &Node{Small: wide}},
		"list: [1]":     &many{List: []int{1, wide}},
		"dict: k":       &many{Dict: map[string]int{"k": wide}},
		"may: 10995116": &many{May: &wide},
	} {
		if _, err := s.Serialize("t", msg); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", says, err)
		}
	}
	// A schema that has a long there takes it.
	_, err := client.Register("wide-value", schemaregistry.SchemaInfo{Schema: `{"type": "record",
		"name": "Wide", "fields": [{"name": "small", "type": ["null", "long"]}]}`}, false)
	must(t, err)
	s.Conf.UseLatestVersion = true
	bytes, err := s.Serialize("wide", &map[string]any{"small": wide})
	must(t, err)
	read, err := d.Deserialize("wide", bytes)
	must(t, err)
	equal(t, read, map[string]any{"small": int64(wide)})
}

// Truncated or corrupt messages never produce made-up fields or oversized allocations.
func TestDamagedMessages(t *testing.T) {
	client, s, d := serdes(t, nil)
	bytes, err := s.Serialize("t", &Node{Base{1}, "name", &Node{Name: "b"}, 1, 2, 0})
	must(t, err)
	for size := 1; size < len(bytes); size++ {
		if got, err := d.Deserialize("t", bytes[:size]); err == nil {
			t.Errorf("%d of %d bytes: %v", size, len(bytes), got)
		}
	}
	for i := 5; i < len(bytes); i++ {
		for _, b := range []byte{0, 1, 0x7f, 0x80, 0xff} {
			damaged := append([]byte{}, bytes...)
			damaged[i] = b
			_, _ = d.Deserialize("t", damaged)
		}
	}
	for _, schema := range []string{
		`{"type":"array","items":"null"}`, `{"type":"array","items":"int"}`, `"string"`,
		`{"type":"array","items":{"type":"array","items":"null"}}`, `{"type":"map","values":"null"}`,
	} {
		id, err := client.Register("hostile-value", schemaregistry.SchemaInfo{Schema: schema}, false)
		must(t, err)
		for _, count := range []int64{1 << 40, -1 << 40, -1 << 63, 1<<63 - 1} {
			message := binary.BigEndian.AppendUint32([]byte{0}, uint32(id))
			message = binary.AppendVarint(message, count)
			message = binary.AppendVarint(message, count)
			if got, err := d.Deserialize("hostile", message); err == nil {
				t.Errorf("%s with %d items: %T", schema, count, got)
			}
		}
	}
}

func TestARecordMayNotBeNestedForever(t *testing.T) {
	schema := avro.MustParse(`{"type": "record", "name": "L",
		"fields": [{"name": "l", "type": ["null", "L"]}]}`)
	deep := make([]byte, 1<<20)
	for i := range deep {
		deep[i] = 2
	}
	if err := check(schema, deep); err == nil || !strings.Contains(err.Error(), "nested records") {
		t.Fatal(err)
	}
}

// A rule changes a copy: the program's message stays as it is.
func TestRulesLeaveTheMessageAlone(t *testing.T) {
	cel.Register()
	client, s, d := serdes(t, func(write *SerializerConfig, _ *DeserializerConfig) {
		write.UseLatestVersion = true
	})
	schema, err := StructToSchema(reflect.TypeFor[Node]())
	must(t, err)
	info := schemaregistry.SchemaInfo{Schema: schema.String(), RuleSet: &schemaregistry.RuleSet{
		DomainRules: []schemaregistry.Rule{
			{Name: "mask", Kind: "TRANSFORM", Mode: "WRITE", Type: "CEL_FIELD",
				Expr: "typeName == 'STRING' ; value + '*'"},
			{Name: "count", Kind: "TRANSFORM", Mode: "WRITE", Type: "CEL_FIELD",
				Expr: "name == 'small' ; value + message.id"},
			{Name: "id", Kind: "CONDITION", Mode: "WRITE", Type: "CEL", Expr: "message.id > 0"},
		},
	}}
	_, err = client.Register("t-value", info, false)
	must(t, err)
	next := &Node{Base: Base{3}, Name: "b"}
	sent := &Node{Base: Base{7}, Name: "a", Next: next, Small: 1}
	bytes, err := s.Serialize("t", sent)
	must(t, err)
	equal(t, sent, &Node{Base: Base{7}, Name: "a", Next: next, Small: 1})
	equal(t, next, &Node{Base: Base{3}, Name: "b"})
	var read Node
	must(t, d.DeserializeInto("t", bytes, &read))
	want := &Node{Base: Base{3}, Name: "b*", Small: 3}
	equal(t, read, Node{Base: Base{7}, Name: "a*", Next: want, Small: 8})
	_, err = s.Serialize("t", &Node{})
	if err == nil || !strings.Contains(err.Error(), "message.id > 0") {
		t.Fatal(err)
	}
}

// A rule may replace the whole message in either direction. Its numbers are converted to the
// schema.
func TestRulesMakeAMessage(t *testing.T) {
	type sum struct {
		Name  string   `avro:"name"`
		Total float64  `avro:"total"`
		Part  *float32 `avro:"part"`
		Count int32    `avro:"count"`
	}
	client, s, d := serdes(t, func(write *SerializerConfig, _ *DeserializerConfig) {
		write.UseLatestVersion = true
	})
	schema, err := StructToSchema(reflect.TypeFor[sum]())
	must(t, err)
	more := "{'name': message.name + '*', 'total': 3, 'part': 2, 'count': message.count + 1}"
	info := schemaregistry.SchemaInfo{Schema: schema.String(), RuleSet: &schemaregistry.RuleSet{
		DomainRules: []schemaregistry.Rule{
			{Name: "more", Kind: "TRANSFORM", Mode: "WRITEREAD", Type: "CEL", Expr: more},
		},
	}}
	_, err = client.Register("t-value", info, false)
	must(t, err)
	bytes, err := s.Serialize("t", &sum{Name: "a"})
	must(t, err)
	part := float32(2)
	want := sum{Name: "a**", Total: 3, Part: &part, Count: 2}
	var read sum
	must(t, d.DeserializeInto("t", bytes, &read))
	equal(t, read, want)
	d.MessageFactory = func(string, string) (any, error) { return &sum{}, nil }
	result, err := d.Deserialize("t", bytes)
	must(t, err)
	equal(t, result, &want)
}

// A record of the same name in two schemas is two records.
func TestReferencesAreTheSchemasOwn(t *testing.T) {
	client, s, d := serdes(t, func(write *SerializerConfig, _ *DeserializerConfig) {
		write.UseLatestVersion = true
	})
	for topic, kind := range map[string]string{"a": "string", "b": "long"} {
		_, err := client.Register(topic+"-part", schemaregistry.SchemaInfo{Schema: `{"type": "record",
			"name": "Part", "fields": [{"name": "v", "type": "` + kind + `"}]}`}, false)
		must(t, err)
		_, err = client.Register(topic+"-value", schemaregistry.SchemaInfo{
			Schema: `{"type": "record", "name": "Whole", "fields": [{"name": "p", "type": "Part"}]}`,
			References: []schemaregistry.Reference{
				{Name: "Part", Subject: topic + "-part", Version: 1},
			},
		}, false)
		must(t, err)
	}
	for topic, v := range map[string]any{"a": "x", "b": int64(1)} {
		msg := map[string]any{"p": map[string]any{"v": v}}
		bytes, err := s.Serialize(topic, &msg)
		must(t, err)
		read, err := d.Deserialize(topic, bytes)
		must(t, err)
		equal(t, read, msg)
	}
}

func TestAStructWithoutAnyMemberIsRefused(t *testing.T) {
	_, s, d := serdes(t, nil)
	bytes, err := s.Serialize("t", &Node{Name: "a"})
	must(t, err)
	var forJSON struct {
		Name string `json:"name"`
	}
	err = d.DeserializeInto("t", bytes, &forJSON)
	if err == nil || !strings.Contains(err.Error(), `tags such as `+"`"+`avro:"`) {
		t.Fatalf("read %+v, and the error is %v", forJSON, err)
	}
	var part struct {
		Name string `avro:"name"`
	}
	must(t, d.DeserializeInto("t", bytes, &part))
	equal(t, part.Name, "a")
}

// Every constructor configures the global rule executors. The race detector checks this test.
func TestConcurrentConstruction(t *testing.T) {
	jsonata.Register()
	client, _, _ := serdes(t, nil)
	done := make(chan error, 8)
	for range cap(done) {
		go func() {
			_, err := NewSerializer(client, serde.ValueSerde, nil)
			done <- err
		}()
	}
	for range cap(done) {
		must(t, <-done)
	}
}

// hookedSchema calls hook the first time its type is read.
type hookedSchema struct {
	avro.Schema
	hook func()
}

func (s *hookedSchema) Type() avro.Type {
	if hook := s.hook; hook != nil {
		s.hook = nil
		hook()
	}
	return s.Schema.Type()
}

func TestOverflowCheckWhileAnotherCallerCompilesIt(t *testing.T) {
	var checker overflowChecker
	var second error
	schema := &hookedSchema{Schema: primitive(avro.Int)}
	schema.hook = func() { second = checker.check(schema, 1<<40) }
	must(t, checker.check(schema, 1))
	if second == nil {
		t.Fatal("the overflow was not detected")
	}
}
