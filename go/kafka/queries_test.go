//go:build cgo

package kafka

import (
	"context"
	"strings"
	"testing"
)

func TestStoredQueries(t *testing.T) {
	a := testAdmin(t, testBroker(t))
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	results, err := a.ExecuteSQL(ctx, `
		CREATE STREAM orders (item string, n int) WITH (partitions = 2);
		CREATE TABLE totals AS SELECT item, sum(n) AS total FROM orders GROUP BY item;
		INSERT INTO orders VALUES ('tea', 9007199254740992), ('tea', 1);
		SHOW QUERIES`)
	must(t, err)
	if len(results) != 4 || len(results[3].Rows) != 1 || results[3].Columns[0].Name != "name" {
		t.Errorf("%+v", results)
	}
	must(t, a.CatchUpQueries(ctx))

	found, err := a.PullQuery(ctx, "totals", "tea")
	must(t, err)
	if len(found.Rows) != 1 || string(found.Rows[0]) != `{"item":"tea","total":9007199254740993}` {
		t.Errorf("%s", found.Rows)
	}
	if found, err = a.PullQuery(ctx, "totals", "coffee"); err != nil || len(found.Rows) != 0 {
		t.Errorf("%+v, %v", found, err)
	}
	results, err = a.ExecuteSQLParams(ctx, "SELECT item FROM totals WHERE item > ? LIMIT ?", "it's", 1)
	if err != nil || len(results[0].Rows) != 1 {
		t.Errorf("%+v, %v", results, err)
	}
	_, err = a.ExecuteSQLParams(ctx, "SELECT item FROM totals WHERE item = ?", struct{}{})
	wantCode(t, err, ErrInvalidArg)
	_, err = a.ExecuteSQL(ctx, "CREATE STREAM bad AS SELECT price FROM orders")
	wantCode(t, err, ErrInvalidArg)

	_, err = a.ExecuteSQL(ctx, "PAUSE totals")
	must(t, err)
	found, err = a.PullQuery(ctx, "totals", "tea")
	if err != nil || !strings.Contains(found.Message, "the query totals is paused") {
		t.Errorf("%+v, %v", found, err)
	}
}

func TestWaitForVersion(t *testing.T) {
	broker := testBroker(t)
	ctx, a, store := t.Context(), testAdmin(t, broker), testEventStore(t, broker.BootstrapServers())
	_, err := a.ExecuteSQL(ctx, `
		CREATE STREAM accounts (account string KEY, cents int);
		CREATE TABLE balances AS SELECT account, sum(cents) AS n FROM accounts GROUP BY account`)
	must(t, err)
	var version KeyVersion
	for _, want := range []string{`{"account":"ann","n":5}`, `{"account":"ann","n":10}`} {
		version, err = store.Append(ctx, "ann", ExpectAny, NewEvent{Value: []byte(`{"cents":5}`)})
		must(t, err)
		must(t, a.WaitForVersion(ctx, "balances", version.String()))
		found, err := a.PullQuery(ctx, "balances", "ann")
		if err != nil || len(found.Rows) != 1 || string(found.Rows[0]) != want {
			t.Fatalf("%s, %v", found.Rows, err)
		}
	}

	wantCode(t, a.WaitForVersion(ctx, "balances", KeyVersion{}.String()), ErrInvalidArg)
	_, err = a.ExecuteSQL(ctx, "PAUSE balances")
	must(t, err)
	wantCode(t, a.WaitForVersion(ctx, "balances", version.String()), ErrState)
}
