//go:build cgo

package kafka

import (
	"strings"
	"time"
)

// AdminOption is an option of AdminClient operations. Each operation has its own option interface,
// so an unsupported option does not compile.
type AdminOption interface {
	set(*adminOptions)
}

func applyOptions[T AdminOption](options []T) adminOptions {
	var o adminOptions
	for _, option := range options {
		// Programs pass nil for "no option".
		if any(option) != nil {
			option.set(&o)
		}
	}
	return o
}

// The options of each operation.
type (
	CreateTopicsAdminOption interface {
		AdminOption
		createTopics()
	}
	DeleteTopicsAdminOption interface {
		AdminOption
		deleteTopics()
	}
	CreatePartitionsAdminOption interface {
		AdminOption
		createPartitions()
	}
	DeleteRecordsAdminOption interface {
		AdminOption
		deleteRecords()
	}
	DescribeTopicsAdminOption interface {
		AdminOption
		describeTopics()
	}
	DescribeClusterAdminOption interface {
		AdminOption
		describeCluster()
	}
	DescribeConfigsAdminOption interface {
		AdminOption
		describeConfigs()
	}
	AlterConfigsAdminOption interface {
		AdminOption
		alterConfigs()
	}
	ListConsumerGroupsAdminOption interface {
		AdminOption
		listConsumerGroups()
	}
	DescribeConsumerGroupsAdminOption interface {
		AdminOption
		describeConsumerGroups()
	}
	DeleteConsumerGroupsAdminOption interface {
		AdminOption
		deleteConsumerGroups()
	}
	ListConsumerGroupOffsetsAdminOption interface {
		AdminOption
		listConsumerGroupOffsets()
	}
	AlterConsumerGroupOffsetsAdminOption interface {
		AdminOption
		alterConsumerGroupOffsets()
	}
	ListOffsetsAdminOption interface {
		AdminOption
		listOffsets()
	}
	CreateACLsAdminOption interface {
		AdminOption
		createACLs()
	}
	DescribeACLsAdminOption interface {
		AdminOption
		describeACLs()
	}
	DeleteACLsAdminOption interface {
		AdminOption
		deleteACLs()
	}
	DescribeUserScramCredentialsAdminOption interface {
		AdminOption
		describeUserScramCredentials()
	}
	AlterUserScramCredentialsAdminOption interface {
		AdminOption
		alterUserScramCredentials()
	}
	ElectLeadersAdminOption interface {
		AdminOption
		electLeaders()
	}
)

// AdminOptionRequestTimeout is the client-side timeout of an operation.
type AdminOptionRequestTimeout struct{ d time.Duration }

// SetAdminRequestTimeout sets the client-side timeout of an operation. The default is 60 seconds.
// An earlier context deadline takes precedence.
func SetAdminRequestTimeout(t time.Duration) AdminOptionRequestTimeout {
	return AdminOptionRequestTimeout{t}
}

func (o AdminOptionRequestTimeout) set(all *adminOptions) {
	all.requestTimeout = o.d
	if o.d < 0 {
		all.err = errorf(ErrInvalidArg, "SetAdminRequestTimeout: the timeout cannot be negative: %v", o.d)
	}
}
func (AdminOptionRequestTimeout) createTopics()              {}
func (AdminOptionRequestTimeout) deleteTopics()              {}
func (AdminOptionRequestTimeout) createPartitions()          {}
func (AdminOptionRequestTimeout) deleteRecords()             {}
func (AdminOptionRequestTimeout) describeTopics()            {}
func (AdminOptionRequestTimeout) describeCluster()           {}
func (AdminOptionRequestTimeout) describeConfigs()           {}
func (AdminOptionRequestTimeout) alterConfigs()              {}
func (AdminOptionRequestTimeout) listConsumerGroups()        {}
func (AdminOptionRequestTimeout) describeConsumerGroups()    {}
func (AdminOptionRequestTimeout) deleteConsumerGroups()      {}
func (AdminOptionRequestTimeout) listConsumerGroupOffsets()  {}
func (AdminOptionRequestTimeout) alterConsumerGroupOffsets() {}
func (AdminOptionRequestTimeout) listOffsets()               {}
func (AdminOptionRequestTimeout) createACLs()                {}
func (AdminOptionRequestTimeout) describeACLs()              {}
func (AdminOptionRequestTimeout) deleteACLs()                {}
func (AdminOptionRequestTimeout) electLeaders()              {}

func (AdminOptionRequestTimeout) describeUserScramCredentials() {}
func (AdminOptionRequestTimeout) alterUserScramCredentials()    {}

// AdminOptionOperationTimeout bounds how long the broker takes.
type AdminOptionOperationTimeout struct{ d time.Duration }

// SetAdminOperationTimeout sets how long the broker may take to propagate a change.
func SetAdminOperationTimeout(t time.Duration) AdminOptionOperationTimeout {
	return AdminOptionOperationTimeout{t}
}

func (o AdminOptionOperationTimeout) set(all *adminOptions) { all.operationTimeout = o.d }
func (AdminOptionOperationTimeout) createTopics()           {}
func (AdminOptionOperationTimeout) deleteTopics()           {}
func (AdminOptionOperationTimeout) createPartitions()       {}
func (AdminOptionOperationTimeout) deleteRecords()          {}
func (AdminOptionOperationTimeout) electLeaders()           {}

// AdminOptionValidateOnly validates a request without applying it.
type AdminOptionValidateOnly struct{ only bool }

// SetAdminValidateOnly validates a request without applying it.
func SetAdminValidateOnly(validateOnly bool) AdminOptionValidateOnly {
	return AdminOptionValidateOnly{validateOnly}
}

func (o AdminOptionValidateOnly) set(all *adminOptions) { all.validateOnly = o.only }
func (AdminOptionValidateOnly) createTopics()           {}
func (AdminOptionValidateOnly) createPartitions()       {}
func (AdminOptionValidateOnly) alterConfigs()           {}

// IsolationLevel determines which transactional records are visible.
type IsolationLevel int

const (
	// IsolationLevelReadUncommitted includes all records.
	IsolationLevelReadUncommitted = IsolationLevel(0)
	// IsolationLevelReadCommitted excludes open and aborted transactions.
	IsolationLevelReadCommitted = IsolationLevel(1)
)

// AdminOptionIsolationLevel is the isolation level of ListOffsets.
type AdminOptionIsolationLevel struct{ level IsolationLevel }

// SetAdminIsolationLevel sets the isolation level of ListOffsets.
func SetAdminIsolationLevel(level IsolationLevel) AdminOptionIsolationLevel {
	return AdminOptionIsolationLevel{level}
}

func (o AdminOptionIsolationLevel) set(all *adminOptions) {
	all.readCommitted = o.level == IsolationLevelReadCommitted
}
func (AdminOptionIsolationLevel) listOffsets() {}

// AdminOptionRequireStableOffsets waits for pending transactional offset commits.
type AdminOptionRequireStableOffsets struct{ stable bool }

// SetAdminRequireStableOffsets waits for pending transactional offset commits.
func SetAdminRequireStableOffsets(val bool) AdminOptionRequireStableOffsets {
	return AdminOptionRequireStableOffsets{val}
}

func (o AdminOptionRequireStableOffsets) set(all *adminOptions)   { all.requireStable = o.stable }
func (AdminOptionRequireStableOffsets) listConsumerGroupOffsets() {}

// AdminOptionMatchConsumerGroupStates lists only groups in these states.
type AdminOptionMatchConsumerGroupStates struct{ states []ConsumerGroupState }

// SetAdminMatchConsumerGroupStates lists only groups in these states.
func SetAdminMatchConsumerGroupStates(states []ConsumerGroupState) AdminOptionMatchConsumerGroupStates {
	return AdminOptionMatchConsumerGroupStates{states}
}

func (o AdminOptionMatchConsumerGroupStates) set(all *adminOptions) { all.states = o.states }
func (AdminOptionMatchConsumerGroupStates) listConsumerGroups()     {}

// AdminOptionMatchConsumerGroupTypes lists only groups of these types.
type AdminOptionMatchConsumerGroupTypes struct{ types []ConsumerGroupType }

// SetAdminMatchConsumerGroupTypes lists only groups of these types.
func SetAdminMatchConsumerGroupTypes(types []ConsumerGroupType) AdminOptionMatchConsumerGroupTypes {
	return AdminOptionMatchConsumerGroupTypes{types}
}

func (o AdminOptionMatchConsumerGroupTypes) set(all *adminOptions) { all.types = o.types }
func (AdminOptionMatchConsumerGroupTypes) listConsumerGroups()     {}

// AdminOptionIncludeAuthorizedOperations requests the operations that the client may perform.
type AdminOptionIncludeAuthorizedOperations struct{ include bool }

// SetAdminOptionIncludeAuthorizedOperations requests the operations that the client may perform.
func SetAdminOptionIncludeAuthorizedOperations(val bool) AdminOptionIncludeAuthorizedOperations {
	return AdminOptionIncludeAuthorizedOperations{val}
}

func (o AdminOptionIncludeAuthorizedOperations) set(all *adminOptions) {
	all.includeOperations = o.include
}
func (AdminOptionIncludeAuthorizedOperations) describeTopics()         {}
func (AdminOptionIncludeAuthorizedOperations) describeCluster()        {}
func (AdminOptionIncludeAuthorizedOperations) describeConsumerGroups() {}

// enumName returns the name at index n, or the first name if n is out of range.
func enumName(names []string, n int) string {
	if n >= 0 && n < len(names) {
		return names[n]
	}
	return names[0]
}

func enumIndex(names []string, name string) int {
	for i, w := range names {
		if strings.EqualFold(w, name) {
			return i
		}
	}
	return -1
}

// parseEnum ignores case and underscores, so Java's ClusterAction matches CLUSTER_ACTION.
func parseEnum(names []string, what, name string) (int, error) {
	plain := func(w string) string { return strings.ReplaceAll(w, "_", "") }
	for n, w := range names {
		if n > 0 && strings.EqualFold(plain(w), plain(name)) {
			return n, nil
		}
	}
	return 0, errorf(ErrInvalidArg, "unknown %s %q: expected one of %s", what, name, strings.Join(names[1:], ", "))
}

// ConsumerGroupState is the state of a group.
type ConsumerGroupState int

const (
	ConsumerGroupStateUnknown ConsumerGroupState = iota
	ConsumerGroupStatePreparingRebalance
	ConsumerGroupStateCompletingRebalance
	ConsumerGroupStateStable
	ConsumerGroupStateDead
	ConsumerGroupStateEmpty
	ConsumerGroupStateAssigning
	ConsumerGroupStateReconciling
	ConsumerGroupStateNotReady
)

var groupStates = []string{"Unknown", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead",
	"Empty", "Assigning", "Reconciling", "NotReady"}

func (t ConsumerGroupState) String() string { return enumName(groupStates, int(t)) }

// ConsumerGroupStateFromString parses a state's name; any other string gives Unknown.
func ConsumerGroupStateFromString(stateString string) (ConsumerGroupState, error) {
	return ConsumerGroupState(max(enumIndex(groupStates, stateString), 0)), nil
}

// ConsumerGroupType is the protocol of a group.
type ConsumerGroupType int

const (
	ConsumerGroupTypeUnknown ConsumerGroupType = iota
	ConsumerGroupTypeConsumer
	ConsumerGroupTypeClassic
	ConsumerGroupTypeShare
	ConsumerGroupTypeStreams
)

var groupTypes = []string{"Unknown", "Consumer", "Classic", "Share", "Streams"}

func (t ConsumerGroupType) String() string { return enumName(groupTypes, int(t)) }

// ConsumerGroupTypeFromString parses a type's name; any other string gives Unknown.
func ConsumerGroupTypeFromString(typeString string) ConsumerGroupType {
	return ConsumerGroupType(max(enumIndex(groupTypes, typeString), 0))
}

// ResourceType is the type of resource that a config or ACL applies to.
type ResourceType int

const (
	ResourceUnknown = ResourceType(0)
	ResourceAny     = ResourceType(1)
	ResourceTopic   = ResourceType(2)
	ResourceGroup   = ResourceType(3)
	ResourceBroker  = ResourceType(4)
	// ResourceTransactionalID applies only to ACLs.
	ResourceTransactionalID = ResourceType(5)
)

var resourceTypes = []string{"UNKNOWN", "ANY", "TOPIC", "GROUP", "BROKER", "TRANSACTIONAL_ID"}

func (t ResourceType) String() string { return enumName(resourceTypes, int(t)) }

// wire returns Kafka's config resource type, in which a group is 32.
func (t ResourceType) wire() int {
	if t == ResourceGroup {
		return 32
	}
	return int(t)
}

// UnmarshalJSON reads Kafka's number.
func (t *ResourceType) UnmarshalJSON(text []byte) error {
	if string(text) == "32" {
		*t = ResourceGroup
		return nil
	}
	*t = ResourceUnknown
	if len(text) == 1 && text[0] >= '0' && text[0] <= '5' {
		*t = ResourceType(text[0] - '0')
	}
	return nil
}

// ResourceTypeFromString parses a resource type's name.
func ResourceTypeFromString(typeString string) (ResourceType, error) {
	n, err := parseEnum(resourceTypes, "resource type", typeString)
	return ResourceType(n), err
}

// ConfigSource is the origin of a config value. The numbers match Kafka and librdkafka.
type ConfigSource int

const (
	ConfigSourceUnknown ConfigSource = iota
	ConfigSourceDynamicTopic
	ConfigSourceDynamicBroker
	ConfigSourceDynamicDefaultBroker
	ConfigSourceStaticBroker
	ConfigSourceDefault
	_
	_
	ConfigSourceGroup
)

var configSources = []string{
	"UNKNOWN_CONFIG", "DYNAMIC_TOPIC_CONFIG", "DYNAMIC_BROKER_CONFIG", "DYNAMIC_DEFAULT_BROKER_CONFIG", "STATIC_BROKER_CONFIG",
	"DEFAULT_CONFIG", "DYNAMIC_BROKER_LOGGER_CONFIG", "CLIENT_METRICS_CONFIG", "GROUP_CONFIG",
}

func (t ConfigSource) String() string { return enumName(configSources, int(t)) }

// AlterOperation is the operation of AlterConfigs.
type AlterOperation int

// AlterOperationSet sets the value. It is the only operation.
const AlterOperationSet = AlterOperation(0)

func (o AlterOperation) String() string { return "Set" }

// AlterConfigOpType is what IncrementalAlterConfigs does to an entry.
type AlterConfigOpType int

const (
	// AlterConfigOpTypeSet sets the value.
	AlterConfigOpTypeSet AlterConfigOpType = iota
	// AlterConfigOpTypeDelete restores the default.
	AlterConfigOpTypeDelete
	// AlterConfigOpTypeAppend adds to a list.
	AlterConfigOpTypeAppend
	// AlterConfigOpTypeSubtract removes from a list.
	AlterConfigOpTypeSubtract
)

func (o AlterConfigOpType) String() string {
	return enumName([]string{"Set", "Delete", "Append", "Subtract"}, int(o))
}

// ACLOperation is an operation that can be allowed.
type ACLOperation int

var aclOperations = []string{
	"UNKNOWN", "ANY", "ALL", "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "CLUSTER_ACTION", "DESCRIBE_CONFIGS",
	"ALTER_CONFIGS", "IDEMPOTENT_WRITE",
}

const (
	ACLOperationUnknown ACLOperation = iota
	ACLOperationAny
	ACLOperationAll
	ACLOperationRead
	ACLOperationWrite
	ACLOperationCreate
	ACLOperationDelete
	ACLOperationAlter
	ACLOperationDescribe
	ACLOperationClusterAction
	ACLOperationDescribeConfigs
	ACLOperationAlterConfigs
	ACLOperationIdempotentWrite
)

func (o ACLOperation) String() string { return enumName(aclOperations, int(o)) }

// ACLOperationFromString parses an operation's name.
func ACLOperationFromString(aclOperationString string) (ACLOperation, error) {
	n, err := parseEnum(aclOperations, "operation", aclOperationString)
	return ACLOperation(n), err
}
