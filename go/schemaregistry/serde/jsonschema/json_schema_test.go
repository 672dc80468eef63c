package jsonschema

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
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

// registered makes a serializer and a deserializer for a schema that the registry has.
func registered(t *testing.T, infos ...schemaregistry.SchemaInfo) (*Serializer, *Deserializer) {
	t.Helper()
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig("mock://"))
	must(t, err)
	for i, info := range infos {
		info.SchemaType = "JSON"
		_, err = client.Register([]string{"t-value", "other"}[i], info, false)
		must(t, err)
	}
	write, read := NewSerializerConfig(), NewDeserializerConfig()
	write.UseLatestVersion, write.EnableValidation, read.EnableValidation = true, true, true
	s, err := NewSerializer(client, serde.ValueSerde, write)
	must(t, err)
	d, err := NewDeserializer(client, serde.ValueSerde, read)
	must(t, err)
	return s, d
}

func TestNumbersKeepTheirValue(t *testing.T) {
	s, d := registered(t, schemaregistry.SchemaInfo{Schema: `{"type": "object"}`})
	sent := map[string]any{"small": 1.5, "whole": 7, "wide": int64(1<<53 + 1), "list": []int{1}}
	bytes, err := s.Serialize("t", &sent)
	must(t, err)
	read, err := d.Deserialize("t", bytes)
	must(t, err)
	equal(t, read, map[string]any{
		"small": 1.5, "whole": 7.0, "wide": json.Number("9007199254740993"), "list": []any{1.0},
	})
}

func TestAMessageFulfilsItsSchema(t *testing.T) {
	s, d := registered(t, schemaregistry.SchemaInfo{
		Schema:     `{"type": "object", "properties": {"a": {"$ref": "other.json"}}}`,
		References: []schemaregistry.Reference{{Name: "other.json", Subject: "other", Version: 1}},
	}, schemaregistry.SchemaInfo{Schema: `{"type": "integer", "minimum": 3}`})
	bytes, err := s.Serialize("t", &map[string]any{"a": 3})
	must(t, err)
	if _, err := s.Serialize("t", &map[string]any{"a": 2}); err == nil ||
		!strings.Contains(err.Error(), "/a") {
		t.Fatal(err)
	}
	damaged := []byte(strings.Replace(string(bytes), "3", "1", 1))
	if _, err := d.Deserialize("t", damaged); err == nil {
		t.Fatal("it does not fulfil its schema")
	}
	if _, err := d.Deserialize("t", bytes[:len(bytes)-1]); err == nil {
		t.Fatal("it is no JSON")
	}
}

// References are never loaded from files or the network.
func TestSchemasElsewhere(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/a.json", []byte("{}"), 0o600))
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	for _, at := range []string{server.URL + "/a.json", "file://" + dir + "/a.json", "a.json"} {
		s, _ := registered(t, schemaregistry.SchemaInfo{Schema: `{"$ref": "` + at + `"}`})
		_, err := s.Serialize("t", &map[string]any{})
		if err == nil || !strings.Contains(err.Error(), "none of the schema's references") {
			t.Fatal(err)
		}
	}
}

func TestRulesForMembers(t *testing.T) {
	type person struct {
		Name  string            `json:"name,omitempty"`
		Mails []string          `json:"mails"`
		More  map[string]string `json:"more"`
		Any   any               `json:"any"`
	}
	s, d := registered(t, schemaregistry.SchemaInfo{
		Schema: `{"type": "object", "$defs": {"pii": {"type": "string"}}, "properties": {
			"name": {"$ref": "#/$defs/pii", "confluent:tags": ["PII"]},
			"mails": {"type": "array", "items": {"type": "string"}, "confluent:tags": ["PII"]},
			"more": {"type": "object", "additionalProperties": {"type": "string"}},
			"any": {"oneOf": [{"type": "number"}, {"type": "string"}]}}}`,
		Metadata: &schemaregistry.Metadata{Tags: map[string][]string{"$.any": {"PII"}}},
		RuleSet: &schemaregistry.RuleSet{DomainRules: []schemaregistry.Rule{{
			Name: "mask", Kind: "TRANSFORM", Mode: "WRITE", Type: "CEL_FIELD", Tags: []string{"PII"},
			Expr: "typeName == 'STRING' ; '*'",
		}}},
	})
	sent := &person{"a", []string{"b", "c"}, map[string]string{"k": "v"}, "d"}
	bytes, err := s.Serialize("t", sent)
	must(t, err)
	equal(t, sent, &person{"a", []string{"b", "c"}, map[string]string{"k": "v"}, "d"})
	var read person
	must(t, d.DeserializeInto("t", bytes, &read))
	equal(t, read, person{"*", []string{"*", "*"}, map[string]string{"k": "v"}, "*"})
}

func TestRulesMakeAMessage(t *testing.T) {
	type sum struct {
		Total float64 `json:"total"`
	}
	s, d := registered(t, schemaregistry.SchemaInfo{
		Schema: `{"type": "object"}`,
		RuleSet: &schemaregistry.RuleSet{DomainRules: []schemaregistry.Rule{{
			Name: "more", Kind: "TRANSFORM", Mode: "READ", Type: "CEL",
			Expr: "{'total': message.total + 1.0}",
		}}},
	})
	bytes, err := s.Serialize("t", &sum{1})
	must(t, err)
	var read sum
	must(t, d.DeserializeInto("t", bytes, &read))
	equal(t, read, sum{2})
}

// String rules also apply to Go types that marshal to a JSON string.
func TestRulesForTextsOfOtherTypes(t *testing.T) {
	type person struct {
		ID   uuid.UUID `json:"id"`
		Born time.Time `json:"born"`
	}
	for text, fails := range map[string]bool{
		"2000-01-01T00:00:00Z": true, uuid.Nil.String(): true, "": false,
	} {
		s, d := registered(t, schemaregistry.SchemaInfo{
			Schema: `{"properties": {"id": {"type": "string"}, "born": {"type": "string"}}}`,
			RuleSet: &schemaregistry.RuleSet{DomainRules: []schemaregistry.Rule{{
				Name: "mask", Kind: "TRANSFORM", Mode: "WRITE", Type: "CEL_FIELD",
				Expr: "value.size() > 0 ; '" + text + "' == '' ? value : '" + text + "'",
			}}},
		})
		sent := &person{uuid.New(), time.Unix(1, 0).UTC()}
		bytes, err := s.Serialize("t", sent)
		if (err != nil) != fails {
			t.Fatal(text, err)
		}
		if err == nil {
			var read person
			must(t, d.DeserializeInto("t", bytes, &read))
			equal(t, &read, sent)
		}
	}
}
