//go:build cgo

package sqldriver

import (
	"context"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
	"github.com/wellhead-io/wellhead/go/internal/sqlparams"
	"github.com/wellhead-io/wellhead/go/kafka"
)

// requestTimeoutMs limits each request of a statement. A context limits the whole statement.
const requestTimeoutMs = 30_000

type conn struct {
	handle    uint64
	closeOnce func() error
	isClosed  atomic.Bool
}

func openConn(properties []cabi.Property) (*conn, error) {
	handle, e := cabi.AdminNew(properties)
	if e != nil {
		return nil, errorOf(e)
	}
	c := &conn{handle: handle}
	c.closeOnce = sync.OnceValue(func() error {
		c.isClosed.Store(true)
		return errorOf(cabi.AdminClose(handle))
	})
	return c, nil
}

func (c *conn) Close() error  { return c.closeOnce() }
func (c *conn) IsValid() bool { return !c.isClosed.Load() }

func (c *conn) Begin() (driver.Tx, error) {
	return nil, invalid("there are no transactions: each statement commits by itself")
}

func (c *conn) Prepare(script string) (driver.Stmt, error) { return statement{c, script}, nil }

func (c *conn) Ping(ctx context.Context) error {
	_, err := c.call(ctx, "describe_cluster", nil)
	return err
}

// CheckNamedValue lets through the values that database/sql would refuse or convert with a loss,
// such as slices and durations.
func (c *conn) CheckNamedValue(arg *driver.NamedValue) error {
	if _, ok := arg.Value.(driver.Valuer); ok {
		return driver.ErrSkip
	}
	return nil
}

func (c *conn) ExecContext(ctx context.Context, script string,
	args []driver.NamedValue) (driver.Result, error) {
	executed, err := c.execute(ctx, script, args)
	if err != nil {
		return nil, err
	}
	return driver.RowsAffected(executed.RowCount), nil
}

func (c *conn) QueryContext(ctx context.Context, script string,
	args []driver.NamedValue) (driver.Rows, error) {
	executed, err := c.execute(ctx, script, args)
	if err != nil {
		return nil, err
	}
	return rowsOf(executed)
}

func (c *conn) execute(ctx context.Context, script string,
	args []driver.NamedValue) (*response, error) {
	params, err := encodeArgs(args)
	if err != nil {
		return nil, invalid("%v", err)
	}
	request, err := json.Marshal(map[string]any{"script": script, "params": params})
	if err != nil {
		return nil, invalid("%v", err)
	}
	text, err := c.call(ctx, "execute", request)
	if err != nil {
		return nil, err
	}

	var executed response
	if err := json.Unmarshal(text, &executed); err != nil {
		return nil, fmt.Errorf("cannot decode the statement's result: %w", err)
	}
	for _, warning := range executed.Warnings {
		slog.WarnContext(ctx, warning, "driver", "wellhead")
	}
	return &executed, nil
}

// call closes the connection if the context ends first, which interrupts the statement.
func (c *conn) call(ctx context.Context, op string, request []byte) ([]byte, error) {
	if c.isClosed.Load() {
		return nil, driver.ErrBadConn
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	var text []byte
	var e *cabi.Error
	done := make(chan struct{})
	go func() {
		defer close(done)
		text, e = cabi.AdminCall(c.handle, op, request, requestTimeoutMs)
	}()
	select {
	case <-done:
		return text, errorOf(e)
	case <-ctx.Done():
		c.Close()
		return nil, ctx.Err()
	}
}

// encodeArgs returns a list, or an object if an argument is named.
func encodeArgs(args []driver.NamedValue) (any, error) {
	list, named, hasNames := make([]any, len(args)), map[string]any{}, false
	for i, arg := range args {
		if _, isMap := arg.Value.(map[string]any); isMap {
			return nil, fmt.Errorf("a parameter cannot be a map: use sql.Named or json.RawMessage")
		}
		list[i] = arg.Value
		if arg.Name == "" {
			named[strconv.Itoa(arg.Ordinal)] = arg.Value
		} else {
			named[arg.Name], hasNames = arg.Value, true
		}
	}
	if hasNames {
		return sqlparams.EncodeMicros([]any{named})
	}
	return sqlparams.EncodeMicros(list)
}

// statement is only its text: the cluster has no prepared statements.
type statement struct {
	conn   *conn
	script string
}

func (s statement) Close() error  { return nil }
func (s statement) NumInput() int { return -1 }

func (s statement) ExecContext(ctx context.Context,
	args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.script, args)
}

func (s statement) QueryContext(ctx context.Context,
	args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.script, args)
}

func (s statement) Exec(values []driver.Value) (driver.Result, error) {
	return s.ExecContext(context.Background(), positional(values))
}

func (s statement) Query(values []driver.Value) (driver.Rows, error) {
	return s.QueryContext(context.Background(), positional(values))
}

func positional(values []driver.Value) []driver.NamedValue {
	args := make([]driver.NamedValue, len(values))
	for i, value := range values {
		args[i] = driver.NamedValue{Ordinal: i + 1, Value: value}
	}
	return args
}

func errorOf(e *cabi.Error) error {
	if e == nil {
		return nil
	}
	return cabi.StatementError(e)
}

func invalid(format string, args ...any) error {
	return kafka.NewError(kafka.ErrInvalidArg, fmt.Sprintf(format, args...), false)
}
