//go:build cgo

package streams

import (
	"testing"

	"github.com/wellhead-io/wellhead/go/kafka"
)

func TestExactlyOnceWritesTransactions(t *testing.T) {
	broker := testBroker(t)
	servers := broker.BootstrapServers()
	b, counts := wordCount()
	for _, want := range []string{"fox,1", "fox,2"} {
		produce(t, broker, "lines", "fox")
		app, err := b.Start(kafka.ConfigMap{
			"bootstrap.servers": servers, "processing.guarantee": "exactly_once_v2",
		})
		must(t, err)
		must(t, app.WaitRunning(testContext(t)))
		eventually(t, app, counts, []string{"word", "n"}, want)
		must(t, app.Stop(testContext(t)))
	}
	c, err := kafka.NewConsumer(&kafka.ConfigMap{"bootstrap.servers": servers, "group.id": "ends"})
	must(t, err)
	defer c.Close()
	_, end, err := c.QueryWatermarkOffsets("counts", 0, int(testTimeout.Milliseconds()))
	must(t, err)
	if end != 4 {
		t.Errorf("the sink ends at %d, not after two rows and two commit markers", end)
	}
}
