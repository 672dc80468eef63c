package protobuf

import (
	"encoding/base64"
	"fmt"
	"math/big"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/type/money"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/confluent/types"
	_ "github.com/wellhead-io/wellhead/go/schemaregistry/rules/cel"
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

func serdes(
	t *testing.T, conf *SerializerConfig,
) (schemaregistry.Client, *Serializer, *Deserializer) {
	t.Helper()
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig("mock://"))
	must(t, err)
	s, err := NewSerializer(client, serde.ValueSerde, conf)
	must(t, err)
	d, err := NewDeserializer(client, serde.ValueSerde, nil)
	must(t, err)
	return client, s, d
}

func TestRoundTrip(t *testing.T) {
	_, s, d := serdes(t, nil)
	nested := &descriptorpb.DescriptorProto_ExtensionRange{Start: proto.Int32(4)}
	for _, sent := range []proto.Message{&money.Money{CurrencyCode: "EUR", Units: 3}, nested} {
		bytes, err := s.Serialize("t", sent)
		must(t, err)
		read, err := d.Deserialize("t", bytes)
		must(t, err)
		into := sent.ProtoReflect().New().Interface()
		must(t, d.DeserializeInto("t", bytes, into))
		if !proto.Equal(read.(proto.Message), sent) || !proto.Equal(into, sent) {
			t.Fatal(read, into)
		}
		for size := range len(bytes) {
			_, _ = d.Deserialize("t", bytes[:size])
		}
	}
	if _, err := s.Serialize("t", &struct{}{}); err == nil {
		t.Fatal("it is no message")
	}
	// An empty message with its schema ID in a header has an empty payload.
	s.SchemaIDSerializer = serde.HeaderSchemaIDSerializer
	headers, bytes, err := s.SerializeWithHeaders("t", &money.Money{})
	must(t, err)
	read, err := d.DeserializeWithHeaders("t", headers, bytes)
	must(t, err)
	equal(t, []any{len(bytes), read != nil}, []any{0, true})
}

// Without generated code, messages are dynamic and rules use the registered schema's tags.
func TestSchemasOfTheRegistry(t *testing.T) {
	conf := NewSerializerConfig()
	conf.UseLatestVersion = true
	client, s, d := serdes(t, conf)
	info := schemaregistry.SchemaInfo{SchemaType: "PROTOBUF", Schema: `syntax = "proto3";
		import "confluent/meta.proto";
		import "confluent/type/decimal.proto";
		import "google/type/date.proto";
		package shop;
		message Other {}
		message Order {
			int32 id = 1;
			string name = 2 [(confluent.field_meta).tags = "PII"];
			repeated string notes = 3 [(confluent.field_meta).tags = "PII"];
			map<string, string> more = 4;
			Order next = 5;
			confluent.type.Decimal price = 6;
			google.type.Date day = 7;
		}`,
		RuleSet: &schemaregistry.RuleSet{DomainRules: []schemaregistry.Rule{
			{Name: "mask", Kind: "TRANSFORM", Mode: "WRITE", Type: "CEL_FIELD", Tags: []string{"PII"},
				Expr: "value + '*'"},
			{Name: "count", Kind: "TRANSFORM", Mode: "WRITE", Type: "CEL_FIELD",
				Expr: "name == 'id' ; value + 1"},
			{Name: "id", Kind: "CONDITION", Mode: "WRITE", Type: "CEL", Expr: "message.id < 10"},
		}},
	}
	_, err := client.Register("t-value", info, false)
	must(t, err)
	file, err := s.parse(client, info)
	must(t, err)
	order := file.Messages().ByName("Order")
	make := func(id int32, name string) *dynamicpb.Message {
		m := dynamicpb.NewMessage(order)
		m.Set(order.Fields().ByName("id"), protoreflect.ValueOfInt32(id))
		m.Set(order.Fields().ByName("name"), protoreflect.ValueOfString(name))
		notes := m.Mutable(order.Fields().ByName("notes")).List()
		notes.Append(protoreflect.ValueOfString(name))
		return m
	}
	sent := make(1, "a")
	sent.Set(order.Fields().ByName("next"), protoreflect.ValueOfMessage(make(2, "b")))
	before := proto.Clone(sent)
	bytes, err := s.Serialize("t", sent)
	must(t, err)
	if !proto.Equal(sent, before) {
		t.Fatal("a rule changed the program's message")
	}
	read, err := d.Deserialize("t", bytes)
	must(t, err)
	want := make(2, "a*")
	want.Set(order.Fields().ByName("next"), protoreflect.ValueOfMessage(make(3, "b*")))
	equal(t, strings.Join(strings.Fields(fmt.Sprint(read)), " "),
		strings.Join(strings.Fields(fmt.Sprint(want)), " "))
	if _, err := s.Serialize("t", make(99, "")); err == nil {
		t.Fatal("a rule refuses it")
	}
}

// Python's serializers register a file as its descriptor, in base64.
func TestSchemasAsDescriptors(t *testing.T) {
	client, _, d := serdes(t, nil)
	file := protodesc.ToFileDescriptorProto(money.File_google_type_money_proto)
	for _, field := range file.MessageType[0].Field {
		field.JsonName = nil // As Python leaves it out.
	}
	text, err := proto.Marshal(file)
	must(t, err)
	id, err := client.Register("t-value", schemaregistry.SchemaInfo{
		SchemaType: "PROTOBUF", Schema: base64.StdEncoding.EncodeToString(text),
	}, false)
	must(t, err)
	sent := &money.Money{Units: 3}
	body, err := proto.Marshal(sent)
	must(t, err)
	read, err := d.Deserialize("t", append([]byte{0, 0, 0, 0, byte(id), 0}, body...))
	must(t, err)
	if !proto.Equal(read.(proto.Message), sent) {
		t.Fatal(read)
	}
	parsed, err := d.parse(client, schemaregistry.SchemaInfo{
		Schema: base64.StdEncoding.EncodeToString(text),
	})
	must(t, err)
	equal(t, parsed.Messages().Get(0).Fields().Get(0).JSONName(), "currencyCode")
}

func TestDecimals(t *testing.T) {
	for _, test := range []struct {
		value string
		scale int32
		bytes []byte
	}{
		{"0", 0, []byte{0}}, {"1.28", 2, []byte{0, 0x80}}, {"-1.28", 2, []byte{0xff, 0x80}},
		{"-1", 0, []byte{0xff}}, {"12000", -3, []byte{12}},
	} {
		value, _ := new(big.Rat).SetString(test.value)
		result, err := BigRatToDecimal(value, test.scale)
		must(t, err)
		equal(t, result.Value, test.bytes)
		back, err := DecimalToBigRat(result)
		must(t, err)
		equal(t, back.Cmp(value), 0)
	}
	if _, err := DecimalToBigRat(&types.Decimal{Scale: 1 << 30}); err == nil {
		t.Fatal("it has a billion digits")
	}
}

// A registry identifies a schema by its text, so an update of the printer must not change it.
func TestSchemaTextIsStable(t *testing.T) {
	client, s, _ := serdes(t, nil)
	for _, text := range []string{`syntax = "proto3";

import "google/protobuf/descriptor.proto";

extend google.protobuf.MessageOptions {
  optional string owner = 50000;
}
`, `syntax = "proto2";

message Order {
  optional State state = 1 [default = OPEN];
}

enum State {
  option allow_alias = true;

  OPEN = 0;

  NEW = 0;
}
`} {
		// The printer names a default by the first name of its number.
		source := strings.Replace(text, "default = OPEN", "default = NEW", 1)
		file, err := compileSchema(client, schemaregistry.SchemaInfo{Schema: source})
		must(t, err)
		info, err := s.schemaOf(file)
		must(t, err)
		equal(t, info.Schema, text)
	}
}
