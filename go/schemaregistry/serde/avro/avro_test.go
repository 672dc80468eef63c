package avro

import (
	"encoding/binary"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde/avro/testdata/shop"
)

type info = schemaregistry.SchemaInfo

type item struct {
	Name string `json:"name"`
	Paid bool   `json:"paid"`
}

// fixture has all four over one registry in memory.
type fixture struct {
	*testing.T
	client       schemaregistry.Client
	generic      *GenericSerializer
	specific     *SpecificSerializer
	fromGeneric  *GenericDeserializer
	fromSpecific *SpecificDeserializer
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t}
	var errs [5]error
	f.client, errs[0] = schemaregistry.NewClient(schemaregistry.NewConfig("mock://"))
	f.generic, errs[1] = NewGenericSerializer(f.client, serde.ValueSerde, nil)
	f.specific, errs[2] = NewSpecificSerializer(f.client, serde.ValueSerde, nil)
	f.fromGeneric, errs[3] = NewGenericDeserializer(f.client, serde.ValueSerde, nil)
	f.fromSpecific, errs[4] = NewSpecificDeserializer(f.client, serde.ValueSerde, nil)
	f.must(errs[:]...)
	return f
}

func (f *fixture) must(errs ...error) {
	f.Helper()
	serde.InitFailFunc(f.T)("a step", errs...)
}

func (f *fixture) refused(err error, text string) {
	f.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		f.Errorf("%v does not say %q", err, text)
	}
}

// written registers a schema, and returns a message of it with these bytes.
func (f *fixture) written(subject string, schema info, body string) []byte {
	f.Helper()
	id, err := f.client.Register(subject, schema, false)
	f.must(err)
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), body...)
}

func record(name, fields string) info {
	return info{Schema: `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`}
}

const itemFields = `{"name":"name","type":"string"},{"name":"paid","type":"boolean"}`

// Schemas, bytes, factory names and decoded values match confluent-kafka-go.
func TestTheBytesAreTheOriginals(t *testing.T) {
	want, err := os.ReadFile("testdata/golden/golden.txt")
	if err != nil {
		t.Fatal(err)
	}
	got, err := exec.Command("go", "run", "./testdata/golden").CombinedOutput()
	if err != nil || string(got) != string(want) {
		t.Fatalf("%v: got\n%s\nwant\n%s", err, got, want)
	}
}

func TestOtherVersionsAreReadAsTheGoType(t *testing.T) {
	f := newFixture(t)
	const gone = `{"name":"gone","type":{"type":"map","values":"long"}},`
	const goneBytes = "\x02\x02k\x02\x00"
	old := record("org.shop.order_line", gone+`{"name":"item","type":"string"}`)
	var line shop.Order_line
	payload := f.written("a-value", old, goneBytes+"\x06pen")
	f.must(f.fromSpecific.DeserializeInto("a", payload, &line))
	f.must(serde.Expect(line.Item, "pen"), serde.Expect(line.Count, int32(1)))

	payload = f.written("b-value", record("item", gone+itemFields), goneBytes+"\x06ink\x01")
	f.refused(f.fromSpecific.DeserializeInto("b", payload, &line), "as *shop.Order_line")
	// A mismatched type does not break decoding into the next type.
	var number int
	f.refused(f.fromGeneric.DeserializeInto("b", payload, &number), "cannot unmarshal")
	var read item
	f.must(f.fromGeneric.DeserializeInto("b", payload, &read))
	f.must(serde.Expect(read, item{"ink", true}))
}

// The inner type has its namespace from the record around it, and is used first in another one.
func TestReferences(t *testing.T) {
	f := newFixture(t)
	inner := record("item", itemFields).Schema
	f.written("box", record("lib.box", `{"name":"in","type":`+inner+`}`), "")
	f.written("color", info{Schema: `{"type":"enum","name":"lib.color","symbols":["A","B"]}`}, "")
	f.written("hash", info{Schema: `{"type":"fixed","name":"lib.hash","size":2}`}, "")
	outer := record("app.shelf", `{"name":"first","type":["null","lib.item"]},
		{"name":"color","type":"lib.color"},
		{"name":"hashes","type":{"type":"map","values":"lib.hash"}},
		{"name":"boxes","type":{"type":"array","items":"lib.box"}}`)
	for _, name := range []string{"box", "color", "hash", "box"} {
		ref := schemaregistry.Reference{Name: "lib." + name, Subject: name, Version: 1}
		outer.References = append(outer.References, ref)
	}
	const body = "\x02\x02a\x01" + "\x02" + "\x02\x02kxy\x00" + "\x02\x02b\x00\x00"
	type box struct {
		In item `json:"in"`
	}
	type shelf struct {
		First *item `json:"first"`
		Boxes []box `json:"boxes"`
	}
	var read shelf
	f.must(f.fromGeneric.DeserializeInto("t", f.written("t-value", outer, body), &read))
	f.must(serde.Expect(read, shelf{&item{"a", true}, []box{{item{"b", false}}}}))

	outer.References = outer.References[:1]
	f.refused(f.fromGeneric.DeserializeInto("u", f.written("u-value", outer, body), &read), "color")
}

// The libraries accept a message without its last boolean, and allocate for unchecked lengths.
func TestDamagedMessagesAreRefused(t *testing.T) {
	f := newFixture(t)
	for _, one := range []struct {
		topic string
		by    serde.Serializer
		back  serde.Deserializer
		msg   any
	}{
		{"a", f.generic, f.fromGeneric, &item{"pen", true}},
		{"b", f.specific, f.fromSpecific, &shop.Order_line{
			Item: "pen", Sizes: []int32{1}, Tags: map[string]string{"a": "b"}, Gift: true,
		}},
	} {
		payload, err := one.by.Serialize(one.topic, one.msg)
		into := reflect.New(reflect.TypeOf(one.msg).Elem()).Interface()
		f.must(err, one.back.DeserializeInto(one.topic, payload, into), serde.Expect(into, one.msg))
		for size := 1; size < len(payload); size++ {
			f.refused(one.back.DeserializeInto(one.topic, payload[:size], into), "the message ends")
		}
		huge := binary.AppendVarint(payload[:5:5], 1<<31-1)
		f.refused(one.back.DeserializeInto(one.topic, huge, into), "the message ends")
		f.refused(one.back.DeserializeInto(one.topic, []byte("{}"), into), "magic byte")
	}
}

func TestTombstonesAndWrongTypes(t *testing.T) {
	f := newFixture(t)
	for _, by := range []serde.Serializer{f.generic, f.specific} {
		for _, none := range []any{nil, (*shop.Order_line)(nil)} {
			payload, err := by.Serialize("t", none)
			f.must(err, serde.Expect(payload, []byte(nil)))
		}
	}
	_, err := f.specific.Serialize("t", &item{})
	f.refused(err, "not *avro.item")
	_, err = f.generic.Serialize("t", make(chan int))
	f.refused(err, "chan int")

	payload, err := f.generic.Serialize("t", item{})
	f.must(err)
	for _, back := range []serde.Deserializer{f.fromGeneric, f.fromSpecific} {
		msg, err := back.Deserialize("t", nil)
		f.must(err, serde.Expect(msg, nil))
		_, err = back.Deserialize("t", payload)
		f.refused(err, "MessageFactory")
		for _, into := range []any{nil, item{}, (*shop.Order_line)(nil)} {
			f.refused(back.DeserializeInto("t", payload, into), "a non-nil pointer")
		}
	}
	f.refused(f.fromSpecific.DeserializeInto("t", payload, &item{}), "gogen-avro")
	payload = f.written("json-value", info{SchemaType: "JSON", Schema: `{"type":"string"}`}, "\x00")
	f.refused(f.fromGeneric.DeserializeInto("json", payload, new(string)), "the type JSON")
}

func TestAChosenSchemaHasToFitTheBytes(t *testing.T) {
	f := newFixture(t)
	f.generic.Conf.UseLatestVersion = true
	want := f.written("t-value", record("org.Other", itemFields), "\x06pen\x01")
	payload, err := f.generic.Serialize("t", &item{"pen", true})
	f.must(err, serde.Expect(payload, want))
	for topic, fields := range map[string]string{
		"more":  itemFields + `,{"name":"n","type":"int","default":0}`,
		"fewer": `{"name":"name","type":"string"}`,
	} {
		f.written(topic+"-value", record("item", fields), "")
		_, err = f.generic.Serialize(topic, &item{"pen", true})
		f.refused(err, "do not fit the schema")
	}
}

func TestHeadersAndSubjects(t *testing.T) {
	f := newFixture(t)
	conf := NewSerializerConfig()
	conf.SubjectNameStrategyType = serde.TopicRecordNameStrategyType
	by, err := NewSpecificSerializer(f.client, serde.ValueSerde, conf)
	f.must(err)
	by.SchemaIDSerializer = serde.HeaderSchemaIDSerializer
	headers, payload, err := by.SerializeWithHeaders("t", &shop.Order_line{Item: "a"})
	f.must(err, serde.Expect(payload, []byte("\x02a\x00\x00\x00\x00\x00")))
	subjects, err := f.client.GetAllSubjects()
	f.must(err, serde.Expect(subjects, []string{"t-org.shop.order_line"}))
	var read shop.Order_line
	f.must(f.fromSpecific.DeserializeWithHeadersInto("t", headers, payload, &read))
	f.must(serde.Expect(read.Item, "a"))
}

func TestNoRuleIsPassedOver(t *testing.T) {
	f := newFixture(t)
	f.generic.Conf.UseLatestVersion = true
	ruled := func(topic string, rules schemaregistry.RuleSet) (write, read error) {
		schema := record("item", itemFields)
		schema.RuleSet = &rules
		payload := f.written(topic+"-value", schema, "\x00\x00")
		_, write = f.generic.Serialize(topic, item{})
		return write, f.fromGeneric.DeserializeInto(topic, payload, &item{})
	}
	rule := func(mode string) []schemaregistry.Rule {
		return []schemaregistry.Rule{{Name: "hide", Kind: "TRANSFORM", Type: "ENCRYPT", Mode: mode}}
	}
	write, read := ruled("a", schemaregistry.RuleSet{DomainRules: rule("WRITE")})
	f.refused(write, `the rule "hide"`)
	f.must(read)
	write, read = ruled("b", schemaregistry.RuleSet{EncodingRules: rule("WRITEREAD")})
	f.refused(write, `the rule "hide"`)
	f.refused(read, `the rule "hide"`)

	// Migration rules apply only if the reader selects another version.
	old := f.written("c-value", record("item", `{"name":"name","type":"string"}`), "\x00")
	f.must(ruled("c", schemaregistry.RuleSet{MigrationRules: rule("UPGRADE")}))
	f.must(f.fromGeneric.DeserializeInto("c", old, &item{}))
	f.fromGeneric.Conf.UseLatestVersion = true
	f.refused(f.fromGeneric.DeserializeInto("c", old, &item{}), `the rule "hide"`)

	registry, off := serde.NewRuleRegistry(), true
	registry.RegisterOverride(&serde.RuleOverride{Type: "ENCRYPT", Disabled: &off})
	f.generic.RuleRegistry, f.fromGeneric.RuleRegistry = &registry, &registry
	f.must(ruled("d", schemaregistry.RuleSet{DomainRules: rule("WRITEREAD")}))
}
