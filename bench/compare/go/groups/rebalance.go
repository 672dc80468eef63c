package main

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Every partition gets a record at this interval. A gap of over twice that is a pause.
const tick = 50 * time.Millisecond

type member struct {
	*kgo.Client
	owned atomic.Int64
}

// group is a KIP-848 group that records the pauses of its partitions.
type group struct {
	members []*member
	revoked atomic.Int64

	mutex           sync.Mutex
	lastRecord      []time.Time
	paused, longest time.Duration
}

func newGroup() *group {
	g := &group{lastRecord: make([]time.Time, *partitions)}
	for range *members {
		g.members = append(g.members, g.start())
	}
	g.settle()
	return g
}

func (g *group) start() *member {
	m := &member{}
	assigned := func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
		m.owned.Add(int64(len(added[*topic])))
	}
	revoked := func(_ context.Context, c *kgo.Client, removed map[string][]int32) {
		check(c.CommitUncommittedOffsets(context.Background()))
		m.owned.Add(-int64(len(removed[*topic])))
		g.revoked.Add(int64(len(removed[*topic])))
	}
	m.Client = client(kgo.ConsumerGroup(*topic), kgo.ConsumeTopics(*topic),
		kgo.ServerSideBalancer(), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked))
	go func() {
		for {
			fetches := m.PollFetches(context.Background())
			if fetches.IsClientClosed() {
				return
			}
			check(fetches.Err())
			fetches.EachRecord(g.receive)
		}
	}()
	return m
}

func (g *group) receive(r *kgo.Record) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	last := &g.lastRecord[r.Partition]
	if gap := time.Since(*last); !last.IsZero() && gap > 2*tick {
		g.paused += gap - tick
		g.longest = max(g.longest, gap-tick)
	}
	*last = time.Now()
}

// settle waits until the members own all partitions, evenly.
func (g *group) settle() {
	await("a balanced assignment", 5*time.Millisecond, func() bool {
		var counts []int64
		var total int64
		for i, m := range g.members {
			counts = append(counts, m.owned.Load())
			total += counts[i]
		}
		return total == int64(*partitions) && slices.Max(counts)-slices.Min(counts) <= 1
	})
}

// takePauses waits for a record of every partition, then returns and resets the pauses.
func (g *group) takePauses() result {
	now := time.Now()
	await("records", tick, func() bool {
		g.mutex.Lock()
		defer g.mutex.Unlock()
		return !slices.ContainsFunc(g.lastRecord, now.After)
	})
	g.mutex.Lock()
	defer g.mutex.Unlock()
	mean := g.paused.Seconds() / float64(*partitions)
	pauses := result{"paused_s": mean, "longest_s": g.longest.Seconds()}
	g.paused, g.longest = 0, 0
	return pauses
}

// restart stops each member in turn for a second, and lets the group settle after its return.
func restart() result {
	go pace(producer(), math.MaxInt, *partitions, tick)
	g := newGroup()
	g.takePauses()
	start := time.Now()
	for i, m := range g.members {
		m.Close()
		time.Sleep(time.Second)
		g.members[i] = g.start()
		g.settle()
	}
	pauses := g.takePauses()
	pauses["total_s"] = time.Since(start).Seconds()
	return pauses
}

// join adds one member to a group that has been stable for a while.
func join() result {
	g := newGroup()
	time.Sleep(35 * time.Second) // Wellhead shortens heartbeats for 30 s after a rebalance.
	g.revoked.Store(0)
	start, added := time.Now(), g.start()
	g.members = append(g.members, added)
	g.settle()
	needless := g.revoked.Load() - added.owned.Load()
	return result{"settled_s": time.Since(start).Seconds(), "needless": float64(needless)}
}
