//go:build cgo

package kafka

import (
	"encoding/json"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// statistics emits the library's statistics every statistics.interval.ms, unless that is 0.
type statistics struct {
	handle   uint64
	interval time.Duration
	next     time.Time
}

func (s *statistics) start(conf *settings, handle uint64) {
	s.handle = handle
	s.interval = time.Duration(conf.number(0, "statistics.interval.ms")) * time.Millisecond
	s.next = time.Now().Add(s.interval)
}

// due returns an event if the interval has elapsed.
func (s *statistics) due() *Stats {
	if s.interval <= 0 {
		return nil
	}
	now := time.Now()
	if now.Before(s.next) {
		return nil
	}
	s.next = now.Add(s.interval)
	return s.report()
}

func (s *statistics) report() *Stats {
	text, e := cabi.Stats(s.handle)
	if e != nil {
		return nil // The client is closing.
	}
	return &Stats{statsJSON: text}
}

// nameOf returns the client's name in its statistics, client.id#kind-number.
func nameOf(handle uint64) string {
	var s struct{ Name string }
	if text, e := cabi.Stats(handle); e == nil {
		json.Unmarshal([]byte(text), &s) // the library's JSON is always valid
	}
	return s.Name
}

// runStats emits a producer's statistics on Events(), and skips them while the queue is full.
func (p *Producer) runStats() {
	ticker := time.NewTicker(p.stats.interval)
	defer ticker.Stop()
	for {
		select {
		case <-p.done:
			return
		case <-ticker.C:
		}
		ev := p.stats.report()
		p.mu.Lock()
		if ev != nil && p.events != nil && p.unreadLocked() < max(p.eventsMax, 1) {
			p.queueEventLocked(ev)
		}
		p.mu.Unlock()
	}
}
