//go:build cgo

// Package kafka is a Kafka producer, consumer and admin client, and an embedded broker, in one
// static library. Names and behaviour are those that Go programs on librdkafka know; a program
// usually changes its import line and nothing else.
//
// Records cross into the library in batches. Produce appends to a buffer on Go's side, which a
// goroutine hands over as soon as it can; ReadMessage and Poll serve from a batch that was copied
// once into Go's memory, so Key, Value and header values share it: copy what you keep for long.
// Waiting costs no thread: a descriptor of the library is waited for by Go's own poller.
//
// A call that waits for a broker takes a context.Context, or has a form that does: the same name
// with Context at its end, the context first, and no time-out. When the context ends first, the
// call returns the context's error, and what it asked for may happen all the same. Reading,
// producing and flushing wait as long as the context lasts; a question to the cluster ends with
// an Error after a minute.
//
// What the library has to say to a person, as that no broker can be reached, is written to standard
// error; SetLogLevel turns it down.
//
// Errors are of type Error, and errors.Is(err, kafka.ErrTimedOut) works with every code.
package kafka
