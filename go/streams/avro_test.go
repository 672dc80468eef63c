//go:build cgo

package streams

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
)

// A topic whose schema went on: each record names its own.
func TestAvroWriterSchemas(t *testing.T) {
	old := `{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}`
	now := `{"type":"record","name":"R","fields":[{"name":"b","type":"string","default":"?"},{"name":"a","type":"long"}]}`
	b := New("avro")
	columns := Fields{{"a", Int}, {"b", String}}
	b.Stream("framed", columns, ValueFormat(FormatAvro(now, true).Framed(8).WithWriterSchemas(map[int]string{7: old}))).To("out")
	b.Stream("plain", columns, ValueFormat(FormatAvro(now, false).WithWriterSchemas(map[int]string{0: old}))).To("out")
	d := driverOf(t, b)
	feed(t, d, "framed", "\x00\x00\x00\x00\x07\x02", "\x00\x00\x00\x00\x08\x02x\x04")
	feed(t, d, "plain", "\x06")
	wantWritten(t, d, "out", `{"a":1,"b":"?"}@0`, `{"a":2,"b":"x"}@0`, `{"a":3,"b":"?"}@0`)
}

// The source fetches its schemas, and the sink registers one.
func TestSchemasOfARegistry(t *testing.T) {
	asked := []string{}
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.Method+" "+r.URL.Path)
		switch r.URL.Path {
		case "/schemas/ids/7":
			fmt.Fprint(w, `{"schema": "{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"a\",\"type\":\"int\"}]}"}`)
		case "/subjects/out-value/versions":
			fmt.Fprint(w, `{"id": 9}`)
		default:
			http.NotFound(w, r)
		}
	}))
	defer registry.Close()
	b := New("registered")
	at := ValueFormat(FormatRegistry(registry.URL))
	b.Stream("in", Fields{{"a", Int}}, at).Select("a + 1 AS b").To("out", at)
	d := driverOf(t, b)
	feed(t, d, "in", "\x00\x00\x00\x00\x07\x02")
	r, err := d.Read("out")
	must(t, err)
	if string(r.Value) != "\x00\x00\x00\x00\x09\x02\x04" {
		t.Errorf("%q after %v", r.Value, asked)
	}
}

func TestABrokersRegistry(t *testing.T) {
	broker, err := kafka.NewBroker(t.TempDir(), &kafka.ConfigMap{"registry.listeners": "127.0.0.1:0"})
	must(t, err)
	defer broker.Close()
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig(broker.RegistryURL()))
	must(t, err)
	id, err := client.Register("orders-value", schemaregistry.SchemaInfo{Schema: `"string"`}, false)
	if err != nil || id != 1 {
		t.Errorf("%d %v", id, err)
	}
	plain, err := kafka.NewBroker(t.TempDir(), nil)
	must(t, err)
	defer plain.Close()
	if plain.RegistryURL() != "" {
		t.Error(plain.RegistryURL())
	}
}

func TestFractionalWindowSizeIsRejected(t *testing.T) {
	for _, w := range []Window{Tumble(1500 * time.Microsecond), Session(time.Nanosecond)} {
		b := New("odd")
		b.Stream("in", Fields{{"a", Int}}).GroupBy("a").Window(w).Agg(Count("n")).To("out")
		if _, err := b.Plan(); err == nil || !strings.Contains(err.Error(), "not a whole number of milliseconds") {
			t.Error(err)
		}
	}
}

func TestAFractionalBoundIsRejected(t *testing.T) {
	for d, want := range map[time.Duration]string{
		333 * time.Millisecond: `"before_ms":333`,
		time.Second / 3:        "not a whole number of milliseconds",
		5:                      "not a whole number of milliseconds",
	} {
		b := New("odd")
		fields := Fields{{"k", String}, {"a", Int}}
		b.Stream("l", fields, Key("k")).Join(b.Stream("r", fields, Key("k")), Within(d)).To("out")
		plan, err := b.Plan()
		if got := fmt.Sprintf("%s %v", plan, err); !strings.Contains(got, want) {
			t.Error(d, got)
		}
	}
}

func TestRegistryCredentials(t *testing.T) {
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "sent "+r.Header.Get("Authorization"), http.StatusUnauthorized)
	}))
	defer registry.Close()
	conf := kafka.ConfigMap{"bearer.auth.token": "abc"}
	if err := ConfigureRegistry(registry.URL, conf); err != nil {
		t.Fatal(err)
	}
	statement := "CREATE STREAM s WITH (format = 'registry', registry = '" + registry.URL + "')"
	_, err := New("credentials").SQL(statement)
	if err == nil || !strings.Contains(err.Error(), "sent Bearer abc") {
		t.Fatal(err)
	}
}
