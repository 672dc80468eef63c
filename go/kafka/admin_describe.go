//go:build cgo

package kafka

// DescribeTopics and DescribeCluster, with authorized operations (KIP-430).

import (
	"context"
	"math"
	"slices"
)

// TopicPartitionInfo is a partition in a TopicDescription.
type TopicPartitionInfo struct {
	Partition int
	Leader    *Node
	Replicas  []Node
	Isr       []Node
}

// TopicDescription describes one topic.
type TopicDescription struct {
	Name                 string
	TopicID              UUID
	Error                Error
	IsInternal           bool
	Partitions           []TopicPartitionInfo
	AuthorizedOperations []ACLOperation
}

// DescribeTopicsResult holds one description per topic.
type DescribeTopicsResult struct {
	TopicDescriptions []TopicDescription
}

func (b brokerJSON) node() Node { return Node{ID: int(b.ID), Host: b.Host, Port: b.Port, Rack: b.Rack} }

// DescribeTopics returns the partitions, leaders, replicas and ISRs of topics.
func (a *AdminClient) DescribeTopics(ctx context.Context, topics TopicCollection, options ...DescribeTopicsAdminOption) (DescribeTopicsResult, error) {
	var out DescribeTopicsResult
	o := applyOptions(options)
	if topics.topicNames == nil {
		return out, errorf(ErrInvalidArg, "no topics specified")
	}
	if slices.Contains(topics.topicNames, "") {
		return out, errorf(ErrInvalidArg, "a topic's name is empty")
	}
	if len(topics.topicNames) == 0 {
		out.TopicDescriptions = []TopicDescription{}
		return out, o.err
	}
	all, err := adminCall[[]topicJSON](ctx, a, o, "describe_topics", object{"topics": topics.topicNames})
	if err != nil {
		return out, err
	}
	cluster, err := a.describeCluster(ctx, o)
	if err != nil {
		return out, err
	}
	nodes := map[int32]Node{}
	for _, b := range cluster.Brokers {
		nodes[b.ID] = b.node()
	}
	allowed := map[string][]ACLOperation{}
	if o.includeOperations {
		type topicOperations struct {
			Name string
			operationsJSON
		}
		described, err := adminCall[[]topicOperations](ctx, a, o, "topic_operations", object{"topics": topics.topicNames})
		if err != nil {
			return out, err
		}
		for _, t := range described {
			allowed[t.Name] = t.authorized(o)
		}
	}
	node := func(id int32) Node {
		if n, ok := nodes[id]; ok {
			return n
		}
		return Node{ID: int(id), Port: -1}
	}
	for _, t := range all {
		d := TopicDescription{Name: t.Name, TopicID: UUID{t.ID}, Error: t.Error.value(), IsInternal: t.Internal, AuthorizedOperations: allowed[t.Name]}
		for _, p := range t.Partitions {
			info := TopicPartitionInfo{Partition: int(p.ID)}
			if p.Leader >= 0 {
				n := node(p.Leader)
				info.Leader = &n
			}
			for _, id := range p.Replicas {
				info.Replicas = append(info.Replicas, node(id))
			}
			for _, id := range p.Isr {
				info.Isr = append(info.Isr, node(id))
			}
			d.Partitions = append(d.Partitions, info)
		}
		out.TopicDescriptions = append(out.TopicDescriptions, d)
	}
	return out, nil
}

// DescribeClusterResult describes a cluster.
type DescribeClusterResult struct {
	ClusterID            *string
	Controller           *Node
	Nodes                []Node
	AuthorizedOperations []ACLOperation
}

type clusterJSON struct {
	ClusterID    string `json:"cluster_id"`
	ControllerID int32  `json:"controller_id"`
	Brokers      []brokerJSON
	operationsJSON
}

// operationsJSON has a bit for each operation that is allowed.
type operationsJSON struct {
	Bits *int32 `json:"authorized_operations"`
}

// authorized returns the operations, if they were requested and the broker reported them.
func (j operationsJSON) authorized(o adminOptions) []ACLOperation {
	if !o.includeOperations || j.Bits == nil || *j.Bits == math.MinInt32 {
		return nil
	}
	out := []ACLOperation{}
	for op := ACLOperationRead; op <= ACLOperationIdempotentWrite; op++ {
		if *j.Bits>>op&1 == 1 {
			out = append(out, op)
		}
	}
	return out
}

func (a *AdminClient) describeCluster(ctx context.Context, o adminOptions) (clusterJSON, error) {
	return adminCall[clusterJSON](ctx, a, o, "describe_cluster", object{})
}

// DescribeCluster returns the cluster's ID, controller and brokers.
func (a *AdminClient) DescribeCluster(ctx context.Context, options ...DescribeClusterAdminOption) (DescribeClusterResult, error) {
	o := applyOptions(options)
	c, err := a.describeCluster(ctx, o)
	if err != nil {
		return DescribeClusterResult{}, err
	}
	out := DescribeClusterResult{ClusterID: &c.ClusterID, AuthorizedOperations: c.authorized(o)}
	for _, b := range c.Brokers {
		n := b.node()
		out.Nodes = append(out.Nodes, n)
		if b.ID == c.ControllerID {
			out.Controller = &n
		}
	}
	return out, nil
}
