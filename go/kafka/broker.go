//go:build cgo

package kafka

import (
	"context"
	"maps"
	"sync"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// Broker is an embedded broker. It stores a durable log in a directory, and clients in the same
// process reach it without a socket.
type Broker struct {
	mu        sync.Mutex
	handle    uint64
	bootstrap string
	registry  string
	closeErr  error
}

// NewBroker starts a broker on a data directory, creating the directory if needed. conf holds Kafka
// broker properties and may be nil. Without listeners, the broker opens no port. It fails if the
// directory is in use; see NewSharedBroker.
func NewBroker(dir string, conf *ConfigMap) (*Broker, error) {
	return newBroker(cabi.BrokerOpen, dir, conf)
}

// NewSharedBroker is like NewBroker, but attaches to the process that has the directory open, if
// there is one, and may take over when that ends. conf applies if this process runs the broker.
// A client whose bootstrap.servers is embedded://DIR does the same by itself.
func NewSharedBroker(dir string, conf *ConfigMap) (*Broker, error) {
	return newBroker(cabi.BrokerOpenShared, dir, conf)
}

func newBroker(open func(string, []cabi.Property) (uint64, *cabi.Error), dir string,
	conf *ConfigMap) (*Broker, error) {
	s, err := readConfig(conf)
	if err != nil {
		return nil, err
	}
	handle, e := open(dir, s.list())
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

// JoinBroker is like NewBroker, but joins an existing cluster. join is a comma-separated list of
// HOST:PORT addresses of its nodes, and token is the output of `wellhead cluster token`. conf must
// set listeners that the other nodes can reach. The directory must be empty the first time;
// afterwards NewBroker is enough to rejoin.
func JoinBroker(dir, join, token string, conf *ConfigMap) (*Broker, error) {
	given := ConfigMap{}
	if conf != nil {
		maps.Copy(given, *conf)
	}
	given["wellhead.join"], given["wellhead.cluster.token"] = join, token
	return NewBroker(dir, &given)
}

// BootstrapServers returns the bootstrap.servers value for this broker.
func (b *Broker) BootstrapServers() string { return b.bootstrap }

// RegistryURL returns the URL of the broker's schema registry. It is empty unless
// registry.listeners is set; "127.0.0.1:0" picks a free port.
func (b *Broker) RegistryURL() string { return b.registry }

// Close stops the broker and blocks until all data is on disk. Further calls return the same
// result.
func (b *Broker) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.handle == 0 {
		return b.closeErr
	}
	b.handle, b.closeErr = 0, check(cabi.BrokerClose(b.handle))
	return b.closeErr
}

// CloseContext is like Close, but stops waiting when ctx is done. Shutdown continues in the
// background, and Close returns its result.
func (b *Broker) CloseContext(ctx context.Context) error { return closeContext(ctx, b.Close) }
