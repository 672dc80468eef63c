// A worker pool that computes square roots, with retries, a delayed job and a dead letter.
//
// Usage: workers [HOST:PORT]. Without an address, the broker runs in this process.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"os/signal"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/wellhead-io/wellhead/go/kafka"
)

const jobs = 100

var roots [jobs]atomic.Bool

func handle(_ context.Context, job *kafka.ShareMessage) error {
	n, err := strconv.Atoi(string(job.Value))
	if err != nil {
		return fmt.Errorf("%w: %v", kafka.ErrReject, err)
	}
	if n == 49 && job.DeliveryCount == 1 {
		return errors.New("a simulated outage")
	}
	// A job may run twice, so its effect is idempotent.
	roots[int(math.Sqrt(float64(n)))].Store(true)
	return nil
}

func main() {
	if len(os.Args) > 1 {
		run(os.Args[1])
		return
	}
	dir := must(os.MkdirTemp("", "workers"))
	defer os.RemoveAll(dir)
	broker := must(kafka.NewBroker(dir, nil))
	defer broker.Close()
	run(broker.BootstrapServers())
}

func run(bootstrap string) {
	ctx := context.Background()
	name := fmt.Sprint("squares-", time.Now().UnixMilli())
	conf := &kafka.ConfigMap{"bootstrap.servers": bootstrap, "group.id": name}
	admin := must(kafka.NewAdminClient(conf))
	defer admin.Close()
	check(admin.CreateQueue(ctx, kafka.QueueSpecification{
		Topic: name, NumPartitions: 1, MaxAttempts: 3, RetryBackoff: 100 * time.Millisecond,
	}))

	producer := must(kafka.NewProducer(conf))
	defer producer.Close()
	put := func(value string, headers ...kafka.Header) {
		must(producer.ProduceSync(ctx, &kafka.Message{
			TopicPartition: kafka.TopicPartition{Topic: &name, Partition: kafka.PartitionAny},
			Value:          []byte(value), Headers: headers,
		}))
	}
	put("0", kafka.DeliverAt(time.Now().Add(300*time.Millisecond)))
	put("seven")
	for n := 1; n < jobs; n++ {
		put(strconv.Itoa(n * n))
	}

	consumer := must(kafka.NewShareConsumer(conf))
	check(consumer.Subscribe(name))
	// The pool drains on a signal, and in this example also when the queue is empty.
	running, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	go func() {
		defer stop()
		for range time.Tick(100 * time.Millisecond) {
			// This fails until the consumer has joined.
			if rows, _ := admin.ListShareGroupOffsets(ctx, name); len(rows) > 0 && rows[0].Lag == 0 {
				return
			}
		}
	}()
	check(consumer.Run(running, kafka.WorkerOptions{Workers: 4}, handle))
	check(consumer.Close())

	for n := range roots {
		if !roots[n].Load() {
			log.Fatalf("wrong result: the root %d is missing", n)
		}
	}
	dead := must(admin.Redrive(ctx, name, kafka.RedriveOptions{DryRun: true})).Redriven
	if dead != 1 {
		log.Fatalf("wrong result: %d dead letters", dead)
	}
	fmt.Printf("%d jobs done and %d dead letter, as expected\n", jobs, dead)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
