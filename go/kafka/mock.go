//go:build cgo

package kafka

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"
)

// MockCluster is a real embedded broker for tests, on a free loopback port and a temporary
// directory.
type MockCluster struct {
	mu      sync.Mutex
	dir     string
	broker  *Broker
	address string
	// proxy takes over the broker's address at the first SetRoundtripDuration.
	proxy *delayProxy
}

// NewMockCluster starts a cluster. It has one broker for any positive brokerCount.
func NewMockCluster(brokerCount int) (*MockCluster, error) {
	if brokerCount < 1 {
		return nil, errorf(ErrInvalidArg, "brokerCount must be at least 1, got %d", brokerCount)
	}
	dir, err := os.MkdirTemp("", "wellhead-mock-")
	if err != nil {
		return nil, errorf(ErrFs, "%v", err)
	}
	m := &MockCluster{dir: dir}
	if err := m.up("127.0.0.1:0"); err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	m.address = m.broker.BootstrapServers()
	return m, nil
}

func (m *MockCluster) up(address string) error {
	conf := &ConfigMap{"listeners": "PLAINTEXT://" + address}
	if m.proxy != nil {
		conf = &ConfigMap{
			"listeners": "PLAINTEXT://127.0.0.1:0", "advertised.listeners": "PLAINTEXT://" + address,
		}
	}
	b, err := NewBroker(m.dir, conf)
	if err != nil {
		return err
	}
	if m.proxy != nil {
		m.proxy.setBroker(b.BootstrapServers())
	}
	m.broker = b
	return nil
}

// BootstrapServers returns the cluster's address.
func (m *MockCluster) BootstrapServers() string { return m.address }

// CreateTopic creates a topic. The replication factor must be 1.
func (m *MockCluster) CreateTopic(topic string, partitions, replicationFactor int) error {
	return m.CreateTopicContext(context.Background(), topic, partitions, replicationFactor)
}

// CreateTopicContext is like CreateTopic, but returns ctx.Err() when ctx is done.
func (m *MockCluster) CreateTopicContext(ctx context.Context, topic string,
	partitions, replicationFactor int) error {
	a, err := NewAdminClient(&ConfigMap{"bootstrap.servers": m.address})
	if err != nil {
		return err
	}
	defer a.Close()
	wanted := TopicSpecification{
		Topic: topic, NumPartitions: partitions, ReplicationFactor: replicationFactor,
	}
	options := adminOptions{requestTimeout: 10 * time.Second}
	results, err := a.createTopics(ctx, []TopicSpecification{wanted}, options)
	if err != nil {
		return err
	}
	if results[0].Error.Code() != ErrNoError {
		return results[0].Error
	}
	return nil
}

// SetBrokerDown stops the broker, which keeps its data and its port.
func (m *MockCluster) SetBrokerDown(brokerID int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.down()
}

func (m *MockCluster) down() error {
	if m.broker == nil {
		return nil
	}
	if m.proxy != nil {
		m.proxy.setBroker("")
	}
	err := m.broker.Close()
	m.broker = nil
	return err
}

// SetBrokerUp restarts a stopped broker.
func (m *MockCluster) SetBrokerUp(brokerID int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.broker != nil {
		return nil
	}
	if m.dir == "" {
		return errorf(ErrState, "the cluster is closed")
	}
	return m.up(m.address)
}

// SetRoundtripDuration delays every response by duration. The first call closes existing
// connections, and clients reconnect.
func (m *MockCluster) SetRoundtripDuration(brokerID int, duration time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dir == "" {
		return errorf(ErrState, "the cluster is closed")
	}
	if m.proxy == nil {
		wasUp := m.broker != nil
		if err := m.down(); err != nil {
			return err
		}
		proxy, err := newDelayProxy(m.address)
		if err != nil {
			return errorf(ErrFail, "%v", err)
		}
		m.proxy = proxy
		if wasUp {
			if err := m.up(m.address); err != nil {
				return err
			}
		}
	}
	m.proxy.delay.Store(int64(duration))
	return nil
}

// Close stops the broker and removes its directory.
func (m *MockCluster) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.down(); err != nil {
		fmt.Fprintln(os.Stderr, "wellhead:", err)
	}
	if m.proxy != nil {
		m.proxy.close()
		m.proxy = nil
	}
	if m.dir != "" {
		if err := os.RemoveAll(m.dir); err != nil {
			fmt.Fprintln(os.Stderr, "wellhead:", err)
		}
		m.dir = ""
	}
}
