package avrov2

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
)

func BenchmarkRoundTrip(b *testing.B) {
	text, err := StructToSchema(reflect.TypeFor[Node]())
	if err != nil {
		b.Fatal(err)
	}
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/associations") {
			fmt.Fprint(w, "[]")
			return
		}
		fmt.Fprintf(w, `{"id":1,"version":1,"schema":%q}`, text)
	}))
	defer registry.Close()
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig(registry.URL))
	if err != nil {
		b.Fatal(err)
	}
	s, err := NewSerializer(client, serde.ValueSerde, nil)
	if err != nil {
		b.Fatal(err)
	}
	d, err := NewDeserializer(client, serde.ValueSerde, nil)
	if err != nil {
		b.Fatal(err)
	}
	sent := &Node{Base{1}, "a name", &Node{Base{2}, "b", nil, 0, 0, 0}, 1, -5, 0}
	bytes, err := s.Serialize("t", sent)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("serialize", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := s.Serialize("t", sent); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("deserialize", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			var read Node
			if err := d.DeserializeInto("t", bytes, &read); err != nil {
				b.Fatal(err)
			}
		}
	})
}
