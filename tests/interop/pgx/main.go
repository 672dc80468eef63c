// Command pgx runs the calls of test_postgres_clients_drivers.py with pgx and its database/sql
// driver. It answers each JSON line of its input with one line, using a new connection.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"
)

type statement struct {
	SQL  string
	Args []any
}

type request struct {
	URL        string
	Call       string
	Statements []statement
}

type result struct {
	Names      []string `json:"names"`
	Types      []any    `json:"types"`
	Rows       [][]any  `json:"rows"`
	Count      int64    `json:"count"`
	Parameters []uint32 `json:"parameters,omitempty"`
	SQLState   string   `json:"sqlstate,omitempty"`
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for input.More() {
		var r request
		if err := input.Decode(&r); err != nil {
			log.Fatal(err)
		}
		if err := output.Encode(respond(r)); err != nil {
			log.Fatal(err)
		}
	}
}

func respond(r request) (response any) {
	defer func() {
		if failure := recover(); failure != nil {
			response = map[string]string{"failure": fmt.Sprint(failure)}
		}
	}()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if r.Call == "database/sql" {
		return databaseSQL(ctx, r)
	}
	conn := must(pgx.Connect(ctx, r.URL))
	defer conn.Close(ctx)
	check(conn.Ping(ctx))

	var results []result
	switch r.Call {
	case "execute":
		for _, s := range r.Statements {
			results = append(results, collect(conn.Query(ctx, s.SQL, s.Args...)))
		}
	case "infer":
		s := r.Statements[0]
		parameters := must(conn.Prepare(ctx, "inferred", s.SQL)).ParamOIDs
		results = append(results, collect(conn.Query(ctx, "inferred", s.Args...)))
		results[0].Parameters = parameters
	case "transfer": // Each row of the first statement is the parameters of the second.
		for _, row := range collect(conn.Query(ctx, r.Statements[0].SQL)).Rows {
			results = append(results, collect(conn.Query(ctx, r.Statements[1].SQL, row...)))
		}
	case "batch": // The last statement follows the batch, on the same connection.
		batch, last := &pgx.Batch{}, len(r.Statements)-1
		for _, s := range r.Statements[:last] {
			batch.Queue(s.SQL, s.Args...)
		}
		sent := conn.SendBatch(ctx, batch)
		for range last {
			results = append(results, collect(sent.Query()))
		}
		sqlState(sent.Close())
		results = append(results, collect(conn.Query(ctx, r.Statements[last].SQL)))
	default:
		panic("unknown call " + r.Call)
	}
	return results
}

func collect(rows pgx.Rows, err error) (r result) {
	if err != nil {
		return result{SQLState: sqlState(err)}
	}
	for _, field := range rows.FieldDescriptions() {
		r.Names, r.Types = append(r.Names, field.Name), append(r.Types, field.DataTypeOID)
	}
	r.Rows, err = pgx.CollectRows(rows, pgx.CollectableRow.Values)
	if err != nil {
		return result{SQLState: sqlState(err)}
	}
	r.Count = rows.CommandTag().RowsAffected()
	return r
}

func databaseSQL(ctx context.Context, request request) []result {
	db := must(sql.Open("pgx", request.URL))
	defer db.Close()
	tx := must(db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true}))
	s := request.Statements[0]
	rows := must(tx.QueryContext(ctx, s.SQL, s.Args...))
	var r result
	for _, column := range must(rows.ColumnTypes()) {
		r.Names = append(r.Names, column.Name())
		r.Types = append(r.Types, column.DatabaseTypeName())
	}
	for rows.Next() {
		row, targets := make([]any, len(r.Names)), make([]any, len(r.Names))
		for i := range row {
			targets[i] = &row[i]
		}
		check(rows.Scan(targets...))
		r.Rows = append(r.Rows, row)
	}
	check(rows.Err())
	check(tx.Commit())
	return []result{r}
}

// sqlState panics on an error that the server did not send.
func sqlState(err error) string {
	if fromServer, ok := errors.AsType[*pgconn.PgError](err); ok {
		fmt.Fprintln(os.Stderr, fromServer)
		return fromServer.Code
	}
	check(err)
	return ""
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
