//go:build cgo

// Package streams transforms, aggregates, windows and joins Kafka records inside your process.
// Build a topology with method calls and SQL expressions, and run it on any Kafka cluster or on the
// embedded broker of package kafka:
//
//	b := streams.New("fraud")
//	bids := b.Stream("bids",
//		streams.Schema{"auction": streams.Int, "price": streams.Float, "ts": streams.Timestamp},
//		streams.EventTime("ts"))
//	hot := bids.Filter("price > 100").
//		GroupBy("auction").Window(streams.Hop(10*time.Second, 2*time.Second)).Grace(time.Second).
//		Agg(streams.Count("n"), streams.Sum("total", "price"))
//	hot.To("hot-items")
//	app, err := b.Start(kafka.ConfigMap{"bootstrap.servers": "localhost:9092"})
//
// Build errors are deferred: Describe, Start and NewTestDriver return the first one before anything
// runs. TestDriver runs a topology without a broker, on a clock that the test controls.
//
// User-defined functions (MapBatch, Foreach, Process) receive columnar batches. An application
// calls them one at a time, each call on a new goroutine. An error, a panic or runtime.Goexit fails
// the application, and the result of App.Wait wraps the returned error. Functions cannot call their
// own App or TestDriver.
//
// Every blocking call takes a context.Context or has a variant with the suffix Context. Queries
// fail with kafka.ErrTimedOut after 30 seconds. Errors other than context errors are kafka.Error
// values.
package streams
