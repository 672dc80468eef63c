// Command golden prints the schemas and the bytes of some messages, and what they are read as.
//
// golden.txt beside it is what confluent-kafka-go v2.14.1 makes of them: in a module of its own,
// with `github.com/confluentinc/confluent-kafka-go/v2/schemaregistry` in place of our import.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"reflect"
	"time"

	"github.com/google/uuid"

	"github.com/wellhead-io/wellhead/go/schemaregistry"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde/avro"
	"github.com/wellhead-io/wellhead/go/schemaregistry/serde/avro/testdata/shop"
)

type Item struct {
	Name  string  `json:"name"`
	Price float64 `json:"price,omitempty"`
}

type Order struct {
	ID    int               `json:"id"`
	Small int16             `json:"small"`
	Ratio float32           `json:"ratio"`
	Paid  bool              `json:"paid"`
	Note  *string           `json:"note"`
	Items []Item            `json:"items"`
	Tags  map[string]string `json:"tags"`
	Blob  []byte            `json:"blob"`
	Hash  [2]byte           `json:"hash"`
	At    time.Time         `json:"at"`
	Took  time.Duration     `json:"took"`
	Key   uuid.UUID         `json:"key"`
	Next  *Order            `json:"next"`
	Plain string
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	time.Local = time.UTC
	client := must(schemaregistry.NewClient(schemaregistry.NewConfig("mock://")))
	writing, reading := avro.NewSerializerConfig(), avro.NewDeserializerConfig()
	generic := must(avro.NewGenericSerializer(client, serde.ValueSerde, writing))
	specific := must(avro.NewSpecificSerializer(client, serde.ValueSerde, writing))
	fromGeneric := must(avro.NewGenericDeserializer(client, serde.ValueSerde, reading))
	fromSpecific := must(avro.NewSpecificDeserializer(client, serde.ValueSerde, reading))
	note := "fragile"
	order := Order{
		ID: 1 << 40, Small: -3, Ratio: 0.5, Paid: true, Note: &note,
		Items: []Item{{"pen", 1.5}, {"ink", 2}}, Tags: map[string]string{"a": "b"},
		Blob: []byte{0, 255}, Hash: [2]byte{1, 2}, At: time.UnixMicro(1700000000123456),
		Took: time.Second, Key: uuid.UUID{1, 15: 2}, Next: &Order{At: time.Unix(1, 0)}, Plain: "x",
	}
	noted := &shop.UnionNullString{String: note, UnionType: shop.UnionNullStringTypeEnumString}
	for _, one := range []struct {
		topic string
		by    serde.Serializer
		back  serde.Deserializer
		msg   any
	}{
		{"pointer", generic, fromGeneric, &order},
		{"value", generic, fromGeneric, Item{"pen", 1.5}},
		{"text", generic, fromGeneric, "plain"},
		{"bytes", generic, fromGeneric, []byte{1, 2}},
		{"list", generic, fromGeneric, []int64{1, 2, 300}},
		{"line", specific, fromSpecific, &shop.Order_line{
			Item: "pen", Count: 3, Note: noted, Sizes: []int32{1, 2, 3, 4, 5}, Tags: order.Tags,
		}},
		{"line", specific, fromSpecific, &shop.Order_line{Gift: true}},
	} {
		headers, bytes, err := one.by.SerializeWithHeaders(one.topic, one.msg)
		fmt.Printf("%s %v %x\n", one.topic, headers, must(bytes, err))
		found := must(client.GetLatestSchemaMetadata(one.topic + "-value"))
		fmt.Printf("%q %s\n", found.SchemaType, found.Schema)
		factory := func(subject, name string) (any, error) {
			fmt.Printf("%s %s ", subject, name)
			return reflect.New(reflect.Indirect(reflect.ValueOf(one.msg)).Type()).Interface(), nil
		}
		fromGeneric.MessageFactory, fromSpecific.MessageFactory = factory, factory
		fmt.Printf("%s\n", must(json.Marshal(must(one.back.Deserialize(one.topic, bytes)))))
	}
}
