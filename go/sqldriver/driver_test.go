//go:build cgo

package sqldriver

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/wellhead-io/wellhead/go/kafka"
)

const totals = `
	CREATE STREAM sales (city string, amount int) WITH (partitions = 2);
	CREATE MATERIALIZED VIEW totals AS SELECT city, sum(amount) AS total FROM sales GROUP BY city`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, code kafka.ErrorCode, text string) {
	t.Helper()
	if !errors.Is(err, code) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, code, text)
	}
}

func open(t *testing.T, dir, script string) *sql.DB {
	t.Helper()
	db, err := sql.Open("wellhead", dir)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	must(t, db.Ping())
	_, err = db.Exec(script)
	must(t, err)
	return db
}

func TestAPoolReadsItsOwnWrites(t *testing.T) {
	dir, ctx := t.TempDir(), context.Background()
	db := open(t, dir, totals)
	reader, err := db.Conn(ctx)
	must(t, err)
	insert, err := db.Prepare("INSERT INTO sales VALUES (?, ?), ('Rome', 1)")
	must(t, err)

	for want := 1; want <= 3; want++ {
		result, err := insert.Exec("Oslo", 1)
		must(t, err)
		inserted, _ := result.RowsAffected()
		var total int
		lookup := "SELECT total FROM totals WHERE city = $city"
		must(t, reader.QueryRowContext(ctx, lookup, sql.Named("city", "Oslo")).Scan(&total))
		if inserted != 2 || total != want {
			t.Fatalf("%d rows and a total of %d, want 2 and %d", inserted, total, want)
		}
	}

	must(t, reader.Close())
	must(t, db.Close())
	broker, err := kafka.NewBroker(dir, nil)
	must(t, err)
	defer broker.Close()
	var sum int
	db = open(t, broker.BootstrapServers(), "")
	must(t, db.QueryRow("SELECT sum(total) FROM totals").Scan(&sum))
	if sum != 6 {
		t.Errorf("the sum is %d", sum)
	}
}

func TestValuesComeBackAsTheyWereGiven(t *testing.T) {
	db := open(t, t.TempDir(), `CREATE STREAM v (b bool, i bigint, f float, d numeric(30,3), s text,
		y bytes, t timestamp, span interval, j json, l list<int>, n string)
		WITH (partitions = 1)`)
	type row struct {
		B    bool
		I    int64
		F    float64
		D, S string
		Y    []byte
		T    time.Time
		Span string
		J, L string
		N    sql.NullString
	}
	want := row{true, math.MinInt64, 0.1, "12345678901234567890.125", "it's é", []byte{0, 255},
		time.UnixMicro(1711846923004005).UTC(), "00:01:30", `{"a": null}`, "[1,2]",
		sql.NullString{}}
	_, err := db.Exec("INSERT INTO v VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", want.B, want.I,
		want.F, json.Number(want.D), want.S, want.Y, want.T, 90*time.Second, json.RawMessage(want.J),
		[]int{1, 2}, want.N)
	must(t, err)

	var got row
	must(t, db.QueryRow("SELECT * FROM v").Scan(&got.B, &got.I, &got.F, &got.D, &got.S, &got.Y,
		&got.T, &got.Span, &got.J, &got.L, &got.N))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}

	var nan, infinity float64
	var day time.Time
	query := "SELECT 'NaN'::float AS a, '-inf'::float AS b, DATE '1969-12-31' AS c"
	must(t, db.QueryRow(query).Scan(&nan, &infinity, &day))
	if !math.IsNaN(nan) || !math.IsInf(infinity, -1) || day.Format(time.DateOnly) != "1969-12-31" {
		t.Errorf("got %v, %v and %v", nan, infinity, day)
	}
}

// The expected values are those of PostgreSQL through lib/pq.
func TestBytesAndTimesTakeTheTypeOfTheirPlace(t *testing.T) {
	db := open(t, t.TempDir(), `CREATE TABLE t (id int PRIMARY KEY, doc jsonb, note text, raw bytea,
		day date, wall timestamp, at timestamptz)`)
	midnight := time.Date(2024, 3, 1, 0, 0, 0, 1000, time.FixedZone("CET", 3600))
	document, tea := []byte(`{"n":1}`), []byte("tea")
	_, err := db.Exec("INSERT INTO t VALUES (?, ?, ?, ?, ?, ?, ?)",
		1, document, tea, tea, midnight, midnight, midnight)
	must(t, err)

	for _, c := range []struct {
		query string
		value any
		want  string
	}{
		{"SELECT concat_ws('|', doc, note, raw) FROM t WHERE note = $1", tea, `{"n": 1}|tea|\x746561`},
		{"SELECT day::text FROM t WHERE day = $1", midnight, "2024-03-01"},
		{"SELECT wall::text FROM t WHERE wall = $1", midnight, "2024-03-01 00:00:00.000001"},
		{"SELECT at::text FROM t WHERE at = $1", midnight, "2024-02-29 23:00:00.000001+00"},
		{"SELECT id FROM t WHERE day = ANY($1)", []time.Time{midnight}, "1"},
		{"SELECT id FROM t WHERE note IN $1", [][]byte{tea}, "1"},
		{"SELECT id FROM t WHERE note LIKE $1", []byte("t%"), "1"},
		{"SELECT id FROM t WHERE doc @> $1", document, "1"},
		{"SELECT ($1 - interval '1 hour')::text", midnight, "2024-02-29 22:00:00.000001+00"},
		{"SELECT $1::time::text", midnight, "00:00:00.000001"},
		{"SELECT (0.1::real = $1)::text", float32(0.1), "true"},
		{"SELECT (1.50 * $1)::text", 1.1, "1.650"},
		{"SELECT $1::bigint[]::text", []byte("[9007199254740993,null]"), "{9007199254740993,NULL}"},
		{"SELECT encode($1, 'hex')", []byte{0, 255}, "00ff"},
		{"SELECT $1", []byte{255}, "\xff"},
		{"UPDATE t SET note = $1 RETURNING note", []byte("it's"), "it's"},
		{"CREATE TABLE u (s text); INSERT INTO u VALUES ($1); SELECT s FROM u", tea, "tea"},
	} {
		var got string
		if err := db.QueryRow(c.query, c.value).Scan(&got); err != nil || got != c.want {
			t.Errorf("%s: got %q (%v), want %q", c.query, got, err, c.want)
		}
	}

	_, err = db.Exec("UPDATE t SET note = $1", []byte{255})
	wantError(t, err, kafka.ErrInvalidArg, "the parameter $1: bytes that are not UTF-8")
}

func TestAStandardUUIDIsAParameter(t *testing.T) {
	db := open(t, t.TempDir(), "CREATE TABLE things (id uuid PRIMARY KEY)")
	want := uuid.MustParse("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11")
	_, err := db.Exec("INSERT INTO things VALUES (?)", want)
	must(t, err)

	var got uuid.UUID
	must(t, db.QueryRow("SELECT id FROM things WHERE id = ?", &want).Scan(&got))
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestErrorsNameTheirRemedy(t *testing.T) {
	t.Chdir(t.TempDir())
	_, err := sql.Open("wellhead", "data")
	wantError(t, err, kafka.ErrInvalidArg, "./data for a new directory")

	db := open(t, "./data", totals+"; PAUSE totals")
	_, err = db.Query("SELECT * FROM totals")
	wantError(t, err, kafka.ErrState, "RESUME totals")
	_, err = db.Exec("SELECT amont FROM sales")
	wantError(t, err, kafka.ErrInvalidArg, "amount")
	_, err = db.Exec("SELECT ?", struct{}{})
	wantError(t, err, kafka.ErrInvalidArg, "a parameter cannot be")
	_, err = db.Begin()
	wantError(t, err, kafka.ErrInvalidArg, "no transactions")
	if err := db.QueryRow("SELECT * FROM sales").Scan(); !errors.Is(err, sql.ErrNoRows) {
		t.Errorf("got %v", err)
	}
}

func TestAnErrorHasItsSQLState(t *testing.T) {
	db := open(t, t.TempDir(), "CREATE TABLE t (id bigint PRIMARY KEY); INSERT INTO t VALUES (1)")
	for statement, want := range map[string]string{
		"INSERT INTO t VALUES (1)": "23505",
		"SELECT id / 0 FROM t":     "22012",
		"SELECT * FROM missing":    "42P01",
	} {
		_, err := db.Exec(statement)
		if e, _ := errors.AsType[kafka.Error](err); e.SQLState() != want {
			t.Errorf("%s: got %q (%v), want %s", statement, e.SQLState(), err, want)
		}
	}
}

func TestAContextEndsAStatementThatWaits(t *testing.T) {
	broker, err := kafka.NewBroker(t.TempDir(), &kafka.ConfigMap{"listeners": "127.0.0.1:0"})
	must(t, err)
	db := open(t, broker.BootstrapServers(), totals)
	must(t, broker.Close())

	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	_, err = db.QueryContext(ctx, "SELECT * FROM totals")
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestALargeResultIsReadInParts(t *testing.T) {
	const count = 60_000
	ctx := context.Background()
	db := open(t, t.TempDir(), "CREATE STREAM n (i bigint) WITH (partitions = 1)")
	numbers := make([]int, count)
	for i := range numbers {
		numbers[i] = i
	}
	_, err := db.Exec("INSERT INTO n SELECT unnest($1::bigint[])", numbers)
	must(t, err)
	one, err := db.Conn(ctx)
	must(t, err)
	defer one.Close()

	unread, err := one.QueryContext(ctx, "SELECT i FROM n")
	must(t, err)
	must(t, unread.Close())

	all, err := one.QueryContext(ctx, "SELECT i FROM n")
	must(t, err)
	var seen, got int
	for ; all.Next(); seen++ {
		must(t, all.Scan(&got))
		if got != seen {
			t.Fatalf("row %d is %d", seen, got)
		}
		if seen == 1 {
			must(t, one.QueryRowContext(ctx, "SELECT 1").Scan(&got))
		}
	}
	if must(t, all.Err()); seen != count {
		t.Errorf("got %d rows", seen)
	}
}

func TestListsAndChangesReadAsInPostgres(t *testing.T) {
	db := open(t, t.TempDir(), "CREATE TABLE t (id int PRIMARY KEY, tags text[], days date[])")
	tags := []sql.NullString{{String: "a", Valid: true}, {}}
	_, err := db.Exec("INSERT INTO t VALUES (1, $1, '{2024-03-01}'), (2, $2, NULL)", tags,
		[]string(nil))
	must(t, err)

	var first, days string
	var second sql.NullString
	must(t, db.QueryRow("SELECT tags, days FROM t WHERE id = 1").Scan(&first, &days))
	must(t, db.QueryRow("SELECT tags FROM t WHERE id = 2").Scan(&second))
	if first != `["a",null]` || days != `["2024-03-01"]` || second.Valid {
		t.Errorf("got %s, %s and %v", first, days, second)
	}

	if err := db.QueryRow("UPDATE t SET tags = NULL").Scan(); !errors.Is(err, sql.ErrNoRows) {
		t.Errorf("got %v", err)
	}
	_, err = db.Prepare("SELEC 1")
	wantError(t, err, kafka.ErrInvalidArg, "SELEC")
}
