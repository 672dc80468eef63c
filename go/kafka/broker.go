//go:build cgo

package kafka

import (
	"context"
	"maps"
	"sync"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// Broker is a broker inside this process: a durable log in a directory, reached without a socket.
type Broker struct {
	mu        sync.Mutex
	handle    uint64
	bootstrap string
	registry  string
	closeErr  error
}

// NewBroker opens the broker of a data directory, which is made when it is not there. conf (may be
// nil) has Kafka's broker properties; without listeners the broker takes no port and only this
// process reaches it. A directory has one broker at a time.
func NewBroker(dir string, conf *ConfigMap) (*Broker, error) {
	s, err := readConfig(conf)
	if err != nil {
		return nil, err
	}
	handle, e := cabi.BrokerOpen(dir, s.list())
	if e != nil {
		return nil, check(e)
	}
	bootstrap, e := cabi.BrokerBootstrap(handle)
	if e != nil {
		cabi.BrokerClose(handle)
		return nil, check(e)
	}
	registry, e := cabi.BrokerRegistry(handle)
	if e != nil {
		cabi.BrokerClose(handle)
		return nil, check(e)
	}
	return &Broker{handle: handle, bootstrap: bootstrap, registry: registry}, nil
}

// JoinBroker opens a broker as NewBroker does, as a node of the cluster that join is of: HOST:PORT
// of one of its nodes, or of several, comma-separated. token is what `wellhead cluster token`
// prints on one of them. conf must name listeners that the others reach. The directory is empty the
// first time, and knows its cluster from then on: NewBroker opens it again.
func JoinBroker(dir, join, token string, conf *ConfigMap) (*Broker, error) {
	given := ConfigMap{}
	if conf != nil {
		maps.Copy(given, *conf)
	}
	given["wellhead.join"], given["wellhead.cluster.token"] = join, token
	return NewBroker(dir, &given)
}

// BootstrapServers is what a client's bootstrap.servers takes to reach this broker.
func (b *Broker) BootstrapServers() string { return b.bootstrap }

// RegistryURL is what schemaregistry.NewConfig takes to reach the broker's schema registry. It is
// empty unless registry.listeners in conf says where one answers ("127.0.0.1:0" takes a free port).
func (b *Broker) RegistryURL() string { return b.registry }

// Close stops the broker; it blocks until everything is on disk. A second call does nothing, and
// returns what the first one did.
func (b *Broker) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.handle == 0 {
		return b.closeErr
	}
	b.handle, b.closeErr = 0, check(cabi.BrokerClose(b.handle))
	return b.closeErr
}

// CloseContext is Close until the context ends. The broker goes on stopping then: Close waits for
// that, and tells how it ended.
func (b *Broker) CloseContext(ctx context.Context) error { return closing(ctx, b.Close) }
