//go:build cgo

package sqldriver

import (
	"context"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"io"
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
	handle, e := cabi.ConnectionNew(properties, requestTimeoutMs)
	if e != nil {
		return nil, errorOf(e)
	}
	c := &conn{handle: handle}
	c.closeOnce = sync.OnceValue(func() error {
		c.isClosed.Store(true)
		return errorOf(cabi.ConnectionClose(handle))
	})
	return c, nil
}

func (c *conn) Close() error  { return c.closeOnce() }
func (c *conn) IsValid() bool { return !c.isClosed.Load() }

func (c *conn) Begin() (driver.Tx, error) {
	return nil, invalid("there are no transactions: each statement commits by itself")
}

func (c *conn) Prepare(script string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), script)
}

func (c *conn) PrepareContext(ctx context.Context, script string) (driver.Stmt, error) {
	prepare := func() (uint64, *cabi.Error) { return cabi.ConnectionPrepare(c.handle, script) }
	handle, err := call(ctx, c, prepare, cabi.StatementClose)
	if err != nil {
		return nil, err
	}
	return statement{c, handle}, nil
}

func (c *conn) Ping(ctx context.Context) error {
	ping := func() (any, *cabi.Error) { return nil, cabi.ConnectionPing(c.handle) }
	_, err := call(ctx, c, ping, nil)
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

// call closes the connection if the context ends first, which interrupts the statement. release,
// unless it is nil, frees a value that arrives after that.
func call[T any](ctx context.Context, c *conn, body func() (T, *cabi.Error),
	release func(T)) (T, error) {
	var none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	if c.isClosed.Load() {
		return none, driver.ErrBadConn
	}
	if ctx.Done() == nil {
		value, e := body()
		return value, errorOf(e)
	}

	var value T
	var e *cabi.Error
	done := make(chan struct{})
	go func() {
		value, e = body()
		select {
		case done <- struct{}{}:
		case <-ctx.Done():
			if e == nil && release != nil {
				release(value)
			}
		}
	}()
	select {
	case <-done:
		return value, errorOf(e)
	case <-ctx.Done():
		c.Close()
		return none, ctx.Err()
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
		return sqlparams.EncodeForDriver([]any{named})
	}
	return sqlparams.EncodeForDriver(list)
}

type statement struct {
	conn   *conn
	handle uint64
}

func (s statement) NumInput() int { return -1 }

func (s statement) Close() error {
	cabi.StatementClose(s.handle)
	return nil
}

func (s statement) ExecContext(ctx context.Context,
	args []driver.NamedValue) (driver.Result, error) {
	result, err := s.execute(ctx, args)
	if err != nil {
		return nil, err
	}
	defer result.Close()

	// Only a query can still be running.
	for len(result.columns) > 0 && result.summary.RowCount == nil {
		if err := result.fetch(); err == io.EOF {
			break
		} else if err != nil {
			return nil, err
		}
	}
	if result.summary.RowCount == nil {
		return driver.RowsAffected(0), nil
	}
	return driver.RowsAffected(*result.summary.RowCount), nil
}

func (s statement) QueryContext(ctx context.Context,
	args []driver.NamedValue) (driver.Rows, error) {
	result, err := s.execute(ctx, args)
	if err != nil {
		return nil, err
	}
	result.showMessage()
	return result, nil
}

func (s statement) execute(ctx context.Context, args []driver.NamedValue) (*rows, error) {
	values, err := encodeArgs(args)
	if err != nil {
		return nil, invalid("%v", err)
	}
	params, err := json.Marshal(values)
	if err != nil {
		return nil, invalid("%v", err)
	}

	execute := func() (uint64, *cabi.Error) { return cabi.StatementExecute(s.handle, params) }
	handle, err := call(ctx, s.conn, execute, cabi.ResultClose)
	if err != nil {
		return nil, err
	}
	result := &rows{ctx: ctx, conn: s.conn, handle: handle}
	if err := result.summarize(); err != nil {
		result.Close()
		return nil, err
	}
	return result, nil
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
