package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"github.com/IBM/sarama"
	ck "github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	franzplain "github.com/twmb/franz-go/pkg/sasl/plain"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"
)

// login holds the settings for SASL authentication over TLS. `clients login NAME ADDRESS MECHANISM
// USER PASSWORD CA TOPIC` produces a record and exits with 0 once it is acknowledged.
type login struct {
	address, mechanism, user, password, authority, topic string
	tls                                                  *tls.Config
}

func logIn(args []string) error {
	l := login{args[1], args[2], args[3], args[4], args[5], args[6], nil}
	pem, err := os.ReadFile(l.authority)
	if err != nil {
		return err
	}
	trusted := x509.NewCertPool()
	if !trusted.AppendCertsFromPEM(pem) {
		return errors.New("the authority is no PEM file")
	}
	l.tls = &tls.Config{RootCAs: trusted, ServerName: "127.0.0.1"}
	write := map[string]func(context.Context, login) error{"franz-go": franzLogin, "sarama": saramaLogin, "kafka-go": segmentioLogin, "confluent-kafka-go": confluentLogin}
	ctx, cancel := wait()
	defer cancel()
	return write[args[0]](ctx, l)
}

func franzLogin(ctx context.Context, l login) error {
	mechanism := franzplain.Auth{User: l.user, Pass: l.password}.AsMechanism()
	switch l.mechanism {
	case "SCRAM-SHA-256":
		mechanism = franzscram.Auth{User: l.user, Pass: l.password}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		mechanism = franzscram.Auth{User: l.user, Pass: l.password}.AsSha512Mechanism()
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(l.address), kgo.DialTLSConfig(l.tls), kgo.SASL(mechanism), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(20))
	if err != nil {
		return err
	}
	defer c.Close()
	return c.ProduceSync(ctx, &kgo.Record{Topic: l.topic, Value: []byte(l.mechanism)}).FirstErr()
}

// conversation is what sarama wants of a SCRAM library.
type conversation struct {
	hash xdg.HashGeneratorFcn
	*xdg.ClientConversation
}

func (c *conversation) Begin(user, password, authorization string) error {
	client, err := c.hash.NewClient(user, password, authorization)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}

func saramaLogin(_ context.Context, l login) error {
	c := saramaConfig()
	c.Producer.Partitioner = sarama.NewRandomPartitioner
	c.Net.TLS.Enable, c.Net.TLS.Config = true, l.tls
	c.Net.SASL.Enable, c.Net.SASL.User, c.Net.SASL.Password = true, l.user, l.password
	c.Net.SASL.Mechanism = sarama.SASLMechanism(l.mechanism)
	hash := map[string]xdg.HashGeneratorFcn{"SCRAM-SHA-256": xdg.SHA256, "SCRAM-SHA-512": xdg.SHA512}[l.mechanism]
	c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &conversation{hash: hash} }
	p, err := sarama.NewSyncProducer([]string{l.address}, c)
	if err != nil {
		return err
	}
	defer p.Close()
	_, _, err = p.SendMessage(&sarama.ProducerMessage{Topic: l.topic, Value: sarama.StringEncoder(l.mechanism)})
	return err
}

func segmentioLogin(ctx context.Context, l login) error {
	var mechanism sasl.Mechanism = plain.Mechanism{Username: l.user, Password: l.password}
	hash := map[string]scram.Algorithm{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}[l.mechanism]
	if hash != nil {
		var err error
		if mechanism, err = scram.Mechanism(hash, l.user, l.password); err != nil {
			return err
		}
	}
	transport := &kafka.Transport{TLS: l.tls, SASL: mechanism}
	w := &kafka.Writer{Addr: kafka.TCP(l.address), Topic: l.topic, RequiredAcks: kafka.RequireAll, AllowAutoTopicCreation: true, Transport: transport}
	defer w.Close()
	return w.WriteMessages(ctx, kafka.Message{Value: []byte(l.mechanism)})
}

func confluentLogin(_ context.Context, l login) error {
	p, err := ck.NewProducer(&ck.ConfigMap{"bootstrap.servers": l.address, "security.protocol": "sasl_ssl", "ssl.ca.location": l.authority,
		"sasl.mechanism": l.mechanism, "sasl.username": l.user, "sasl.password": l.password, "message.timeout.ms": 10000})
	if err != nil {
		return err
	}
	defer p.Close()
	reports := make(chan ck.Event, 1)
	if err := p.Produce(&ck.Message{TopicPartition: ck.TopicPartition{Topic: &l.topic, Partition: 0}, Value: []byte(l.mechanism)}, reports); err != nil {
		return err
	}
	m, ok := (<-reports).(*ck.Message)
	if !ok {
		return fmt.Errorf("no report came")
	}
	return m.TopicPartition.Error
}
