//go:build cgo

package streams

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// Queryable is what keyed queries can be asked of: a *Table or a *GlobalTable.
type Queryable interface {
	Joinable
	queryable()
}

func (t *Table) queryable()       {}
func (g *GlobalTable) queryable() {}

// KeyOf is a key's values in the order of its columns, or those of its first columns: string, int64
// and int, float64, bool, []byte, time.Time for a timestamp, nil for null. A windowed table's key
// ends with the window's start and end.
type KeyOf []any

type keys struct {
	From  []any `json:"from,omitempty"`
	To    []any `json:"to,omitempty"`
	After []any `json:"after,omitempty"`
	Limit int   `json:"limit,omitempty"`
}

// plain is a value as the library reads it.
func plain(key KeyOf) []any {
	if len(key) == 0 {
		return nil
	}
	out := make([]any, len(key))
	for i, v := range key {
		switch x := v.(type) {
		case time.Time:
			out[i] = x.UnixMilli()
		case json.Number:
			// A decimal's digits: as a number they would be read as a double.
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

// finder asks for some rows.
type finder func(t Queryable, k []byte) ([]*cabi.Column, int, error)

func (f finder) rows(t Queryable, k keys) (*Batch, error) {
	text, err := json.Marshal(k)
	if err != nil {
		return nil, kafka.NewError(kafka.ErrInvalidArg,
			fmt.Sprintf("the key cannot be written: %v", err), false)
	}
	columns, rows, err := f(t, text)
	if err != nil {
		return nil, err
	}
	return t.place().b.batchOf(t, columns, rows)
}

// one is the row of a key as a batch, empty when there is none.
func (f finder) one(t Queryable, key KeyOf) (*Batch, error) {
	if t == nil {
		return nil, kafka.NewError(kafka.ErrInvalidArg, "the table is nil", false)
	}
	of, err := t.place().b.columnsOf(t)
	if err != nil {
		return nil, err
	}
	names, least := of.key, len(of.key)
	// The end of a window follows from its start.
	if least > 2 && names[least-1] == "window_end" && names[least-2] == "window_start" {
		least--
	}
	if len(key) > 0 && len(key) >= least && len(key) <= len(names) {
		return f.rows(t, keys{From: plain(key), To: plain(key), Limit: 1})
	}
	problem := fmt.Sprintf("the key has the columns %s, and %d value(s) were given: "+
		"Range gives all rows whose key begins with some",
		strings.Join(names[:least], ", "), len(key))
	if len(key) == 0 || len(key) > len(names) {
		return nil, kafka.NewError(kafka.ErrInvalidArg, problem, false)
	}
	// Release 0.1.0 answered a partial key that matches at most one row.
	b, err := f.rows(t, keys{From: plain(key), To: plain(key), Limit: 2})
	if err == nil && b.Len() > 1 {
		return nil, kafka.NewError(kafka.ErrInvalidArg, problem, false)
	}
	partialKeyWarning.Do(func() {
		slog.Warn("wellhead: Get will fail once several rows match: " + problem)
	})
	return b, err
}

var partialKeyWarning sync.Once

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
			page, err := f.rows(t, keys{After: after, Limit: pageRows})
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
			after = plain(last)
		}
	}
}

// described is what DESCRIBE tells of a table.
type described struct {
	// The names of the key's columns, in their order.
	key []string
	// Columns of JSON or lists of it, which come as text.
	json map[string]bool
}

func (b *Builder) columnsOf(t Queryable) (*described, error) {
	id := t.place().id
	if of, known := b.tables.Load(id); known {
		return of.(*described), nil
	}
	const name = "the table"
	alone := &Builder{name: b.name, nodes: b.nodes, functions: b.functions}
	if err := alone.Name(name, &Table{at{alone, id}}); err != nil {
		return nil, err
	}
	r, err := alone.SQL(`DESCRIBE "` + name + `"`)
	if err != nil {
		return nil, err
	}
	of := &described{json: map[string]bool{}}
	for _, c := range r.Told {
		kind, isKey := strings.CutSuffix(c[1], " KEY")
		if isKey {
			of.key = append(of.key, c[0])
		}
		of.json[c[0]] = kind == string(JSON) || kind == string(List(JSON))
	}
	b.tables.Store(id, of)
	return of, nil
}

// batchOf are rows of a table.
func (b *Builder) batchOf(t Queryable, columns []*cabi.Column, rows int) (*Batch, error) {
	of, err := b.columnsOf(t)
	if err != nil {
		return nil, err
	}
	return &Batch{columns: columns, rows: rows, json: of.json}, nil
}

func (a *App) finder(ctx context.Context) finder {
	return func(t Queryable, k []byte) ([]*cabi.Column, int, error) {
		if err := a.b.owns(t); err != nil {
			return nil, 0, err
		}
		h, err := a.open()
		if err != nil {
			return nil, 0, err
		}
		return a.ask(ctx, func(timeoutMs int) ([]*cabi.Column, int, *cabi.Error) {
			return cabi.StreamsFind(h, t.place().id, k, timeoutMs)
		})
	}
}

// A driver waits for nothing, and so needs no context.
func (d *TestDriver) finder(context.Context) finder {
	return func(t Queryable, k []byte) ([]*cabi.Column, int, error) {
		h, err := d.open()
		if err != nil {
			return nil, 0, err
		}
		if err := d.b.owns(t); err != nil {
			return nil, 0, err
		}
		columns, rows, e := cabi.DriverFind(h, t.place().id, k)
		return columns, rows, check(e)
	}
}

func (b *Builder) owns(t Queryable) error {
	if t == nil || t.place().b != b {
		return kafka.NewError(kafka.ErrInvalidArg, "the table is of another builder", false)
	}
	return nil
}

// Get is the row of a key, nil when there is none; a windowed table's window is its start: Get(t,
// "ann", start). What is read is what the program has processed so far, committed or not. Table
// tells how long a closed window can be asked for; GetAs gives a struct.
func (a *App) Get(t Queryable, key ...any) (map[string]any, error) {
	return a.GetContext(context.Background(), t, key...)
}

// GetContext is Get until the context ends.
func (a *App) GetContext(ctx context.Context, t Queryable, key ...any) (map[string]any, error) {
	return a.finder(ctx).get(t, key)
}

// Range are the rows from one key to another, both included, sorted by key. Keys may name the first
// columns alone, and nil is no bound: Range(t, KeyOf{"ann", from}, KeyOf{"ann", to}) are windows of
// a key by their starts.
func (a *App) Range(t Queryable, from, to KeyOf) (*Batch, error) {
	return a.RangeContext(context.Background(), t, from, to)
}

// RangeContext is Range until the context ends.
func (a *App) RangeContext(ctx context.Context, t Queryable, from, to KeyOf) (*Batch, error) {
	return a.finder(ctx).rows(t, keys{From: plain(from), To: plain(to)})
}

// Scan are all rows sorted by key, in pages of so many (10,000 with 0). Each page is of its own
// moment, and the program goes on between them.
func (a *App) Scan(t Queryable, pageRows int) iter.Seq2[*Batch, error] {
	return a.ScanContext(context.Background(), t, pageRows)
}

// ScanContext is Scan until the context ends, whose error then comes in place of a page.
func (a *App) ScanContext(ctx context.Context, t Queryable, pageRows int) iter.Seq2[*Batch, error] {
	return a.finder(ctx).scan(a.b, t, pageRows)
}

// Get is as App.Get.
func (d *TestDriver) Get(t Queryable, key ...any) (map[string]any, error) {
	return d.finder(context.Background()).get(t, key)
}

// Range is as App.Range.
func (d *TestDriver) Range(t Queryable, from, to KeyOf) (*Batch, error) {
	return d.finder(context.Background()).rows(t, keys{From: plain(from), To: plain(to)})
}

// Scan is as App.Scan.
func (d *TestDriver) Scan(t Queryable, pageRows int) iter.Seq2[*Batch, error] {
	return d.finder(context.Background()).scan(d.b, t, pageRows)
}
