//go:build cgo

package streams

import (
	"encoding/json"
	"errors"
	"fmt"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// Type is a column's type.
type Type string

// Scalar types. See also Decimal, List, Struct and Map.
const (
	Bool   Type = "bool"
	Int    Type = "int"
	Float  Type = "float"
	String Type = "string"
	Bytes  Type = "bytes"
	// Timestamp is milliseconds since the Unix epoch. In JSON it is a number or an RFC 3339 string.
	Timestamp Type = "timestamp"
	// JSON is any JSON value, kept as its text.
	JSON Type = "json"
)

// Decimal returns an exact numeric type with precision digits, scale of them after the point.
func Decimal(precision, scale int) Type { return Type(fmt.Sprintf("decimal(%d,%d)", precision, scale)) }

// List returns the type of lists.
func List(of Type) Type { return withDefaults("list<"+of.String()+">", of.nestedDefaults()) }

// Field is a named column.
type Field struct {
	Name string `json:"name"`
	Type Type   `json:"type"`
}

// ColumnSet declares columns. Fields and Schema implement it.
type ColumnSet interface{ fields() []Field }

// Fields declares columns in order, which matters for CSV.
type Fields []Field

func (f Fields) fields() []Field { return f }

// Schema declares columns by name. They are ordered alphabetically.
type Schema map[string]Type

func (s Schema) fields() []Field {
	out := make([]Field, 0, len(s))
	for name, t := range s {
		out = append(out, Field{name, t})
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out
}

// Format is the serialization format of keys or values.
type Format struct{ spec any }

// The first five formats hold one column: raw bytes, text, or Kafka's big-endian numbers.
var (
	FormatRaw    = Format{"raw"}
	FormatText   = Format{"text"}
	FormatInt64  = Format{"int64"}
	FormatInt32  = Format{"int32"}
	FormatDouble = Format{"double"}
	// FormatJSON is an object with a field for each column.
	FormatJSON = Format{"json"}
	// FormatConnectJSON is the schema and payload envelope of Kafka Connect's JsonConverter.
	FormatConnectJSON = Format{object{"json": object{"connect": true}}}
)

// FormatCSV returns one line of fields in the columns' order.
func FormatCSV(delimiter rune) Format {
	return Format{map[string]any{"csv": map[string]any{"delimiter": string(delimiter)}}}
}

// FormatAvro returns Avro's binary encoding for a JSON schema text. If framed is set, records start
// with the five-byte header of Confluent's wire format.
func FormatAvro(schema string, framed bool) Format {
	return Format{map[string]any{"avro": map[string]any{"schema": schema, "framed": framed}}}
}

// FormatRegistry returns Confluent's Avro, Protobuf or JSON format, with schemas from the registry
// at url. A source reads its declared columns from any version of the topic's subject. A sink
// writes Avro, and registers its schema with the first row. To infer the columns, use SQL:
//
//	CREATE STREAM orders WITH (format = 'registry', registry = 'http://localhost:8081')
func FormatRegistry(url string) Format {
	return Format{object{"registered": object{"registry": url}}}
}

// FormatDebezium reads Debezium's change events as the rows of the captured table. of is the
// connector's converter: FormatJSON (with or without schemas), FormatRegistry or FormatAvro.
func FormatDebezium(of Format) Format { return Format{object{"debezium": of.spec}} }

// FormatTimestampUnits returns the format of, where the numbers in some Timestamp columns are not
// milliseconds. units maps a column to "d", "s", "ms", "us" or "ns".
func FormatTimestampUnits(of Format, units map[string]string) Format {
	return Format{object{"time_units": object{"of": of.spec, "units": units}}}
}

// WithWriterSchemas adds Avro writer schemas for schema resolution, keyed by registry ID. Key 0 is
// the writer schema of unframed records.
func (f Format) WithWriterSchemas(schemas map[int]string) Format {
	name, options := f.parts()
	ids := make([]int, 0, len(schemas))
	for id := range schemas {
		ids = append(ids, id)
	}
	sort.Ints(ids)
	writers := make([]object, len(ids))
	for i, id := range ids {
		writers[i] = object{"schema": schemas[id]}
		if id != 0 {
			writers[i]["id"] = id
		}
	}
	options["writers"] = writers
	return Format{object{name: options}}
}

// FormatProtobuf returns the format of a message type in a serialized FileDescriptorSet.
func FormatProtobuf(descriptors []byte, message string) Format {
	numbers := make([]int, len(descriptors))
	for i, b := range descriptors {
		numbers[i] = int(b)
	}
	return Format{map[string]any{"protobuf": map[string]any{"descriptors": numbers, "message": message}}}
}

// Framed adds Confluent's wire format header to JSON, Avro or Protobuf. A record with another
// schema ID is unreadable. With ID 0, a source accepts any ID and a sink cannot write.
func (f Format) Framed(schemaID int) Format {
	name, options := f.parts()
	options["framed"] = true
	if schemaID > 0 {
		options["schema_id"] = schemaID
	}
	return Format{object{name: options}}
}

// parts returns the format's name and a copy of its options.
func (f Format) parts() (string, object) {
	name, options := "json", object{}
	if spec, ok := f.spec.(string); ok {
		name = spec
	}
	if spec, ok := f.spec.(object); ok {
		for n, o := range spec {
			name = n
			for option, value := range o.(object) {
				options[option] = value
			}
		}
	}
	return name, options
}

// A node of the plan, as the library reads it.
type node struct {
	Op     any    `json:"op"`
	Inputs []int  `json:"inputs"`
	Name   string `json:"name,omitempty"`
}

type object = map[string]any

// Builder builds a topology. Streams and tables belong to the builder that created them. It is not
// safe for concurrent use.
type Builder struct {
	name      string
	nodes     []node
	functions map[string]cabi.Function
	// catalog holds the SQL names, in the library's format.
	catalog []json.RawMessage
	// signatures declares the SQL functions among functions.
	signatures []object
	// tables caches a *tableInfo by node ID.
	tables sync.Map
	err    error
}

// New returns an empty builder. name is the default application.id, which is the consumer group and
// the prefix of internal topics.
func New(name string) *Builder { return &Builder{name: name, functions: map[string]cabi.Function{}} }

// Err returns the first build error so far. Describe also validates the topology as a whole.
func (b *Builder) Err() error { return b.err }

func (b *Builder) recordError(err error) {
	if b.err == nil {
		b.err = err
	}
}

func (b *Builder) errorf(format string, args ...any) {
	b.recordError(kafka.NewError(kafka.ErrInvalidArg, fmt.Sprintf(format, args...), false))
}

// nodeRef identifies a node of a builder's plan.
type nodeRef struct {
	b  *Builder
	id int
}

func (b *Builder) push(op any, inputs ...nodeRef) nodeRef {
	ids := make([]int, len(inputs))
	for i, in := range inputs {
		if in.b != b {
			b.errorf("cannot combine streams or tables of two builders")
			continue
		}
		ids[i] = in.id
	}
	b.nodes = append(b.nodes, node{Op: op, Inputs: ids})
	return nodeRef{b, len(b.nodes) - 1}
}

func (a nodeRef) then(op any) nodeRef { return a.b.push(op, a) }

// named keeps the suffix with which SQL tags its nodes.
func (a nodeRef) named(name string) {
	n := &a.b.nodes[a.id]
	if at := strings.Index(n.Name, "#sql:"); at >= 0 {
		name += n.Name[at:]
	}
	n.Name = name
}

// expr parses an expression. On failure it records the error and returns a null placeholder.
func (b *Builder) expr(text string) json.RawMessage {
	out, e := cabi.ExprParse(text)
	if e != nil {
		b.errorf("%q: %s", text, e.Message)
		return json.RawMessage("null")
	}
	return out
}

// columns reads "price", "price * 2 AS twice".
func (b *Builder) columns(exprs []string) [][2]any {
	out := make([][2]any, 0, len(exprs))
	for _, text := range exprs {
		name, rest := cutAs(text)
		e := b.expr(rest)
		if name == "" {
			var column struct{ Col *string }
			if json.Unmarshal(e, &column) != nil || column.Col == nil {
				if b.err == nil {
					b.errorf("%q needs a name: %q", text, text+" AS name")
				}
				continue
			}
			name = *column.Col
		}
		out = append(out, [2]any{name, e})
	}
	return out
}

// cutAs splits "expression AS name". The name may be quoted, and is empty if there is no alias.
func cutAs(text string) (name, expr string) {
	text = strings.TrimSpace(text)
	lower := strings.ToLower(text)
	depth, quote, last := 0, byte(0), -1
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '\'' || c == '"':
			quote = c
		case c == '(':
			depth++
		case c == ')':
			depth--
		case depth == 0 && c <= ' ' && strings.HasPrefix(lower[i+1:], "as") && i+3 < len(text) && text[i+3] <= ' ':
			last = i
		}
	}
	if last < 0 {
		return "", text
	}
	name = strings.TrimSpace(text[last+3:])
	if n := len(name); n > 1 && name[0] == '"' && name[n-1] == '"' {
		name = strings.ReplaceAll(name[1:n-1], `""`, `"`)
	}
	return name, strings.TrimSpace(text[:last])
}

// planDuration is a duration that is encoded as whole milliseconds.
type planDuration time.Duration

// fractionalMillisError reports a duration that a plan cannot represent.
type fractionalMillisError time.Duration

func (n fractionalMillisError) Error() string {
	return fmt.Sprintf("%v is not a whole number of milliseconds", time.Duration(n))
}

func (s planDuration) millis() (int64, error) {
	if time.Duration(s)%time.Millisecond != 0 {
		return 0, fractionalMillisError(s)
	}
	return time.Duration(s).Milliseconds(), nil
}

func (s planDuration) MarshalJSON() ([]byte, error) {
	ms, err := s.millis()
	return strconv.AppendInt(nil, ms, 10), err
}

// Plan validates the topology and returns it as JSON, for use with Diff.
func (b *Builder) Plan() ([]byte, error) {
	if _, err := b.Describe(); err != nil {
		return nil, err
	}
	return b.plan()
}

func (b *Builder) plan() ([]byte, error) {
	if b.err != nil {
		return nil, b.err
	}
	nodes := b.nodes
	if nodes == nil {
		nodes = []node{}
	}
	out, err := json.Marshal(object{"nodes": nodes})
	if odd, ok := errors.AsType[fractionalMillisError](err); ok {
		return nil, kafka.NewError(kafka.ErrInvalidArg, odd.Error(), false)
	}
	if err != nil {
		return nil, kafka.NewError(kafka.ErrInvalidArg, fmt.Sprintf("the plan cannot be written: %v", err), false)
	}
	return out, nil
}

// Describe validates the topology and lists its subtopologies, operators, columns, stores and
// topics.
func (b *Builder) Describe() (string, error) {
	plan, err := b.plan()
	if err != nil {
		return "", err
	}
	text, e := cabi.StreamsCheck(plan)
	return text, check(e)
}

// Diff describes how a topology change affects state stores and internal topics.
type Diff struct {
	// Kept are reused with their state.
	Kept []string
	// Added are migrated from an orphaned store, or rebuilt from the sources, at the start.
	Added []string
	// Orphaned are no longer used.
	Orphaned []string
	// Changed have different columns, and are migrated or rebuilt at the start.
	Changed []string
}

// Diff compares this topology with an earlier result of Plan.
func (b *Builder) Diff(old []byte) (*Diff, error) {
	plan, err := b.plan()
	if err != nil {
		return nil, err
	}
	text, e := cabi.StreamsDiff(plan, old)
	if e != nil {
		return nil, errorOf(e)
	}
	d := &Diff{}
	if err := json.Unmarshal(text, d); err != nil {
		return nil, kafka.NewError(kafka.ErrBadMsg, fmt.Sprintf("the comparison cannot be read: %v", err), false)
	}
	return d, nil
}

func (b *Builder) function(name string, call func([]*cabi.Column, int) ([]*cabi.Column, int, error)) {
	b.addFunction(name, cabi.Function{Name: name, Call: call})
}

func (b *Builder) addFunction(name string, f cabi.Function) {
	if _, taken := b.functions[name]; taken {
		b.errorf("there are two functions %q: names must be unique", name)
		return
	}
	b.functions[name] = f
}

func errorOf(e *cabi.Error) error {
	return kafka.NewError(kafka.ErrorCode(e.Code), e.Message, e.Flags&cabi.FlagFatal != 0)
}

func check(e *cabi.Error) error {
	if e == nil {
		return nil
	}
	return errorOf(e)
}

func errClosed(what string) error {
	return kafka.NewError(kafka.ErrState, "the "+what+" is closed", false)
}
