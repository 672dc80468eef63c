// A worker that applies money transfers exactly once: go run ./transfers/go NAME
//
// It turns each request into a debit and a credit in different partitions of the ledger, and
// commits both with the request's offset. ../python/transfers.py submits requests, has an
// equivalent worker, and audits the ledger.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/wellhead-io/wellhead/go/kafka"
)

type transfer struct {
	ID, From, To string
	Cents        int64
}

type entry struct {
	Transfer string `json:"transfer"`
	Account  string `json:"account"`
	Cents    int64  `json:"cents"`
}

func main() {
	bootstrap := flag.String("bootstrap", "localhost:9092", "the brokers' addresses")
	if flag.Parse(); flag.NArg() != 1 {
		log.Fatal("usage: transfers [--bootstrap HOST:PORT] NAME")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := work(ctx, *bootstrap, flag.Arg(0)); !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func work(ctx context.Context, bootstrap, name string) error {
	// A restarted worker keeps its name. It then fences its predecessor, aborts that one's open
	// transaction, and takes over its partitions without waiting for a timeout.
	producer, err := kafka.NewProducer(&kafka.ConfigMap{
		"bootstrap.servers":   bootstrap,
		"transactional.id":    "bank-" + name,
		"go.delivery.reports": false, // The commit fails if any message does.
	})
	if err != nil {
		return err
	}
	defer producer.Close()
	if err := producer.InitTransactions(ctx); err != nil {
		return err
	}
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers":  bootstrap,
		"group.id":           "bank",
		"group.instance.id":  name,
		"enable.auto.commit": false,
		"auto.offset.reset":  "earliest",
	})
	if err != nil {
		return err
	}
	defer consumer.Close()
	if err := consumer.Subscribe("transfers", nil); err != nil {
		return err
	}
	for {
		var failure kafka.Error
		messages, err := consumer.ReadMessagesContext(ctx, 100)
		if errors.As(err, &failure) && !failure.IsFatal() {
			log.Print(err) // The consumer recovers by itself.
			continue
		} else if err != nil {
			return err
		}
		// A signal ends the next read, and lets this transaction finish.
		ctx := context.WithoutCancel(ctx)
		err = producer.TransactionWithRewind(ctx, consumer, func() error {
			for _, message := range messages {
				if err := post(producer, message.Value); err != nil {
					return err
				}
			}
			return sendOffsets(ctx, producer, consumer)
		})
		if err == nil {
			fmt.Printf("committed %d transfers\n", len(messages))
		} else if errors.As(err, &failure) && failure.TxnRequiresAbort() {
			log.Print("aborted, and retrying: ", err)
		} else {
			return err
		}
	}
}

func post(producer *kafka.Producer, request []byte) error {
	var t transfer
	if err := json.Unmarshal(request, &t); err != nil {
		return err
	}
	topic := "ledger"
	ledger := kafka.TopicPartition{Topic: &topic, Partition: kafka.PartitionAny}
	for _, e := range []entry{{t.ID, t.From, -t.Cents}, {t.ID, t.To, t.Cents}} {
		value, err := json.Marshal(e)
		if err != nil {
			return err
		}
		message := &kafka.Message{TopicPartition: ledger, Key: []byte(e.Account), Value: value}
		if err := producer.Produce(message, nil); err != nil {
			return err
		}
	}
	return nil
}

func sendOffsets(ctx context.Context, producer *kafka.Producer, consumer *kafka.Consumer) error {
	assignment, err := consumer.Assignment()
	if err != nil {
		return err
	}
	positions, err := consumer.Position(assignment)
	if err != nil {
		return err
	}
	member, err := consumer.GetConsumerGroupMetadata()
	if err != nil {
		return err
	}
	return producer.SendOffsetsToTransaction(ctx, positions, member)
}
