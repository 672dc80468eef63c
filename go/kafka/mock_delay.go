//go:build cgo

package kafka

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// delayProxy is a TCP proxy that delays responses. Delays do not accumulate: pipelined responses
// keep their spacing.
type delayProxy struct {
	listener net.Listener
	delay    atomic.Int64 // A time.Duration.

	mu     sync.Mutex
	broker string // Empty while the broker is down.
	open   map[net.Conn]struct{}
}

// maxDelayedChunks limits buffered response data. Beyond it, the broker sees backpressure.
const maxDelayedChunks = 1024

func newDelayProxy(address string) (*delayProxy, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	d := &delayProxy{listener: listener, open: map[net.Conn]struct{}{}}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return // The listener was closed.
			}
			go d.forward(client)
		}
	}()
	return d, nil
}

// setBroker ends all connections; new ones go to this broker.
func (d *delayProxy) setBroker(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.broker = address
	for conn := range d.open {
		conn.Close()
	}
}

func (d *delayProxy) close() {
	d.listener.Close()
	d.setBroker("")
}

// track registers a connection for setBroker, unless the broker has changed meanwhile.
func (d *delayProxy) track(conn net.Conn, broker string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.broker != broker {
		return false
	}
	d.open[conn] = struct{}{}
	return true
}

func (d *delayProxy) drop(conn net.Conn) {
	conn.Close()
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.open, conn)
}

func (d *delayProxy) forward(client net.Conn) {
	defer d.drop(client)
	d.mu.Lock()
	address := d.broker
	d.mu.Unlock()
	if address == "" {
		return
	}
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer d.drop(broker)
	if !d.track(client, address) || !d.track(broker, address) {
		return
	}
	go func() {
		_, _ = io.Copy(broker, client)
		broker.Close()
	}()
	type part struct {
		bytes []byte
		due   time.Time
	}
	parts := make(chan part, maxDelayedChunks)
	go func() {
		defer close(parts)
		for {
			buffer := make([]byte, 64<<10)
			n, err := broker.Read(buffer)
			if n > 0 {
				parts <- part{buffer[:n], time.Now().Add(time.Duration(d.delay.Load()))}
			}
			if err != nil {
				return
			}
		}
	}()
	for p := range parts {
		time.Sleep(time.Until(p.due))
		if _, err := client.Write(p.bytes); err != nil {
			broker.Close() // Stop the reader, but keep draining: it may be blocked on parts.
		}
	}
}
