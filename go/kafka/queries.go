//go:build cgo

package kafka

import (
	"context"
	"encoding/json"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/sqlparams"
)

// SQLColumn is a column of a SQLResult.
type SQLColumn struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// SQLResult is the result of one statement.
type SQLResult struct {
	// Message is a status line, the text of EXPLAIN, or a warning about Rows.
	Message string `json:"message"`
	// Columns and Rows are the result of SHOW, DESCRIBE or a pull query.
	Columns []SQLColumn `json:"columns"`
	// Each row is a JSON object, for streams.Unmarshal or json.Unmarshal.
	Rows []json.RawMessage `json:"rows"`
}

// ExecuteSQL runs statements on the queries that a Wellhead cluster stores and runs, and returns a
// result for each. If one fails, those before it stay in effect. See docs/guides/queries.md.
func (a *AdminClient) ExecuteSQL(ctx context.Context, script string) ([]SQLResult, error) {
	return a.ExecuteSQLParams(ctx, script)
}

// ExecuteSQLParams is ExecuteSQL with the values of the placeholders: those of ? and $1 in order,
// or one map[string]any for $name. A stored query keeps these values.
func (a *AdminClient) ExecuteSQLParams(ctx context.Context, script string,
	params ...any) ([]SQLResult, error) {
	values, err := sqlparams.Encode(params)
	if err != nil {
		return nil, NewError(ErrInvalidArg, err.Error(), false)
	}
	request := object{"script": script, "params": values}
	return adminCall[[]SQLResult](ctx, a, adminOptions{}, "execute_sql", request)
}

// PullQuery returns the committed rows of a stored table whose key equals or starts with key.
// The result's Message warns if the table's query is stopped or behind.
func (a *AdminClient) PullQuery(ctx context.Context, table string, key ...any) (SQLResult, error) {
	values := append([]any{}, key...)
	for i, value := range values {
		if t, ok := value.(time.Time); ok {
			values[i] = t.UnixMilli()
		}
	}
	request := object{"table": table, "key": values}
	return adminCall[SQLResult](ctx, a, adminOptions{}, "pull_query", request)
}

// CatchUpQueries waits until the running stored queries have committed their current input. It does
// not wait for sinks, and logs a warning for each paused or parked query.
func (a *AdminClient) CatchUpQueries(ctx context.Context) error {
	_, err := adminCall[struct{}](ctx, a, adminOptions{}, "catch_up_queries", nil)
	return err
}

// WaitForVersion waits until a projection has committed the results of an event store's version.
// name is a stored stream, table, view or query, which may read the store through others. It fails
// with ErrState if a query on the way is paused or has failed, and with ErrForeignVersion if none
// reads the version's topic. version is the text of a KeyVersion.
func (a *AdminClient) WaitForVersion(ctx context.Context, name, version string) error {
	request := object{"name": name, "version": version}
	_, err := adminCall[struct{}](ctx, a, adminOptions{}, "wait_for_version", request)
	return err
}
