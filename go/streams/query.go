//go:build cgo

package streams

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// Queryable is the target of an interactive query: a *Table or a *GlobalTable.
type Queryable interface {
	Joinable
	queryable()
}

func (t *Table) queryable()       {}
func (g *GlobalTable) queryable() {}

// KeyOf lists the values of a table's key columns, or of a prefix of them. Values are string, int,
// int64, float64, bool, []byte, time.Time or nil. A windowed key ends with the window's start and
// end.
type KeyOf []any

type keyRange struct {
	From  []any `json:"from,omitempty"`
	To    []any `json:"to,omitempty"`
	After []any `json:"after,omitempty"`
	Limit int   `json:"limit,omitempty"`
}

// encodeKey converts key values to the library's JSON form.
func encodeKey(key KeyOf) []any {
	if len(key) == 0 {
		return nil
	}
	out := make([]any, len(key))
	for i, v := range key {
		switch x := v.(type) {
		case time.Time:
			out[i] = x.UnixMilli()
		case json.Number:
			// Send a decimal as a string, because a JSON number would be read as a double.
			out[i] = v
			if strings.Contains(x.String(), ".") {
				out[i] = x.String()
			}
		default:
			out[i] = v
		}
	}
	return out
}

// finder queries a key range.
type finder func(t Queryable, k []byte) ([]*cabi.Column, int, error)

func (f finder) rows(t Queryable, k keyRange) (*Batch, error) {
	text, err := json.Marshal(k)
	if err != nil {
		return nil, kafka.NewError(kafka.ErrInvalidArg,
			fmt.Sprintf("cannot encode the key: %v", err), false)
	}
	columns, rows, err := f(t, text)
	if err != nil {
		return nil, err
	}
	return t.node().b.batchOf(t, columns, rows)
}

// one returns the row of a key as a batch, empty when there is none.
func (f finder) one(t Queryable, key KeyOf) (*Batch, error) {
	if t == nil {
		return nil, kafka.NewError(kafka.ErrInvalidArg, "the table is nil", false)
	}
	of, err := t.node().b.columnsOf(t)
	if err != nil {
		return nil, err
	}
	names, least := of.key, len(of.key)
	// The end of a window follows from its start.
	if least > 2 && names[least-1] == "window_end" && names[least-2] == "window_start" {
		least--
	}
	if len(key) > 0 && len(key) >= least && len(key) <= len(names) {
		return f.rows(t, keyRange{From: encodeKey(key), To: encodeKey(key), Limit: 1})
	}
	problem := fmt.Sprintf("the key has the columns %s, and %d value(s) were given: "+
		"use Range to query by key prefix",
		strings.Join(names[:least], ", "), len(key))
	return nil, kafka.NewError(kafka.ErrInvalidArg, problem, false)
}

func (f finder) get(t Queryable, key KeyOf) (map[string]any, error) {
	b, err := f.one(t, key)
	if err != nil || b.Len() == 0 {
		return nil, err
	}
	return b.Row(0), nil
}

func (f finder) scan(b *Builder, t Queryable, pageRows int) iter.Seq2[*Batch, error] {
	return func(yield func(*Batch, error) bool) {
		if pageRows < 1 {
			pageRows = 10_000
		}
		var after []any
		width := 0
		for {
			page, err := f.rows(t, keyRange{After: after, Limit: pageRows})
			if err != nil {
				yield(nil, err)
				return
			}
			if page.Len() == 0 || !yield(page, nil) || page.Len() < pageRows {
				return
			}
			if width == 0 {
				of, err := b.columnsOf(t)
				if err != nil {
					yield(nil, err)
					return
				}
				width = len(of.key)
			}
			last := KeyOf{}
			for _, name := range page.Names()[:width] {
				last = append(last, page.Value(name, page.Len()-1))
			}
			after = encodeKey(last)
		}
	}
}

// tableInfo is the parsed output of DESCRIBE.
type tableInfo struct {
	// The names of the key's columns, in their order.
	key []string
	// json marks columns of JSON or JSON lists, which arrive as strings.
	json map[string]bool
}

func (b *Builder) columnsOf(t Queryable) (*tableInfo, error) {
	id := t.node().id
	if of, known := b.tables.Load(id); known {
		return of.(*tableInfo), nil
	}
	const name = "the table"
	scratch := &Builder{name: b.name, nodes: b.nodes, functions: b.functions}
	if err := scratch.Name(name, &Table{nodeRef{scratch, id}}); err != nil {
		return nil, err
	}
	r, err := scratch.SQL(`DESCRIBE "` + name + `"`)
	if err != nil {
		return nil, err
	}
	of := &tableInfo{json: map[string]bool{}}
	for _, c := range r.Listing() {
		kind, isKey := strings.CutSuffix(c[1], " KEY")
		if isKey {
			of.key = append(of.key, c[0])
		}
		of.json[c[0]] = kind == string(JSON) || kind == string(List(JSON))
	}
	b.tables.Store(id, of)
	return of, nil
}

// batchOf wraps the rows of a table.
func (b *Builder) batchOf(t Queryable, columns []*cabi.Column, rows int) (*Batch, error) {
	of, err := b.columnsOf(t)
	if err != nil {
		return nil, err
	}
	return &Batch{columns: columns, rows: rows, json: of.json}, nil
}

func (a *App) finder(ctx context.Context) finder {
	return func(t Queryable, k []byte) ([]*cabi.Column, int, error) {
		if err := a.b.checkQueryable(t); err != nil {
			return nil, 0, err
		}
		h, err := a.open()
		if err != nil {
			return nil, 0, err
		}
		return a.queryRows(ctx, func(timeoutMs int) ([]*cabi.Column, int, *cabi.Error) {
			return cabi.StreamsFind(h, t.node().id, k, timeoutMs)
		})
	}
}

// A driver never blocks, so it ignores the context.
func (d *TestDriver) finder(context.Context) finder {
	return func(t Queryable, k []byte) ([]*cabi.Column, int, error) {
		h, err := d.open()
		if err != nil {
			return nil, 0, err
		}
		if err := d.b.checkQueryable(t); err != nil {
			return nil, 0, err
		}
		columns, rows, e := cabi.DriverFind(h, t.node().id, k)
		return columns, rows, check(e)
	}
}

func (b *Builder) checkQueryable(t Queryable) error {
	if t == nil || t.node().b != b {
		return kafka.NewError(kafka.ErrInvalidArg, "the table belongs to another builder", false)
	}
	return nil
}

// Get returns the row for a key, or nil. Identify a window by its start: Get(t, "ann", start). The
// result includes uncommitted updates. See Table for window retention, and GetAs for structs.
func (a *App) Get(t Queryable, key ...any) (map[string]any, error) {
	return a.GetContext(context.Background(), t, key...)
}

// GetContext is like Get, but returns ctx.Err() when ctx is done.
func (a *App) GetContext(ctx context.Context, t Queryable, key ...any) (map[string]any, error) {
	return a.finder(ctx).get(t, key)
}

// Range returns the rows between two inclusive bounds, sorted by key. A bound may be a key prefix,
// or nil for none. Range(t, KeyOf{"ann", from}, KeyOf{"ann", to}) selects a key's windows by start
// time.
func (a *App) Range(t Queryable, from, to KeyOf) (*Batch, error) {
	return a.RangeContext(context.Background(), t, from, to)
}

// RangeContext is like Range, but returns ctx.Err() when ctx is done.
func (a *App) RangeContext(ctx context.Context, t Queryable, from, to KeyOf) (*Batch, error) {
	return a.finder(ctx).rows(t, keyRange{From: encodeKey(from), To: encodeKey(to)})
}

// Scan iterates over all rows by key, in pages of pageRows (10,000 if 0). Each page is a separate
// snapshot; processing continues between pages.
func (a *App) Scan(t Queryable, pageRows int) iter.Seq2[*Batch, error] {
	return a.ScanContext(context.Background(), t, pageRows)
}

// ScanContext is like Scan, but yields ctx.Err() when ctx is done.
func (a *App) ScanContext(ctx context.Context, t Queryable, pageRows int) iter.Seq2[*Batch, error] {
	return a.finder(ctx).scan(a.b, t, pageRows)
}

// Get is like App.Get.
func (d *TestDriver) Get(t Queryable, key ...any) (map[string]any, error) {
	return d.finder(context.Background()).get(t, key)
}

// Range is like App.Range.
func (d *TestDriver) Range(t Queryable, from, to KeyOf) (*Batch, error) {
	return d.finder(context.Background()).rows(t, keyRange{From: encodeKey(from), To: encodeKey(to)})
}

// Scan is like App.Scan.
func (d *TestDriver) Scan(t Queryable, pageRows int) iter.Seq2[*Batch, error] {
	return d.finder(context.Background()).scan(d.b, t, pageRows)
}
