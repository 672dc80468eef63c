package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/wellhead-io/wellhead/go/kafka"
)

// Confluent's wire format. A payload prefix is MagicByteV0 and a four-byte ID. A header is
// MagicByteV1 and a 16-byte GUID. Protobuf appends the message indexes.
const (
	MagicByte           byte = 0x0
	MagicByteV0              = MagicByte
	MagicByteV1         byte = 0x1
	KeySchemaIDHeader        = "__key_schema_id"
	ValueSchemaIDHeader      = "__value_schema_id"
)

const protobufType = "PROTOBUF"

// SchemaID identifies a message's schema. ID is specific to one registry, and GUID is global.
type SchemaID struct {
	SchemaType     string
	ID             int
	GUID           uuid.UUID
	MessageIndexes []int
}

// NewSchemaID creates a SchemaID. guid may be empty.
func NewSchemaID(schemaType string, id int, guid string) (*SchemaID, error) {
	s := &SchemaID{SchemaType: schemaType, ID: id}
	if guid == "" {
		return s, nil
	}
	var err error
	if s.GUID, err = uuid.Parse(guid); err != nil {
		return nil, fmt.Errorf("invalid schema GUID %q: %w", guid, err)
	}
	return s, nil
}

var errShort = errors.New("the message ends inside its schema ID")

// FromBytes decodes a schema ID and returns the number of bytes read.
func (s *SchemaID) FromBytes(payload []byte) (int, error) {
	if len(payload) == 0 {
		return 0, errors.New("the message is empty and has no schema ID")
	}
	size := 0
	switch payload[0] {
	case MagicByteV0:
		if size = 5; len(payload) < size {
			return 0, errShort
		}
		s.ID = int(binary.BigEndian.Uint32(payload[1:]))
	case MagicByteV1:
		if size = 17; len(payload) < size {
			return 0, errShort
		}
		s.GUID = uuid.UUID(payload[1:size])
	default:
		return 0, fmt.Errorf("unknown magic byte %d: the message does not start with a schema ID, "+
			"so it was not written by a schema registry serializer", payload[0])
	}
	if s.SchemaType != protobufType {
		return size, nil
	}
	indexes, more, err := readIndexes(payload[size:])
	if err != nil {
		return 0, err
	}
	s.MessageIndexes = indexes
	return size + more, nil
}

// IDToBytes encodes the ID as a payload prefix.
func (s *SchemaID) IDToBytes() ([]byte, error) {
	if s.ID <= 0 {
		return nil, errors.New("schema ID is not set")
	}
	return s.withIndexes(binary.BigEndian.AppendUint32([]byte{MagicByteV0}, uint32(s.ID))), nil
}

// GUIDToBytes encodes the GUID as a header value.
func (s *SchemaID) GUIDToBytes() ([]byte, error) {
	if s.GUID == uuid.Nil {
		return nil, errors.New("schema GUID is not set: this registry returns no GUIDs, " +
			"so use PrefixSchemaIDSerializer")
	}
	return s.withIndexes(append([]byte{MagicByteV1}, s.GUID[:]...)), nil
}

func (s *SchemaID) withIndexes(bytes []byte) []byte {
	if len(s.MessageIndexes) == 0 {
		return bytes
	}
	if slices.Equal(s.MessageIndexes, []int{0}) { // The common case has a one-byte encoding.
		return append(bytes, 0)
	}
	bytes = binary.AppendVarint(bytes, int64(len(s.MessageIndexes)))
	for _, index := range s.MessageIndexes {
		bytes = binary.AppendVarint(bytes, int64(index))
	}
	return bytes
}

func readIndexes(payload []byte) (indexes []int, size int, err error) {
	next := func() int64 {
		number, n := binary.Varint(payload[size:])
		if n <= 0 {
			err = errors.New("the Protobuf message indexes are truncated or corrupt")
			return 0
		}
		size += n
		return number
	}
	count := next()
	if count < 0 || count > int64(len(payload)) { // Each takes a byte at least.
		return nil, 0, fmt.Errorf("invalid count of %d Protobuf message indexes in %d bytes", count,
			len(payload))
	}
	for range count {
		indexes = append(indexes, int(next()))
	}
	if indexes == nil {
		indexes = []int{0}
	}
	return indexes, size, err
}

// SchemaIDSerializerFunc puts the schema's id into a message: into its headers, or its bytes.
type SchemaIDSerializerFunc func(topic string, serdeType Type, payload []byte,
	schemaID SchemaID) ([]kafka.Header, []byte, error)

// SchemaIDDeserializerFunc finds the schema's id, and returns how many bytes of the payload it
// takes.
type SchemaIDDeserializerFunc func(topic string, serdeType Type, headers []kafka.Header,
	payload []byte, schemaID *SchemaID) (int, error)

func headerOf(serdeType Type) string {
	if serdeType == KeySerde {
		return KeySchemaIDHeader
	}
	return ValueSchemaIDHeader
}

// HeaderSchemaIDSerializer puts the schema's guid into a header.
func HeaderSchemaIDSerializer(topic string, serdeType Type, payload []byte,
	schemaID SchemaID) ([]kafka.Header, []byte, error) {
	guid, err := schemaID.GUIDToBytes()
	if err != nil {
		return nil, nil, err
	}
	return []kafka.Header{{Key: headerOf(serdeType), Value: guid}}, payload, nil
}

// PrefixSchemaIDSerializer puts the schema's id in front of the message.
func PrefixSchemaIDSerializer(topic string, serdeType Type, payload []byte,
	schemaID SchemaID) ([]kafka.Header, []byte, error) {
	front, err := schemaID.IDToBytes()
	if err != nil {
		return nil, nil, err
	}
	return nil, append(front, payload...), nil
}

// DualSchemaIDDeserializer reads the schema ID from the header if present, or else the payload
// prefix.
func DualSchemaIDDeserializer(topic string, serdeType Type, headers []kafka.Header, payload []byte,
	schemaID *SchemaID) (int, error) {
	if recorded := SchemaIDHeader(headers, serdeType); recorded != nil {
		_, err := schemaID.FromBytes(recorded)
		return 0, err
	}
	return schemaID.FromBytes(payload)
}

// PrefixSchemaIDDeserializer reads the schema ID from the payload prefix.
func PrefixSchemaIDDeserializer(topic string, serdeType Type, headers []kafka.Header,
	payload []byte, schemaID *SchemaID) (int, error) {
	return schemaID.FromBytes(payload)
}

// SchemaIDHeader returns the value of the schema ID header, or nil.
func SchemaIDHeader(headers []kafka.Header, serdeType Type) []byte {
	for _, header := range headers {
		if header.Key == headerOf(serdeType) && len(header.Value) != 0 {
			return header.Value
		}
	}
	return nil
}
