//go:build cgo

package sqldriver

import (
	"testing"

	"github.com/wellhead-io/wellhead/go/kafka"
)

func TestWaitForVersion(t *testing.T) {
	broker, err := kafka.NewBroker(t.TempDir(), nil)
	must(t, err)
	t.Cleanup(func() { must(t, broker.Close()) })
	ctx, config := t.Context(), &kafka.ConfigMap{"bootstrap.servers": broker.BootstrapServers()}
	admin, err := kafka.NewAdminClient(config)
	must(t, err)
	defer admin.Close()
	store, err := kafka.OpenEventStore(ctx, "accounts", config, kafka.EventStoreOptions{Partitions: 3})
	must(t, err)
	defer store.Close()
	db := open(t, broker.BootstrapServers(), `
		CREATE STREAM accounts (account text KEY, cents int);
		CREATE MATERIALIZED VIEW balances AS
			SELECT account, sum(cents) AS n FROM accounts GROUP BY account`)

	var version kafka.KeyVersion
	for _, want := range []int{5, 10, 15} {
		version, err = store.Append(ctx, "ann", kafka.ExpectAny, kafka.NewEvent{Value: []byte(`{"cents":5}`)})
		must(t, err)
		must(t, admin.WaitForVersion(ctx, "balances", version.String()))
		var n int
		must(t, db.QueryRow("SELECT n FROM balances WHERE account = 'ann'").Scan(&n))
		if n != want {
			t.Fatalf("got %d, want %d", n, want)
		}
	}

	err = admin.WaitForVersion(ctx, "balances", kafka.KeyVersion{}.String())
	wantError(t, err, kafka.ErrInvalidArg, "version")
	_, err = db.Exec("PAUSE balances")
	must(t, err)
	wantError(t, admin.WaitForVersion(ctx, "balances", version.String()), kafka.ErrState, "paused")
}
