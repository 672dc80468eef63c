//go:build cgo

package kafka

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/wellhead-io/wellhead/go/internal/cabi"
)

// AdminClient manages topics, configurations, groups and offsets.
type AdminClient struct {
	handle uint64
	name   string
	mock   *MockCluster
	logs   chan LogEvent
	closed atomic.Bool
}

// NewAdminClient creates an admin client. It does not wait for a broker.
func NewAdminClient(conf *ConfigMap) (*AdminClient, error) {
	s, err := readConfig(conf)
	if err != nil {
		return nil, err
	}
	a := &AdminClient{}
	if a.logs, err = s.logs(); err != nil {
		return nil, err
	}
	if a.mock, err = startMock(s); err != nil {
		return nil, err
	}
	handle, e := cabi.AdminNew(s.list())
	if e != nil {
		if a.mock != nil {
			a.mock.Close()
		}
		return nil, check(e)
	}
	a.handle, a.name = handle, instanceName(s, "admin")
	logStart(s, a.logs, a.name)
	return a, nil
}

func adminOf(handle uint64, closed bool, name string, logs chan LogEvent) (*AdminClient, error) {
	if closed {
		return nil, errClosed
	}
	h, e := cabi.AdminOf(handle)
	if e != nil {
		return nil, check(e)
	}
	return &AdminClient{handle: h, name: name, logs: logs}, nil
}

// NewAdminClientFromProducer creates an admin client with p's configuration. Close it separately.
func NewAdminClientFromProducer(p *Producer) (*AdminClient, error) {
	return adminOf(p.handle, p.IsClosed(), p.name, p.logs)
}

// NewAdminClientFromConsumer creates an admin client with c's configuration. Close it separately.
func NewAdminClientFromConsumer(c *Consumer) (*AdminClient, error) {
	return adminOf(c.handle, c.IsClosed(), c.name, c.logs)
}

// String returns the client's name.
func (a *AdminClient) String() string { return fmt.Sprintf("admin-%s", a.name) }

// IsClosed reports whether Close was called.
func (a *AdminClient) IsClosed() bool { return a.closed.Load() }

// Logs returns the channel of log lines, nil unless go.logs.channel.enable.
func (a *AdminClient) Logs() chan LogEvent { return a.logs }

// Close cancels pending requests. Further calls do nothing.
func (a *AdminClient) Close() {
	if a.closed.Swap(true) {
		return
	}
	cabi.AdminClose(a.handle)
	if a.mock != nil {
		a.mock.Close()
	}
}

// defaultRequestTimeout limits an operation unless an option or the context sets a limit.
const defaultRequestTimeout = 60 * time.Second

// adminOptions holds every admin option. Each operation reads those that apply to it.
type adminOptions struct {
	requestTimeout, operationTimeout time.Duration
	validateOnly                     bool
	readCommitted                    bool
	requireStable                    bool
	includeOperations                bool
	states                           []ConsumerGroupState
	types                            []ConsumerGroupType
	err                              error // set by an invalid option
}

func (o adminOptions) timeout() time.Duration {
	if o.requestTimeout > 0 {
		return o.requestTimeout
	}
	return max(defaultRequestTimeout, o.operationTimeout)
}

// adminCall runs one operation of the library.
func adminCall[T any](ctx context.Context, a *AdminClient, o adminOptions, op string,
	request any) (T, error) {
	var none T
	if a.closed.Load() {
		return none, errClosed
	}
	if o.err != nil {
		return none, o.err
	}
	if ctx == nil {
		ctx = context.Background()
	}
	text, err := json.Marshal(request)
	if err != nil {
		return none, errorf(ErrInvalidArg, "%v", err)
	}
	began := time.Now()
	response, err := blocking(ctx, func() ([]byte, error) {
		b, e := cabi.AdminCall(a.handle, op, text, millisOf(ctx, o.timeout()))
		return b, check(e)
	})
	if err != nil {
		return none, orContext(ctx, o.timeout(), began, err)
	}
	var out T
	if err := json.Unmarshal(response, &out); err != nil {
		return none, errorf(ErrBadMsg, "cannot decode the response to %s: %v", op, err)
	}
	return out, nil
}

// GetMetadata fetches metadata for one topic or for all topics.
func (a *AdminClient) GetMetadata(topic *string, allTopics bool, timeoutMs int) (*Metadata, error) {
	if a.closed.Load() {
		return nil, errClosed
	}
	return getMetadata(a.handle, topic, allTopics, timeoutMs)
}

// ClusterID returns the cluster ID.
func (a *AdminClient) ClusterID(ctx context.Context) (string, error) {
	c, err := a.DescribeCluster(ctx)
	if err != nil || c.ClusterID == nil {
		return "", err
	}
	return *c.ClusterID, nil
}

// ControllerID returns the node ID of the controller, or -1 if it is unknown.
func (a *AdminClient) ControllerID(ctx context.Context) (int32, error) {
	c, err := a.DescribeCluster(ctx)
	if err != nil {
		return -1, err
	}
	if c.Controller == nil {
		return -1, nil
	}
	return int32(c.Controller.ID), nil
}

// TopicSpecification is a topic to create.
type TopicSpecification struct {
	Topic string
	// NumPartitions: 0 or -1 is the broker's default.
	NumPartitions int
	// ReplicationFactor: 0 or -1 is the broker's default.
	ReplicationFactor int
	// ReplicaAssignment has the replicas of each partition, instead of a factor.
	ReplicaAssignment [][]int32
	Config            map[string]string
}

// PartitionsSpecification is the new partition count of a topic.
type PartitionsSpecification struct {
	Topic      string
	IncreaseTo int
	// ReplicaAssignment has the replicas of each new partition.
	ReplicaAssignment [][]int32
}

// TopicResult is the result for one topic. On success, Error has the code ErrNoError.
type TopicResult struct {
	Topic string
	Error Error
}

// String returns the topic, with the error if there is one.
func (t TopicResult) String() string {
	if t.Error.code == ErrNoError {
		return t.Topic
	}
	return fmt.Sprintf("%s (%s)", t.Topic, t.Error.str)
}

type resultJSON struct {
	Name  string
	Error *errorJSON
}

func topicResults(all []resultJSON) []TopicResult {
	if all == nil {
		return nil // the call itself failed
	}
	out := make([]TopicResult, len(all))
	for i, o := range all {
		out[i] = TopicResult{Topic: o.Name, Error: o.Error.value()}
	}
	return out
}

type object = map[string]any

func countOrDefault(n int) int {
	if n == 0 {
		return -1
	}
	return n
}

func (a *AdminClient) createTopics(ctx context.Context, topics []TopicSpecification,
	o adminOptions) ([]TopicResult, error) {
	list := make([]object, len(topics))
	for i, t := range topics {
		if len(t.ReplicaAssignment) > 0 && t.ReplicationFactor > 0 {
			return nil, errorf(ErrInvalidArg,
				"topic %s: ReplicationFactor and ReplicaAssignment are mutually exclusive", t.Topic)
		}
		if t.NumPartitions > 0 && len(t.ReplicaAssignment) > 0 &&
			len(t.ReplicaAssignment) != t.NumPartitions {
			return nil, errorf(ErrInvalidArg,
				"topic %s: ReplicaAssignment has %d partitions, NumPartitions is %d", t.Topic,
				len(t.ReplicaAssignment), t.NumPartitions)
		}
		list[i] = object{
			"name": t.Topic, "partitions": countOrDefault(t.NumPartitions),
			"replication": countOrDefault(t.ReplicationFactor),
			"assignment":  t.ReplicaAssignment, "configs": t.Config,
		}
	}
	all, err := adminCall[[]resultJSON](ctx, a, o, "create_topics",
		object{"topics": list, "validate_only": o.validateOnly})
	return topicResults(all), err
}

// CreateTopics creates topics and returns a result for each.
func (a *AdminClient) CreateTopics(ctx context.Context, topics []TopicSpecification,
	options ...CreateTopicsAdminOption) ([]TopicResult, error) {
	return a.createTopics(ctx, topics, applyOptions(options))
}

// DeleteTopics deletes topics and returns a result for each.
func (a *AdminClient) DeleteTopics(ctx context.Context, topics []string,
	options ...DeleteTopicsAdminOption) ([]TopicResult, error) {
	all, err := adminCall[[]resultJSON](ctx, a, applyOptions(options), "delete_topics", object{"topics": topics})
	return topicResults(all), err
}

// CreatePartitions adds partitions to topics and returns a result for each topic.
func (a *AdminClient) CreatePartitions(ctx context.Context, partitions []PartitionsSpecification,
	options ...CreatePartitionsAdminOption) ([]TopicResult, error) {
	o := applyOptions(options)
	list := make([]object, len(partitions))
	for i, p := range partitions {
		list[i] = object{"name": p.Topic, "partitions": p.IncreaseTo, "assignment": p.ReplicaAssignment}
	}
	all, err := adminCall[[]resultJSON](ctx, a, o, "create_partitions",
		object{"topics": list, "validate_only": o.validateOnly})
	return topicResults(all), err
}

type partitionJSON struct {
	Topic       string     `json:"topic"`
	Partition   int32      `json:"partition"`
	Offset      int64      `json:"offset"`
	LeaderEpoch int32      `json:"leader_epoch"`
	Metadata    *string    `json:"metadata,omitempty"`
	Error       *errorJSON `json:"error,omitempty"`
}

func toJSON(partitions []TopicPartition) ([]partitionJSON, error) {
	out := make([]partitionJSON, len(partitions))
	for i, p := range partitions {
		if p.Topic == nil || *p.Topic == "" {
			return nil, errorf(ErrInvalidArg, "a partition has no topic")
		}
		out[i] = partitionJSON{Topic: *p.Topic, Partition: p.Partition, Offset: int64(p.Offset),
			LeaderEpoch: -1, Metadata: p.Metadata}
		if p.LeaderEpoch != nil {
			out[i].LeaderEpoch = *p.LeaderEpoch
		}
	}
	return out, nil
}

func fromJSON(all []partitionJSON) []TopicPartition {
	out := make([]TopicPartition, len(all))
	for i := range all {
		p := &all[i]
		out[i] = TopicPartition{Topic: &p.Topic, Partition: p.Partition, Offset: Offset(p.Offset),
			Metadata: p.Metadata, Error: p.Error.orNil()}
		if p.LeaderEpoch >= 0 {
			out[i].LeaderEpoch = &p.LeaderEpoch
		}
	}
	return out
}

// DeletedRecords describes a partition after DeleteRecords.
type DeletedRecords struct {
	// LowWatermark is the new log start offset.
	LowWatermark Offset
}

// DeleteRecordsResult is the result for one partition.
type DeleteRecordsResult struct {
	TopicPartition TopicPartition
	DeletedRecords *DeletedRecords
}

// DeleteRecordsResults holds the results for all partitions.
type DeleteRecordsResults struct {
	DeleteRecordsResults []DeleteRecordsResult
}

// DeleteRecords deletes the records before each offset. OffsetEnd deletes all records.
func (a *AdminClient) DeleteRecords(ctx context.Context, before []TopicPartition,
	options ...DeleteRecordsAdminOption) (DeleteRecordsResults, error) {
	if before == nil {
		return DeleteRecordsResults{}, errorf(ErrInvalidArg, "no partitions specified")
	}
	list, err := toJSON(before)
	if err != nil {
		return DeleteRecordsResults{}, err
	}
	all, err := adminCall[[]partitionJSON](ctx, a, applyOptions(options), "delete_records",
		object{"partitions": list})
	if err != nil {
		return DeleteRecordsResults{}, err
	}
	var out DeleteRecordsResults
	for _, p := range fromJSON(all) {
		r := DeleteRecordsResult{TopicPartition: p}
		if p.Error == nil {
			r.DeletedRecords = &DeletedRecords{LowWatermark: p.Offset}
		}
		out.DeleteRecordsResults = append(out.DeleteRecordsResults, r)
	}
	return out, nil
}

// TopicCollection is a set of topics.
type TopicCollection struct {
	topicNames []string
}

// NewTopicCollectionOfTopicNames returns a collection of the named topics.
func NewTopicCollectionOfTopicNames(names []string) TopicCollection {
	return TopicCollection{topicNames: names}
}

// Node is a broker.
type Node struct {
	ID   int
	Host string
	Port int
	Rack *string
}

// String returns host:port/id.
func (n Node) String() string { return fmt.Sprintf("[%s:%d]/%d", n.Host, n.Port, n.ID) }

// UUID is a topic ID.
type UUID struct {
	text string
}

// String returns 22 characters of base64.
func (u UUID) String() string { return u.text }

func (u UUID) half(at int) int64 {
	b, err := base64.RawURLEncoding.DecodeString(u.text)
	if err != nil || len(b) != 16 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(b[at:]))
}

// GetMostSignificantBits returns the first half of its 128 bits.
func (u UUID) GetMostSignificantBits() int64 { return u.half(0) }

// GetLeastSignificantBits returns the second half of its 128 bits.
func (u UUID) GetLeastSignificantBits() int64 { return u.half(8) }

// watermarks implements Producer.QueryWatermarkOffsets.
func (a *AdminClient) watermarks(topic string, partition int32,
	timeoutMs int) (low, high int64, err error) {
	ctx, cancel := contextOf(timeoutMs)
	defer cancel()
	tp := TopicPartition{Topic: &topic, Partition: partition}
	lookup := func(spec OffsetSpec) (int64, error) {
		r, err := a.ListOffsets(ctx, map[TopicPartition]OffsetSpec{tp: spec})
		if err != nil {
			return 0, err
		}
		info := r.ResultInfos[tp]
		if info.Error.code != ErrNoError {
			return 0, info.Error
		}
		return int64(info.Offset), nil
	}
	if low, err = lookup(EarliestOffsetSpec); err == nil {
		high, err = lookup(LatestOffsetSpec)
	}
	return low, high, err
}

func (a *AdminClient) offsetsForTimes(times []TopicPartition,
	timeoutMs int) ([]TopicPartition, error) {
	ctx, cancel := contextOf(timeoutMs)
	defer cancel()
	specs := map[TopicPartition]OffsetSpec{}
	for _, t := range times {
		specs[TopicPartition{Topic: t.Topic, Partition: t.Partition}] =
			NewOffsetSpecForTimestamp(int64(t.Offset))
	}
	r, err := a.ListOffsets(ctx, specs)
	if err != nil {
		return nil, err
	}
	out := make([]TopicPartition, len(times))
	for i, t := range times {
		key := TopicPartition{Topic: t.Topic, Partition: t.Partition}
		out[i] = key
		info := r.ResultInfos[key]
		if out[i].Offset = info.Offset; info.Error.code != ErrNoError {
			out[i].Error = info.Error
		} else if info.Offset < 0 {
			out[i].Offset = OffsetEnd
		}
	}
	return out, nil
}

func contextOf(timeoutMs int) (context.Context, context.CancelFunc) {
	if timeoutMs < 0 {
		return context.WithCancel(context.Background())
	}
	return context.WithTimeout(context.Background(), time.Duration(timeoutMs)*time.Millisecond)
}

// OffsetSpec selects the offset that ListOffsets returns: one of the constants, or a timestamp.
type OffsetSpec int64

const (
	// MaxTimestampOffsetSpec is the offset of the latest timestamp.
	MaxTimestampOffsetSpec = OffsetSpec(-3)
	// EarliestOffsetSpec is the first offset.
	EarliestOffsetSpec = OffsetSpec(-2)
	// LatestOffsetSpec is the next offset.
	LatestOffsetSpec = OffsetSpec(-1)
)

// NewOffsetSpecForTimestamp selects the first offset at or after a Unix time in milliseconds.
func NewOffsetSpecForTimestamp(timestamp int64) OffsetSpec { return OffsetSpec(timestamp) }

// ListOffsetsResultInfo is the result for one partition.
type ListOffsetsResultInfo struct {
	Offset      Offset
	Timestamp   int64
	LeaderEpoch *int32
	Error       Error
}

// ListOffsetsResult holds the result for each requested partition.
type ListOffsetsResult struct {
	ResultInfos map[TopicPartition]ListOffsetsResultInfo
}

// ListOffsets looks up offsets.
func (a *AdminClient) ListOffsets(ctx context.Context, partitions map[TopicPartition]OffsetSpec,
	options ...ListOffsetsAdminOption) (ListOffsetsResult, error) {
	o := applyOptions(options)
	if partitions == nil {
		return ListOffsetsResult{}, errorf(ErrInvalidArg, "no partitions specified")
	}
	if len(partitions) == 0 && o.err == nil {
		return ListOffsetsResult{ResultInfos: map[TopicPartition]ListOffsetsResultInfo{}}, nil
	}
	keys := make([]TopicPartition, 0, len(partitions))
	list := make([]object, 0, len(partitions))
	for tp, spec := range partitions {
		if tp.Topic == nil || *tp.Topic == "" {
			return ListOffsetsResult{}, errorf(ErrInvalidArg, "a partition has no topic")
		}
		if tp.Partition < 0 {
			return ListOffsetsResult{},
				errorf(ErrInvalidArg, "%s has no partition %d", *tp.Topic, tp.Partition)
		}
		entry := object{"topic": *tp.Topic, "partition": tp.Partition}
		switch spec {
		case MaxTimestampOffsetSpec:
			entry["spec"] = "max_timestamp"
		case EarliestOffsetSpec:
			entry["spec"] = "earliest"
		case LatestOffsetSpec:
			entry["spec"] = "latest"
		default:
			entry["timestamp"] = int64(spec)
		}
		keys, list = append(keys, tp), append(list, entry)
	}
	type listed struct {
		partitionJSON
		Timestamp int64
	}
	all, err := adminCall[[]listed](ctx, a, o, "list_offsets",
		object{"partitions": list, "read_committed": o.readCommitted})
	if err != nil {
		return ListOffsetsResult{}, err
	}
	out := ListOffsetsResult{ResultInfos: map[TopicPartition]ListOffsetsResultInfo{}}
	for _, found := range all {
		for _, key := range keys {
			if *key.Topic != found.Topic || key.Partition != found.Partition {
				continue
			}
			info := ListOffsetsResultInfo{Offset: Offset(found.Offset), Timestamp: found.Timestamp,
				Error: found.Error.value()}
			if info.Error.code != ErrNoError {
				info.Offset = OffsetInvalid
			}
			if found.LeaderEpoch >= 0 {
				epoch := found.LeaderEpoch
				info.LeaderEpoch = &epoch
			}
			out.ResultInfos[key] = info
		}
	}
	return out, nil
}

// ConfigResource identifies a topic, broker or group, and holds the entries to alter.
type ConfigResource struct {
	Type   ResourceType
	Name   string
	Config []ConfigEntry
}

// String returns type(name).
func (c ConfigResource) String() string { return fmt.Sprintf("Resource(%s, %s)", c.Type, c.Name) }

// ConfigEntry is one entry to set.
type ConfigEntry struct {
	Name  string
	Value string
	// Operation is ignored: AlterConfigs always sets the value.
	Operation AlterOperation
	// IncrementalOperation is read by IncrementalAlterConfigs.
	IncrementalOperation AlterConfigOpType
}

// String returns the operation, name and value.
func (c ConfigEntry) String() string {
	return fmt.Sprintf("%v %s=%q", c.IncrementalOperation, c.Name, c.Value)
}

// ConfigEntryResult is the current state of one config entry.
type ConfigEntryResult struct {
	Name        string
	Value       string
	Source      ConfigSource
	IsReadOnly  bool
	IsDefault   bool
	IsSensitive bool
	IsSynonym   bool
	Synonyms    map[string]ConfigEntryResult
}

// String returns name="value".
func (c ConfigEntryResult) String() string {
	return fmt.Sprintf("%s=%q", c.Name, c.Value)
}

// ConfigResourceResult is the result for one resource.
type ConfigResourceResult struct {
	Type   ResourceType
	Name   string
	Error  Error
	Config map[string]ConfigEntryResult
}

// String returns type(name), with the error if there is one.
func (c ConfigResourceResult) String() string {
	if c.Error.code != ErrNoError {
		return fmt.Sprintf("ResourceResult(%s, %s, \"%v\")", c.Type, c.Name, c.Error)
	}
	return fmt.Sprintf("ResourceResult(%s, %s, %d config(s))", c.Type, c.Name, len(c.Config))
}

type configJSON struct {
	Type    ResourceType
	Name    string
	Error   *errorJSON
	Entries []struct {
		Name, Value string
		ReadOnly    bool `json:"read_only"`
		IsDefault   bool `json:"is_default"`
		Sensitive   bool
		Source      ConfigSource
		Synonyms    []struct {
			Name, Value string
			Source      ConfigSource
		}
	}
}

func configResults(all []configJSON) []ConfigResourceResult {
	if all == nil {
		return nil // the call itself failed
	}
	out := make([]ConfigResourceResult, len(all))
	for i, r := range all {
		out[i] = ConfigResourceResult{Type: r.Type, Name: r.Name, Error: r.Error.value(),
			Config: map[string]ConfigEntryResult{}}
		for _, e := range r.Entries {
			entry := ConfigEntryResult{
				Name: e.Name, Value: e.Value, Source: e.Source, IsReadOnly: e.ReadOnly, IsDefault: e.IsDefault,
				IsSensitive: e.Sensitive,
				Synonyms:    map[string]ConfigEntryResult{},
			}
			for _, s := range e.Synonyms {
				entry.Synonyms[s.Name] = ConfigEntryResult{Name: s.Name, Value: s.Value, Source: s.Source,
					IsSynonym: true}
			}
			out[i].Config[e.Name] = entry
		}
	}
	return out
}

// DescribeConfigs returns the configuration of topics, brokers and groups.
func (a *AdminClient) DescribeConfigs(ctx context.Context, resources []ConfigResource,
	options ...DescribeConfigsAdminOption) ([]ConfigResourceResult, error) {
	list := make([]object, len(resources))
	for i, r := range resources {
		list[i] = object{"type": r.Type.wire(), "name": r.Name}
	}
	all, err := adminCall[[]configJSON](ctx, a, applyOptions(options), "describe_configs",
		object{"resources": list})
	return configResults(all), err
}

// AlterConfigs replaces all entries of each resource. Prefer IncrementalAlterConfigs.
func (a *AdminClient) AlterConfigs(ctx context.Context, resources []ConfigResource,
	options ...AlterConfigsAdminOption) ([]ConfigResourceResult, error) {
	o := applyOptions(options)
	list := make([]object, len(resources))
	for i, r := range resources {
		configs := map[string]string{}
		for _, e := range r.Config {
			configs[e.Name] = e.Value
		}
		list[i] = object{"type": r.Type.wire(), "name": r.Name, "configs": configs}
	}
	all, err := adminCall[[]configJSON](ctx, a, o, "alter_configs",
		object{"resources": list, "validate_only": o.validateOnly})
	return configResults(all), err
}

// IncrementalAlterConfigs changes only the given entries.
func (a *AdminClient) IncrementalAlterConfigs(ctx context.Context, resources []ConfigResource,
	options ...AlterConfigsAdminOption) ([]ConfigResourceResult, error) {
	o := applyOptions(options)
	list := make([]object, len(resources))
	for i, r := range resources {
		changes := make([]object, len(r.Config))
		for j, e := range r.Config {
			changes[j] = object{"name": e.Name, "op": int(e.IncrementalOperation), "value": e.Value}
		}
		list[i] = object{"type": r.Type.wire(), "name": r.Name, "changes": changes}
	}
	all, err := adminCall[[]configJSON](ctx, a, o, "incremental_alter_configs",
		object{"resources": list, "validate_only": o.validateOnly})
	return configResults(all), err
}

// StringMapToConfigEntries converts a map to entries for AlterConfigs.
func StringMapToConfigEntries(stringMap map[string]string, operation AlterOperation) []ConfigEntry {
	out := make([]ConfigEntry, 0, len(stringMap))
	for name, value := range stringMap {
		out = append(out, ConfigEntry{Name: name, Value: value, Operation: operation})
	}
	return out
}

// StringMapToIncrementalConfigEntries converts a map to entries for IncrementalAlterConfigs.
func StringMapToIncrementalConfigEntries(stringMap map[string]string,
	operations map[string]AlterConfigOpType) []ConfigEntry {
	out := make([]ConfigEntry, 0, len(stringMap))
	for name, value := range stringMap {
		out = append(out, ConfigEntry{Name: name, Value: value, IncrementalOperation: operations[name]})
	}
	return out
}
