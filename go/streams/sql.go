//go:build cgo

package streams

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/internal/sqlparams"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// Rows is a relation that SQL can refer to: a *Stream, a *Table or a *GlobalTable.
type Rows interface{ node() nodeRef }

// Result is the result of SQL statements.
type Result struct {
	// Rows is the relation of the last SELECT or CREATE ... AS, or nil.
	Rows Rows
	// Text is the output of the last EXPLAIN.
	Text string

	listing [][2]string
}

// Listing returns the output of the last SHOW or DESCRIBE, as pairs of name and description.
func (r *Result) Listing() [][2]string { return r.listing }

// Stream returns Rows, or an error if it is not a stream.
func (r *Result) Stream() (*Stream, error) {
	if s, ok := r.Rows.(*Stream); ok {
		return s, nil
	}
	return nil, kafka.NewError(kafka.ErrInvalidArg,
		fmt.Sprintf("the statements produced %s, not a stream", kindOf(r.Rows)), false)
}

// Table returns Rows, or an error if it is not a table.
func (r *Result) Table() (*Table, error) {
	if t, ok := r.Rows.(*Table); ok {
		return t, nil
	}
	return nil, kafka.NewError(kafka.ErrInvalidArg,
		fmt.Sprintf("the statements produced %s, not a table", kindOf(r.Rows)), false)
}

func kindOf(r Rows) string {
	switch r.(type) {
	case *Stream:
		return "a stream"
	case *Table:
		return "a table"
	case *GlobalTable:
		return "a global table"
	}
	return "nothing"
}

type catalogEntry struct {
	Name string `json:"name"`
	Node int    `json:"node"`
}

// Name registers a relation for later SQL statements. Source topics are registered automatically.
func (b *Builder) Name(name string, rows Rows) error {
	if rows == nil || rows.node().b != b {
		return kafka.NewError(kafka.ErrInvalidArg, name+" belongs to another builder", false)
	}
	text, err := json.Marshal(catalogEntry{name, rows.node().id})
	if err != nil {
		return kafka.NewError(kafka.ErrInvalidArg, err.Error(), false)
	}
	before := b.catalog
	b.catalog = append(append([]json.RawMessage{}, before...), text)
	if _, err := b.SQL(""); err != nil {
		b.catalog = before
		return err
	}
	return nil
}

// RegisterFunction makes f a scalar function of later SQL statements. It receives a batch with the
// columns arg0, arg1 and so on, nulls included, and returns a batch of one column and as many rows.
// It must be deterministic, because a row is evaluated again when it is retracted or reprocessed.
// An error or a panic fails the application.
func (b *Builder) RegisterFunction(name string, args []Type, returns Type,
	f func(args *Batch) (*Batch, error)) error {
	if _, taken := b.functions[name]; taken {
		return kafka.NewError(kafka.ErrInvalidArg, "there is already a function "+name, false)
	}
	before := b.signatures
	b.signatures = append(before,
		object{"name": name, "args": append([]Type{}, args...), "returns": returns})
	if _, err := b.SQL(""); err != nil {
		b.signatures = before
		return err
	}
	b.function(name, mapCall(Fields{{Type: returns}}, f))
	return nil
}

// Named returns the stream or table with the given SQL name.
func (b *Builder) Named(name string) (Rows, error) {
	quoted := ""
	for _, c := range name {
		if c == '"' {
			quoted += `"`
		}
		quoted += string(c)
	}
	r, err := b.SQL(`SELECT * FROM "` + quoted + `"`)
	if err != nil {
		return nil, err
	}
	return r.Rows, nil
}

// SQL adds statements to the topology: CREATE, SELECT, INSERT INTO, SHOW, DESCRIBE, EXPLAIN and
// DROP. The SQL is PostgreSQL's, as on a connection, but every query is continuous. Statements can
// refer to source topics, to relations registered with Name, and to the results of earlier
// statements. An error includes the line and column, and leaves the builder unchanged.
func (b *Builder) SQL(statements string) (*Result, error) {
	return b.SQLContext(context.Background(), statements)
}

// SQLContext is like SQL, but returns when ctx is done and leaves the builder unchanged. Statements
// block only to fetch columns from a schema registry.
func (b *Builder) SQLContext(ctx context.Context, statements string) (*Result, error) {
	return b.SQLParams(ctx, statements)
}

// SQLParams is SQLContext with the values of the placeholders: those of ? and $1 in order, or one
// map[string]any for $name.
func (b *Builder) SQLParams(ctx context.Context, statements string,
	params ...any) (*Result, error) {
	values, err := sqlparams.Encode(params)
	if err != nil {
		return nil, kafka.NewError(kafka.ErrInvalidArg, err.Error(), false)
	}
	plan, err := b.plan()
	if err != nil {
		return nil, err
	}
	catalog, err := json.Marshal(object{
		"entries":   append([]json.RawMessage{}, b.catalog...),
		"functions": append([]object{}, b.signatures...),
		"params":    values,
	})
	if err != nil {
		return nil, kafka.NewError(kafka.ErrInvalidArg,
			fmt.Sprintf("the catalog cannot be written: %v", err), false)
	}
	text, err := callContext(ctx, func(int) ([]byte, error) {
		text, e := cabi.StreamsSQL(plan, catalog, statements)
		return text, check(e)
	})
	if err != nil {
		return nil, err
	}
	var ran struct {
		Plan struct {
			Nodes []struct {
				Op     json.RawMessage
				Inputs []int
				Name   string
			}
		}
		Catalog []json.RawMessage
		Answers []struct {
			Query *int
			Made  *catalogEntry
			Kind  string
			Rows  [][2]string
			Text  string
		}
	}
	if err := json.Unmarshal(text, &ran); err != nil {
		return nil, kafka.NewError(kafka.ErrBadMsg,
			fmt.Sprintf("cannot decode the SQL result: %v", err), false)
	}
	for _, n := range ran.Plan.Nodes[len(b.nodes):] {
		inputs := n.Inputs
		if inputs == nil {
			inputs = []int{}
		}
		b.nodes = append(b.nodes, node{Op: n.Op, Inputs: inputs, Name: n.Name})
	}
	b.catalog = ran.Catalog
	out := &Result{}
	for _, a := range ran.Answers {
		id := a.Query
		if a.Made != nil {
			id = &a.Made.Node
		}
		if id != nil {
			switch where := (nodeRef{b, *id}); a.Kind {
			case "stream":
				out.Rows = &Stream{where}
			case "table":
				out.Rows = &Table{where}
			default:
				out.Rows = &GlobalTable{where}
			}
		}
		if a.Rows != nil {
			out.listing = a.Rows
		}
		if a.Text != "" {
			out.Text = a.Text
		}
	}
	return out, nil
}
