//go:build cgo

package kafka

import (
	"encoding/json"
	"testing"
)

// statsJSON has the fields that metrics exporters read.
type statsJSON struct {
	Type     string `json:"type"`
	ClientID string `json:"client_id"`
	Age      int64  `json:"age"`
	Name     string `json:"name"`
	Brokers  map[string]struct {
		TxErrs *int `json:"txerrs"`
		RTT    struct {
			P99 *int `json:"p99"`
		} `json:"rtt"`
	} `json:"brokers"`
	Topics map[string]struct {
		Partitions map[string]struct {
			NextOffset *int `json:"next_offset"`
		} `json:"partitions"`
	} `json:"topics"`
}

// Statistics come by themselves, also while Poll waits. The first ones may be older than the
// client's first connection, so the test reads on until two have the broker and the topic.
func TestStatistics(t *testing.T) {
	b := testBroker(t)
	p := testProducer(t, b, ConfigMap{
		"statistics.interval.ms": 20, "client.id": "x", "go.delivery.reports": false,
	})
	c := testConsumer(t, b, "stats", ConfigMap{"statistics.interval.ms": 20, "client.id": "x"})
	names := map[string]string{"producer": p.String(), "consumer": c.String()}
	fill(t, p, "counted", 0, 0, 1)
	must(t, c.Assign([]TopicPartition{at("counted", 0, OffsetEnd)}))
	for kind, next := range map[string]func() Event{
		"producer": func() Event { return <-p.Events() },
		"consumer": func() Event { return c.Poll(-1) },
	} {
		within(t, "the wait for a "+kind+"'s broker and topic", func() {
			for whole := 0; whole < 2; {
				var got statsJSON
				must(t, json.Unmarshal([]byte(next().(*Stats).String()), &got))
				if got.Type != kind || got.ClientID != "x" || got.Name != names[kind] ||
					got.Age <= 0 {
					t.Errorf("%s: %+v, not %s", kind, got, names[kind])
					return
				}
				for _, broker := range got.Brokers {
					if broker.TxErrs == nil || broker.RTT.P99 == nil {
						t.Errorf("%s: %+v", kind, got)
						return
					}
				}
				partition := got.Topics["counted"].Partitions["0"]
				if len(got.Brokers) > 0 && partition.NextOffset != nil {
					whole++
				}
			}
		})
	}
}
