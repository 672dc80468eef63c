//go:build cgo

package streams

import (
	"fmt"
	"time"
)

// SourceOption configures how a topic is read.
type SourceOption interface{ source(*sourceSpec) }

// SinkOption configures how a topic is written.
type SinkOption interface{ sink(*sinkSpec) }

// Option applies to both sources and sinks.
type Option interface {
	SourceOption
	SinkOption
}

type sourceSpec struct {
	op  object
	key []string
}

type sinkSpec struct{ op object }

type sourceOption func(*sourceSpec)

func (f sourceOption) source(s *sourceSpec) { f(s) }

type sinkOption func(*sinkSpec)

func (f sinkOption) sink(s *sinkSpec) { f(s) }

type keyOption []string

func (k keyOption) source(s *sourceSpec) { s.key = k }
func (k keyOption) sink(s *sinkSpec)     { s.op["key"] = append([]string{}, k...) }

// Key selects the columns of the record key. A source reads these declared columns from the key and
// the others from the value; by default it ignores the key. A sink can use any columns; by default
// it uses the row's key.
func Key(columns ...string) Option { return keyOption(columns) }

type formatOption struct {
	field  string
	format Format
}

func (f formatOption) source(s *sourceSpec) { s.op[f.field] = f.forTopic(s.op["topic"]) }
func (f formatOption) sink(s *sinkSpec)     { s.op[f.field] = f.forTopic(s.op["topic"]) }

// forTopic fills in the registry subject, which depends on the topic.
func (f formatOption) forTopic(topic any) any {
	all, _ := f.format.spec.(object)
	inner := func(spec any) any { return formatOption{f.field, Format{spec}}.forTopic(topic) }
	if of, ok := all["debezium"]; ok {
		return object{"debezium": inner(of)}
	}
	if scaled, ok := all["time_units"].(object); ok {
		return object{"time_units": object{"of": inner(scaled["of"]), "units": scaled["units"]}}
	}
	at, ok := all["registered"].(object)
	if !ok {
		return f.format.spec
	}
	part := map[string]string{"format": "value", "key_format": "key"}[f.field]
	return object{"registered": object{"registry": at["registry"], "subject": fmt.Sprintf("%v-%s", topic, part)}}
}

// KeyFormat sets the key format. The default is text, or JSON for a sink with several key columns.
func KeyFormat(f Format) Option { return formatOption{"key_format", f} }

// ValueFormat sets the value format. The default is JSON.
func ValueFormat(f Format) Option { return formatOption{"format", f} }

// EventTime selects the event-time column: a Timestamp, or an Int in milliseconds. The default is
// the record timestamp.
func EventTime(column string) SourceOption {
	return sourceOption(func(s *sourceSpec) { s.op["time"] = column })
}

// IdleAfter lets event time advance with the wall clock once no record has arrived for d.
func IdleAfter(d time.Duration) SourceOption {
	return sourceOption(func(s *sourceSpec) { s.op["idle_after_ms"] = planDuration(d) })
}

// FromLatest starts at the end of partitions that have no committed offset.
func FromLatest() SourceOption {
	return sourceOption(func(s *sourceSpec) { s.op["from_latest"] = true })
}

// Strict fails the application on an undecodable record. By default, such a record is counted and
// sent to DeadLetters.
func Strict() SourceOption { return sourceOption(func(s *sourceSpec) { s.op["strict"] = true }) }

// Columns selects the columns that a sink writes. The default is all but metadata.
func Columns(names ...string) SinkOption {
	return sinkOption(func(s *sinkSpec) { s.op["columns"] = names })
}

// SinkPartitions sets the partition count if the topic must be created. The default is the input's.
func SinkPartitions(n int) SinkOption {
	return sinkOption(func(s *sinkSpec) { s.op["partitions"] = n })
}

func (b *Builder) source(kind, topic string, columns ColumnSet, opts []SourceOption) nodeRef {
	s := sourceSpec{op: object{"topic": topic, "kind": kind}}
	for _, o := range opts {
		o.source(&s)
	}
	// Never null in the plan's JSON.
	key, value := []Field{}, []Field{}
	var all []Field
	if columns != nil {
		all = columns.fields()
	}
	isKey := map[string]bool{}
	for _, k := range s.key {
		isKey[k] = true
		if f, ok := find(all, k); ok {
			key = append(key, f)
		} else {
			b.errorf("the topic %s has no column %q for its key%s", topic, k, didYouMean(k, names(all)))
		}
	}
	for _, f := range all {
		if !isKey[f.Name] {
			value = append(value, f)
		}
	}
	s.op["key"], s.op["fields"] = key, value
	if defaults := defaultsOf(value); defaults != nil {
		s.op["defaults"] = defaults
	}
	return b.push(object{"source": s.op})
}

func find(all []Field, name string) (Field, bool) {
	for _, f := range all {
		if f.Name == name {
			return f, true
		}
	}
	return Field{}, false
}

func names(all []Field) []string {
	out := make([]string, len(all))
	for i, f := range all {
		out[i] = f.Name
	}
	return out
}

// Stream reads a topic as a stream.
func (b *Builder) Stream(topic string, columns ColumnSet, opts ...SourceOption) *Stream {
	return &Stream{b.source("stream", topic, columns, opts)}
}

// Table reads a topic as a table, in which a tombstone deletes its key. It requires the Key option.
func (b *Builder) Table(topic string, columns ColumnSet, opts ...SourceOption) *Table {
	return &Table{b.source("table", topic, columns, opts)}
}

// GlobalTable is like Table, but every process reads all partitions, so joins need no repartition.
func (b *Builder) GlobalTable(topic string, columns ColumnSet, opts ...SourceOption) *GlobalTable {
	return &GlobalTable{b.source("global", topic, columns, opts)}
}

func (a nodeRef) to(topic string, opts []SinkOption) {
	s := sinkSpec{op: object{"topic": topic}}
	for _, o := range opts {
		o.sink(&s)
	}
	a.then(object{"sink": s.op})
}
