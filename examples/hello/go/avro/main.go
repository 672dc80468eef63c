// Sends one order as Avro, with its schema in the registry, and reads it again.
package main

import (
	"fmt"
	"log"
	"time"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde/avrov2"
)

// Order is an Avro record. Its schema is derived from the fields.
type Order struct {
	ID   int64  `avro:"id"`
	Item string `avro:"item"`
}

func must(err error) {
	if err != nil {
		log.Fatalln(err)
	}
}

func main() {
	topic := "orders"
	client, err := schemaregistry.NewClient(schemaregistry.NewConfig("http://localhost:8081"))
	must(err)
	serializer, err := avrov2.NewSerializer(client, serde.ValueSerde, nil)
	must(err)
	payload, err := serializer.Serialize(topic, &Order{ID: 7, Item: "pen"})
	must(err)

	producer, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": "localhost:9092"})
	must(err)
	defer producer.Close()
	must(producer.Produce(&kafka.Message{
		TopicPartition: kafka.TopicPartition{Topic: &topic, Partition: kafka.PartitionAny},
		Value:          payload,
	}, nil))
	producer.Flush(15 * 1000)

	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": "localhost:9092", "group.id": "hello", "auto.offset.reset": "earliest",
	})
	must(err)
	defer consumer.Close()
	must(consumer.Subscribe(topic, nil))
	message, err := consumer.ReadMessage(15 * time.Second)
	must(err)

	deserializer, err := avrov2.NewDeserializer(client, serde.ValueSerde, nil)
	must(err)
	var order Order
	must(deserializer.DeserializeInto(topic, message.Value, &order))
	fmt.Printf("order %d: %s\n", order.ID, order.Item)
}
