//go:build cgo

package kafka

import (
	"strings"
	"testing"
)

// The INIT event is logged only if `debug` is set.
func TestDebugLogsTheVersion(t *testing.T) {
	b := testBroker(t)
	for _, debug := range []string{"", "all"} {
		logs := make(chan LogEvent, 10)
		conf := ConfigMap{
			"bootstrap.servers": b.BootstrapServers(), "debug": debug, "go.logs.channel.enable": true,
			"go.logs.channel": logs, "group.id": "logs",
		}
		p, err := NewProducer(&conf)
		must(t, err)
		defer p.Close()
		c, err := NewConsumer(&conf)
		must(t, err)
		defer c.Close()
		a, err := NewAdminClient(&conf)
		must(t, err)
		defer a.Close()
		if debug == "" {
			if len(logs) != 0 {
				t.Fatal(<-logs)
			}
			continue
		}
		for _, name := range []string{p.String(), c.String(), a.String()} {
			l := <-logs
			if !strings.HasSuffix(name, l.Name) || l.Tag != "INIT" || !strings.Contains(l.Message, "librdkafka") {
				t.Errorf("%s: %v", name, l)
			}
		}
	}
}
