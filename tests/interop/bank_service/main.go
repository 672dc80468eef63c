// The service of test_service_lifecycle.py. It keeps accounts in an event store, and sends a
// receipt for each event through a job queue.
//
// Its argument is a JSON object with its settings. It answers each JSON line of its standard input
// with another, and exits at the end of that input or at the first error.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/wellhead-io/wellhead/go/kafka"
	"github.com/wellhead-io/wellhead/go/sqldriver"
)

const queue = "receipts"

type Deposited struct{ Number, AmountCents int }
type Withdrawn struct{ Number, AmountCents int }

// A payment with a negative amount is a withdrawal.
type payment struct {
	Account       string
	Number, Cents int
}

type settings struct {
	// Directory is the data directory of an embedded broker, which gets the properties in Broker.
	Directory      string
	Broker, Client kafka.ConfigMap
	// Migration is a SQL script. The program runs it instead of the service.
	Migration string
}

type service struct {
	config   kafka.ConfigMap
	db       *sql.DB
	store    *kafka.EventStore
	admin    *kafka.AdminClient
	producer *kafka.Producer
}

func check(err error) {
	if err != nil {
		log.Output(2, err.Error())
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Output(2, err.Error())
		os.Exit(1)
	}
	return value
}

func main() {
	log.SetFlags(log.Lshortfile)
	var options settings
	check(json.Unmarshal([]byte(os.Args[1]), &options))
	s := service{config: options.Client}
	if options.Directory != "" {
		broker := must(kafka.NewBroker(options.Directory, &options.Broker))
		defer broker.Close()
		s.config = kafka.ConfigMap{"bootstrap.servers": broker.BootstrapServers()}
	}
	credentials := maps.Clone(s.config)
	delete(credentials, "bootstrap.servers")
	address := s.config["bootstrap.servers"].(string)
	s.db = sql.OpenDB(must(sqldriver.NewConnector(address, credentials)))
	defer s.db.Close()
	if options.Migration != "" {
		must(s.db.Exec(options.Migration))
		return
	}

	ctx := context.Background()
	layout := kafka.EventStoreOptions{Partitions: 3}
	s.store = must(kafka.OpenEventStore(ctx, "accounts", &s.config, layout))
	defer s.store.Close()
	s.admin = must(kafka.NewAdminClient(&s.config))
	defer s.admin.Close()
	check(s.admin.CreateQueue(ctx, kafka.QueueSpecification{Topic: queue}))
	s.producer = must(kafka.NewProducer(&s.config))
	defer s.producer.Close()
	s.serve()
}

func (s *service) serve() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var request struct {
			Do       string
			Payments []payment
			Accounts []string
		}
		err := input.Decode(&request)
		if errors.Is(err, io.EOF) {
			return
		}
		check(err)
		// Only a failing test waits this long.
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		switch request.Do {
		case "pay":
			check(output.Encode(s.pay(ctx, request.Payments)))
		case "histories":
			check(output.Encode(s.histories(ctx, request.Accounts)))
		case "totals":
			check(output.Encode(s.totals(ctx)))
		case "send_receipts":
			check(output.Encode(s.sendReceipts(ctx)))
		default:
			log.Fatalf("unknown request %q", request.Do)
		}
		cancel()
	}
}

// pay stores the payments and queues their receipts. It returns the balance after each payment, as
// the view has it.
func (s *service) pay(ctx context.Context, payments []payment) (balances []int) {
	for _, p := range payments {
		event := kafka.TypedEvent{ID: strconv.Itoa(p.Number), Value: Deposited{p.Number, p.Cents}}
		if p.Cents < 0 {
			event.Value = Withdrawn{p.Number, -p.Cents}
		}
		history := must(s.store.Read(ctx, p.Account))
		version := must(s.store.AppendTyped(ctx, p.Account, history.Version, event))
		must(s.producer.ProduceSync(ctx, &kafka.Message{
			TopicPartition: kafka.TopicPartition{Topic: new(queue), Partition: kafka.PartitionAny},
			Value:          []byte(event.ID),
		}))

		check(s.admin.WaitForVersion(ctx, "balances", version.String()))
		var cents int
		row := s.db.QueryRowContext(ctx, "SELECT cents FROM balances WHERE account = ?", p.Account)
		check(row.Scan(&cents))
		balances = append(balances, cents)
	}
	return balances
}

// histories returns the events of the accounts as payments.
func (s *service) histories(ctx context.Context, accounts []string) []payment {
	types := must(kafka.NewEventTypes[any](Deposited{}, Withdrawn{}))
	payments := []payment{}
	for _, account := range accounts {
		history := must(s.store.Read(ctx, account))
		if history.Partial {
			log.Fatalf("the history of %s is partial", account)
		}
		for _, event := range must(types.DecodeAll(history.Events)) {
			switch e := event.(type) {
			case Deposited:
				payments = append(payments, payment{account, e.Number, e.AmountCents})
			case Withdrawn:
				payments = append(payments, payment{account, e.Number, -e.AmountCents})
			}
		}
	}
	return payments
}

// totals returns the view over the view of the balances.
func (s *service) totals(ctx context.Context) (totals struct{ Accounts, Events, Cents int }) {
	row := s.db.QueryRowContext(ctx, "SELECT accounts, events, cents FROM totals")
	check(row.Scan(&totals.Accounts, &totals.Events, &totals.Cents))
	return totals
}

// sendReceipts works until the queue has no unfinished job, and returns the jobs that it has run.
func (s *service) sendReceipts(ctx context.Context) []int {
	config := maps.Clone(s.config)
	config["group.id"] = queue
	consumer := must(kafka.NewShareConsumer(&config))
	defer consumer.Close()
	check(consumer.Subscribe(queue))

	working, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		for poll := time.Tick(50 * time.Millisecond); !s.isQueueEmpty(ctx); {
			<-poll
		}
	}()
	var lock sync.Mutex
	sent := []int{}
	send := func(_ context.Context, job *kafka.ShareMessage) error {
		lock.Lock()
		defer lock.Unlock()
		sent = append(sent, must(strconv.Atoi(string(job.Value))))
		return nil
	}
	check(consumer.Run(working, kafka.WorkerOptions{Workers: 4}, send))
	return sent
}

func (s *service) isQueueEmpty(ctx context.Context) bool {
	partitions := must(s.admin.ListShareGroupOffsets(ctx, queue))
	for _, p := range partitions {
		if p.DeadLettered > 0 || p.Discarded > 0 || p.Lost > 0 {
			check(fmt.Errorf("the queue has given up jobs: %+v", p))
		}
		if p.Error != nil || p.Lag != 0 {
			return false
		}
	}
	return len(partitions) > 0
}
