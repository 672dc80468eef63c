package main

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// queue measures the throughput of a share group on a backlog, or its latency at a fixed rate.
// A record counts once the broker has confirmed its acknowledgement.
func queue() result {
	ctx, p := context.Background(), producer()
	var (
		done      atomic.Int64
		gate      sync.RWMutex // holds the workers while the backlog is produced
		mutex     sync.Mutex
		latencies []time.Duration
	)
	work := func(worker *kgo.Client) {
		for {
			fetches := worker.PollFetches(ctx)
			check(fetches.Err())
			gate.RLock()
			gate.RUnlock()
			worker.MarkAcks(kgo.AckAccept)
			check(worker.FlushAcks(ctx))
			if *rate > 0 {
				mutex.Lock()
				fetches.EachRecord(func(r *kgo.Record) { latencies = append(latencies, age(r)) })
				mutex.Unlock()
			}
			done.Add(int64(fetches.NumRecords()))
		}
	}
	for range *members {
		go work(newWorker())
	}
	await("assignments", 100*time.Millisecond, func() bool { return assigned(p) == *members })
	finish := func(count int) {
		await("records", time.Millisecond, func() bool { return done.Load() >= int64(count) })
	}
	warmUp := 50 * *partitions
	pace(p, warmUp, *partitions, 10*time.Millisecond)
	finish(warmUp)

	if *rate > 0 {
		count := int(duration.Seconds() * float64(*rate))
		pace(p, count, 1, time.Second/time.Duration(*rate))
		finish(warmUp + count)
		mutex.Lock()
		sorted := slices.Sorted(slices.Values(latencies[warmUp:]))
		ms := func(percent int) float64 { return sorted[len(sorted)*percent/100].Seconds() * 1e3 }
		return result{"p50_ms": ms(50), "p99_ms": ms(99), "seconds": duration.Seconds()}
	}
	gate.Lock()
	for n := range *backlog {
		send(p, n, 0)
	}
	check(p.Flush(ctx))
	start, cpuBefore := time.Now(), cpuSeconds()
	gate.Unlock()
	// The last tenth is left out: by then, some partitions are empty.
	await("the backlog", time.Millisecond, func() bool {
		return done.Load() >= int64(*backlog*9/10) || time.Since(start) >= *duration
	})
	count := float64(done.Load() - int64(warmUp))
	seconds := time.Since(start).Seconds()
	cores := (cpuSeconds() - cpuBefore) / seconds
	return result{"records_per_s": count / seconds, "generator_cores": cores}
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func newWorker() *kgo.Client {
	options := []kgo.Opt{kgo.ShareGroup(*topic), kgo.ConsumeTopics(*topic),
		kgo.ShareMaxRecords(int32(*batch)), kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, r := range results {
				check(r.Err)
			}
		})}
	// Without prefetching: an acknowledgement would wait behind the next long poll.
	return client(append(options, kgo.ShareMaxRecordsStrict())...)
}

// assigned counts the members that have partitions.
func assigned(c *kgo.Client) (count int) {
	request := kmsg.NewPtrShareGroupDescribeRequest()
	request.GroupIDs = []string{*topic}
	response, err := request.RequestWith(context.Background(), c)
	if err != nil {
		return 0 // The coordinator's topic is still being created.
	}
	for _, m := range response.Groups[0].Members {
		if len(m.Assignment.TopicPartitions) > 0 {
			count++
		}
	}
	return count
}
