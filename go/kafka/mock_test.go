//go:build cgo

package kafka

import (
	"context"
	"errors"
	"testing"
	"time"
)

// Latency applies to existing clients, and the data and address are preserved.
func TestMockClusterLatency(t *testing.T) {
	m, err := NewMockCluster(1)
	must(t, err)
	defer m.Close()
	must(t, m.CreateTopic("late", 1, 1))
	address := m.BootstrapServers()
	a, err := NewAdminClient(&ConfigMap{"bootstrap.servers": address})
	must(t, err)
	defer a.Close()
	topic, late := "late", 300*time.Millisecond
	ask := func() time.Duration {
		begin := time.Now()
		meta, err := a.GetMetadata(&topic, false, int(testTimeout/time.Millisecond))
		must(t, err)
		if len(meta.Topics[topic].Partitions) != 1 {
			t.Fatal(meta)
		}
		return time.Since(begin)
	}
	must(t, m.SetRoundtripDuration(1, late))
	if took := ask(); took < late {
		t.Fatalf("it answered after %v", took)
	}
	must(t, m.SetBrokerDown(1))
	if _, err := a.GetMetadata(&topic, false, 100); err == nil {
		t.Fatal("it is down")
	}
	must(t, m.SetBrokerUp(1))
	if took := ask(); took < late {
		t.Fatalf("it answered after %v", took)
	}
	must(t, m.SetRoundtripDuration(1, 0))
	ask()
	if m.BootstrapServers() != address {
		t.Fatal(m.BootstrapServers())
	}
	m.Close()
	if err := m.SetRoundtripDuration(1, late); err == nil {
		t.Fatal("the cluster is closed")
	}
}

func TestMakingAMockTopicEndsWithItsContext(t *testing.T) {
	m, err := NewMockCluster(1)
	must(t, err)
	defer m.Close()
	must(t, m.SetRoundtripDuration(1, time.Hour))
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	if err := m.CreateTopicContext(ctx, "never", 1, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}
