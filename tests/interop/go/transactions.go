package main

import (
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

// transactor is a transactional producer for ../transactors.py. It runs one request.
type transactor func(r request) error

// transactional is a client whose transactions are tested.
type transactional interface {
	transactor(id string) (transactor, error)
}

func (f *franz) transactor(id string) (transactor, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(f.address), kgo.TransactionalID(id),
		kgo.TransactionTimeout(5*time.Minute), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.RequestRetries(800), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return nil, err
	}
	return func(r request) error {
		ctx, cancel := wait()
		defer cancel()
		switch r.Name {
		case "begin":
			return c.BeginTransaction()
		case "send":
			record := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Value: []byte(r.Value)}
			return c.ProduceSync(ctx, record).FirstErr()
		case "commit", "abort":
			return c.EndTransaction(ctx, r.Name == "commit")
		}
		return errLacks
	}, nil
}

func (s *saramaClient) transactor(id string) (transactor, error) {
	c := saramaConfig()
	c.Producer.Idempotent = true
	c.Producer.Retry.Max = 400
	c.Producer.Transaction.ID = id
	c.Producer.Transaction.Retry.Max = 400
	c.Producer.Transaction.Timeout = 5 * time.Minute
	c.Net.MaxOpenRequests = 1
	p, err := sarama.NewSyncProducer([]string{s.address}, c)
	if err != nil {
		return nil, err
	}
	return func(r request) error {
		switch r.Name {
		case "begin":
			return p.BeginTxn()
		case "send":
			_, _, err := p.SendMessage(&sarama.ProducerMessage{
				Topic: r.Topic, Partition: r.Partition, Value: sarama.StringEncoder(r.Value)})
			return err
		case "send_offset":
			offsets := map[string][]*sarama.PartitionOffsetMetadata{r.Topic: {{Offset: r.Offset}}}
			return p.AddOffsetsToTxn(offsets, r.Group)
		case "commit":
			return p.CommitTxn()
		case "abort":
			return p.AbortTxn()
		}
		return fmt.Errorf("no transaction step %q", r.Name)
	}, nil
}
