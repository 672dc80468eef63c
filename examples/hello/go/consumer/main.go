// Prints the messages of a topic of a broker on this machine. It may be started before the topic exists.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/wellhead-io/wellhead/go/kafka"
)

func main() {
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": "localhost:9092",
		"group.id":          "my-group",
		"auto.offset.reset": "earliest",
	})
	if err != nil {
		log.Fatalf("Failed to create consumer: %s\n", err)
	}
	defer consumer.Close()

	topic := "my-topic"
	err = consumer.SubscribeTopics([]string{topic}, nil)
	if err != nil {
		log.Fatalf("Failed to subscribe to topic: %s\n", err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for ctx.Err() == nil {
		msg, err := consumer.ReadMessageContext(ctx)
		if err == nil {
			log.Printf("Received message: %s\n", string(msg.Value))
		} else if ctx.Err() == nil {
			log.Printf("Consumer error: %v (%v)\n", err, msg)
		}
	}
}
