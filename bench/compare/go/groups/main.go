// The load of groups.py. It uses franz-go for every broker, and prints one line of JSON.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	brokers    = flag.String("b", "", "bootstrap servers")
	topic      = flag.String("topic", "", "an empty topic, which also names the group")
	partitions = flag.Int("partitions", 1, "its partitions")
	members    = flag.Int("members", 1, "consumers")
	batch      = flag.Int("batch", 500, "queue: records per acknowledgement")
	backlog    = flag.Int("backlog", 0, "queue: records to produce before the run")
	rate       = flag.Int("rate", 0, "queue: records per second to produce during the run")
	duration   = flag.Duration("duration", 3*time.Second, "queue: the longest run")

	began = time.Now()
)

type result map[string]float64

func main() {
	flag.Parse()
	run := map[string]func() result{"restart": restart, "join": join, "queue": queue}[flag.Arg(0)]
	if run == nil || *brokers == "" || *topic == "" {
		log.Fatal("usage: groups -b BROKERS -topic TOPIC [FLAGS] restart|join|queue")
	}
	check(json.NewEncoder(os.Stdout).Encode(run()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func client(options ...kgo.Opt) *kgo.Client {
	seeds := kgo.SeedBrokers(strings.Split(*brokers, ",")...)
	c, err := kgo.NewClient(append(options, seeds, kgo.DisableClientMetrics())...)
	check(err)
	return c
}

func producer() *kgo.Client {
	return client(kgo.DefaultProduceTopic(*topic), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(16384),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
}

// send produces record n: 100 bytes that begin with the time at which it was due.
func send(p *kgo.Client, n int, due time.Duration) {
	value := make([]byte, 100)
	binary.BigEndian.PutUint64(value, uint64(due))
	record := &kgo.Record{Partition: int32(n % *partitions), Value: value}
	p.Produce(context.Background(), record, func(_ *kgo.Record, err error) { check(err) })
}

func age(r *kgo.Record) time.Duration {
	return time.Since(began) - time.Duration(binary.BigEndian.Uint64(r.Value))
}

// pace produces count records in bursts, on a schedule that a slow broker cannot delay.
func pace(p *kgo.Client, count, burst int, interval time.Duration) {
	start := time.Since(began)
	for n := range count {
		due := start + time.Duration(n/burst)*interval
		time.Sleep(due - time.Since(began))
		send(p, n, due)
	}
}

func await(what string, interval time.Duration, done func() bool) {
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(interval) {
		if time.Now().After(deadline) {
			log.Fatal("timed out waiting for ", what)
		}
	}
}
