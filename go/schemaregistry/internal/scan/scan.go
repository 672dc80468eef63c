// Package scan goes through the bytes of an Avro message before they are decoded. The libraries
// reserve what a length says before they look whether so much is there, and take some messages that
// end early for whole ones.
//
// It owns the bytes and the limits. Who calls it owns the schema, which each library has in a form
// of its own.
package scan

import (
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	// depthMax is how deep records may be nested in each other.
	depthMax = 10_000
	// nothingsMax is how many items without a byte of their own, as nulls, a message may have.
	nothingsMax = 1 << 20
)

// ErrEnds is a message that is too short.
var ErrEnds = errors.New("the message ends before its schema does: it is damaged, or was written " +
	"with another schema")

// Message is one that is gone through; Rest is what has not been looked at.
type Message struct {
	Rest     []byte
	nothings int
}

// Depth refuses a value that is too deep within others.
func Depth(depth int) error {
	if depth > depthMax {
		return fmt.Errorf("the message has more than %d records in each other", depthMax)
	}
	return nil
}

// Skip passes so many bytes.
func (m *Message) Skip(size int64) error {
	if size < 0 || size > int64(len(m.Rest)) {
		return ErrEnds
	}
	m.Rest = m.Rest[size:]
	return nil
}

// Long reads a number.
func (m *Message) Long() (int64, error) {
	number, size := binary.Varint(m.Rest)
	if size <= 0 {
		return 0, ErrEnds
	}
	m.Rest = m.Rest[size:]
	return number, nil
}

// Branch reads which one of so many a union has.
func (m *Message) Branch(count int) (int, error) {
	branch, err := m.Long()
	if err == nil && (branch < 0 || branch >= int64(count)) {
		err = fmt.Errorf("the message has branch %d of a union with %d", branch, count)
	}
	return int(branch), err
}

// Text passes a string, or bytes.
func (m *Message) Text() error {
	size, err := m.Long()
	if err != nil {
		return err
	}
	return m.Skip(size)
}

// Entries goes through those of a map.
func (m *Message) Entries(value func() error) error {
	return m.Items(func() error {
		if err := m.Text(); err != nil {
			return err
		}
		return value()
	})
}

// Items goes through those of a list, until a block has none.
func (m *Message) Items(item func() error) error {
	for {
		count, err := m.Long()
		if err != nil || count == 0 {
			return err
		}
		if count < 0 { // Then the size in bytes follows, for those who skip it.
			count = -count
			if _, err := m.Long(); err != nil {
				return err
			}
		}
		if count < 0 || count > int64(len(m.Rest)+nothingsMax) {
			return ErrEnds
		}
		for range count {
			before := len(m.Rest)
			if err := item(); err != nil {
				return err
			}
			if len(m.Rest) == before {
				m.nothings++
			}
			if m.nothings > nothingsMax {
				return fmt.Errorf("the message has more than %d items without a value", nothingsMax)
			}
		}
	}
}
