// Package scan validates the structure of an Avro message before it is decoded. The Avro libraries
// allocate for a length without checking it against the input, and accept some truncated messages.
//
// The caller walks the schema, because each library has its own representation.
package scan

import (
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	// depthMax limits the nesting of records.
	depthMax = 10_000
	// emptyItemsMax limits the number of zero-length items, such as nulls, in a message.
	emptyItemsMax = 1 << 20
)

// ErrTruncated reports a message that is too short.
var ErrTruncated = errors.New("the message ends before its schema does: it is corrupt, or was written " +
	"with another schema")

// Message is a message being scanned. Rest holds the unread bytes.
type Message struct {
	Rest       []byte
	emptyItems int
}

// Depth returns an error if a value is nested too deeply.
func Depth(depth int) error {
	if depth > depthMax {
		return fmt.Errorf("the message has more than %d nested records", depthMax)
	}
	return nil
}

// Skip skips size bytes.
func (m *Message) Skip(size int64) error {
	if size < 0 || size > int64(len(m.Rest)) {
		return ErrTruncated
	}
	m.Rest = m.Rest[size:]
	return nil
}

// Long reads a number.
func (m *Message) Long() (int64, error) {
	number, size := binary.Varint(m.Rest)
	if size <= 0 {
		return 0, ErrTruncated
	}
	m.Rest = m.Rest[size:]
	return number, nil
}

// Branch reads the index of a union with count branches.
func (m *Message) Branch(count int) (int, error) {
	branch, err := m.Long()
	if err == nil && (branch < 0 || branch >= int64(count)) {
		err = fmt.Errorf("the message has branch %d of a union with %d", branch, count)
	}
	return int(branch), err
}

// Text skips a string or bytes value.
func (m *Message) Text() error {
	size, err := m.Long()
	if err != nil {
		return err
	}
	return m.Skip(size)
}

// Entries scans the entries of a map.
func (m *Message) Entries(value func() error) error {
	return m.Items(func() error {
		if err := m.Text(); err != nil {
			return err
		}
		return value()
	})
}

// Items scans the blocks of an array.
func (m *Message) Items(item func() error) error {
	for {
		count, err := m.Long()
		if err != nil || count == 0 {
			return err
		}
		if count < 0 { // A negative count is followed by the block's size in bytes.
			count = -count
			if _, err := m.Long(); err != nil {
				return err
			}
		}
		if count < 0 || count > int64(len(m.Rest)+emptyItemsMax) {
			return ErrTruncated
		}
		for range count {
			before := len(m.Rest)
			if err := item(); err != nil {
				return err
			}
			if len(m.Rest) == before {
				m.emptyItems++
			}
			if m.emptyItems > emptyItemsMax {
				return fmt.Errorf("the message has more than %d items without a value", emptyItemsMax)
			}
		}
	}
}
