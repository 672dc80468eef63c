//go:build cgo

// Package kafka provides a Kafka producer, consumer and admin client, and an embedded broker. The
// API follows confluent-kafka-go, so most programs only need to change their import path.
//
// Records cross cgo in batches. Produce appends to a buffer that a goroutine passes to the native
// library. ReadMessage and Poll return messages from a batch that was copied once into Go memory.
// Key, Value and header values share that memory, so copy them if you retain them. Polling waits in
// Go's network poller and does not block an OS thread.
//
// Every call that waits for a broker takes a context.Context, or has a variant with the suffix
// Context that takes one instead of a timeout. When the context is done, the call returns its
// error, but the operation may still take effect. Reading, producing and flushing wait as long as
// the context allows; other requests time out after one minute.
//
// Warnings, such as unreachable brokers, are logged to standard error; see SetLogLevel.
//
// Errors have the type Error. Test for a code with errors.Is(err, kafka.ErrTimedOut).
package kafka
