//go:build cgo

// Cluster operations: the cluster ID, SCRAM credentials and leader election.

package kafka

import (
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"strings"
)

// ClusterID returns the cluster ID.
func (p *Producer) ClusterID(ctx context.Context) (string, error) {
	a, err := NewAdminClientFromProducer(p)
	if err != nil {
		return "", err
	}
	defer a.Close()
	return a.ClusterID(ctx)
}

// ClusterID returns the cluster ID.
func (c *Consumer) ClusterID(ctx context.Context) (string, error) {
	a, err := NewAdminClientFromConsumer(c)
	if err != nil {
		return "", err
	}
	defer a.Close()
	return a.ClusterID(ctx)
}

// ScramMechanism is a SASL/SCRAM mechanism.
type ScramMechanism int

const (
	// ScramMechanismUnknown is the invalid zero value.
	ScramMechanismUnknown ScramMechanism = iota
	// ScramMechanismSHA256 is SCRAM-SHA-256.
	ScramMechanismSHA256
	// ScramMechanismSHA512 is SCRAM-SHA-512.
	ScramMechanismSHA512
)

var scramMechanisms = []string{"UNKNOWN", "SCRAM-SHA-256", "SCRAM-SHA-512"}

func (o ScramMechanism) String() string { return enumName(scramMechanisms, int(o)) }

// ScramMechanismFromString parses a mechanism's name.
func ScramMechanismFromString(mechanism string) (ScramMechanism, error) {
	n, err := parseEnum(scramMechanisms, "SCRAM mechanism", mechanism)
	return ScramMechanism(n), err
}

// ScramCredentialInfo holds the non-secret parameters of a credential.
type ScramCredentialInfo struct {
	Iterations int
	Mechanism  ScramMechanism
}

// UserScramCredentialsDescription holds a user's credentials, without their secrets.
type UserScramCredentialsDescription struct {
	User                 string
	ScramCredentialInfos []ScramCredentialInfo
	Error                Error
}

// UserScramCredentialDeletion deletes a user's credential of one mechanism.
type UserScramCredentialDeletion struct {
	User      string
	Mechanism ScramMechanism
}

// UserScramCredentialUpsertion sets a user's credential of one mechanism.
type UserScramCredentialUpsertion struct {
	User                string
	ScramCredentialInfo ScramCredentialInfo
	// Password is salted and hashed locally. It is never sent.
	Password []byte
	// Salt is generated randomly if it is empty.
	Salt []byte
}

// DescribeUserScramCredentialsResult holds the descriptions by user.
type DescribeUserScramCredentialsResult struct {
	Descriptions map[string]UserScramCredentialsDescription
}

// AlterUserScramCredentialsResult holds the results by user.
type AlterUserScramCredentialsResult struct {
	Errors map[string]Error
}

// DescribeUserScramCredentials describes the given users, or all users if the list is empty.
func (a *AdminClient) DescribeUserScramCredentials(
	ctx context.Context, users []string, options ...DescribeUserScramCredentialsAdminOption,
) (DescribeUserScramCredentialsResult, error) {
	request := object{}
	if len(users) > 0 {
		request["users"] = users
	}
	type row struct {
		Name        string
		Error       *errorJSON
		Credentials []ScramCredentialInfo
	}
	all, err := adminCall[[]row](ctx, a, applyOptions(options), "describe_scram", request)
	if err != nil {
		return DescribeUserScramCredentialsResult{}, err
	}
	out := map[string]UserScramCredentialsDescription{}
	for _, r := range all {
		out[r.Name] = UserScramCredentialsDescription{User: r.Name, ScramCredentialInfos: r.Credentials, Error: r.Error.value()}
	}
	return DescribeUserScramCredentialsResult{Descriptions: out}, nil
}

// saltBytes is the length of a generated salt.
const saltBytes = 32

func (u *UserScramCredentialUpsertion) toJSON() (object, error) {
	info := u.ScramCredentialInfo
	salt := u.Salt
	if len(salt) == 0 {
		salt = make([]byte, saltBytes)
		rand.Read(salt)
	}
	var salted []byte
	var err error
	switch {
	case info.Iterations < 1:
		return nil, errorf(ErrInvalidArg, "user %s: Iterations must be at least 1, got %d", u.User, info.Iterations)
	case info.Mechanism == ScramMechanismSHA256:
		salted, err = pbkdf2.Key(sha256.New, string(u.Password), salt, info.Iterations, sha256.Size)
	case info.Mechanism == ScramMechanismSHA512:
		salted, err = pbkdf2.Key(sha512.New, string(u.Password), salt, info.Iterations, sha512.Size)
	default:
		return nil, errorf(ErrInvalidArg, "user %s: unknown SCRAM mechanism %d", u.User, int(info.Mechanism))
	}
	if err != nil {
		return nil, errorf(ErrInvalidArg, "user %s: %v", u.User, err)
	}
	return object{
		"user": u.User, "mechanism": int(info.Mechanism), "iterations": info.Iterations, "salt": hex.EncodeToString(salt),
		"salted_password": hex.EncodeToString(salted),
	}, nil
}

// AlterUserScramCredentials sets and deletes credentials.
func (a *AdminClient) AlterUserScramCredentials(
	ctx context.Context, upsertions []UserScramCredentialUpsertion, deletions []UserScramCredentialDeletion,
	options ...AlterUserScramCredentialsAdminOption,
) (AlterUserScramCredentialsResult, error) {
	changes := []object{}
	for i := range upsertions {
		change, err := upsertions[i].toJSON()
		if err != nil {
			return AlterUserScramCredentialsResult{}, err
		}
		changes = append(changes, change)
	}
	for _, d := range deletions {
		changes = append(changes, object{"user": d.User, "mechanism": int(d.Mechanism), "delete": true})
	}
	if len(changes) == 0 {
		return AlterUserScramCredentialsResult{}, errorf(ErrInvalidArg, "no credentials specified")
	}
	all, err := adminCall[[]resultJSON](ctx, a, applyOptions(options), "alter_scram", object{"changes": changes})
	if err != nil {
		return AlterUserScramCredentialsResult{}, err
	}
	out := map[string]Error{}
	for _, o := range all {
		out[o.Name] = o.Error.value()
	}
	return AlterUserScramCredentialsResult{Errors: out}, nil
}

// ElectionType determines which replica may become the leader.
type ElectionType int

const (
	// ElectionTypePreferred elects the first replica of a partition's list.
	ElectionTypePreferred ElectionType = iota
	// ElectionTypeUnclean elects an out-of-sync replica if no ISR member is available. It can lose
	// data.
	ElectionTypeUnclean
)

// ElectionTypeFromString parses an election type's name.
func ElectionTypeFromString(electionTypeString string) (ElectionType, error) {
	switch strings.ToLower(electionTypeString) {
	case "preferred":
		return ElectionTypePreferred, nil
	case "unclean":
		return ElectionTypeUnclean, nil
	}
	return ElectionTypePreferred, errorf(ErrInvalidArg, "unknown election type %q: expected preferred or unclean", electionTypeString)
}

// ElectLeadersRequest holds the arguments of ElectLeaders.
type ElectLeadersRequest struct {
	electionType ElectionType
	partitions   []TopicPartition
}

// NewElectLeadersRequest creates a request. A nil list selects all partitions that need an
// election.
func NewElectLeadersRequest(electionType ElectionType, partitions []TopicPartition) ElectLeadersRequest {
	return ElectLeadersRequest{electionType: electionType, partitions: partitions}
}

// ElectLeadersResult holds each partition's result in its Error, which may be ErrElectionNotNeeded.
type ElectLeadersResult struct {
	TopicPartitions []TopicPartition
}

// ElectLeaders triggers a preferred or unclean leader election.
func (a *AdminClient) ElectLeaders(ctx context.Context, electLeaderRequest ElectLeadersRequest, options ...ElectLeadersAdminOption) (ElectLeadersResult, error) {
	request := object{"unclean": electLeaderRequest.electionType == ElectionTypeUnclean}
	if electLeaderRequest.partitions != nil {
		list, err := toJSON(electLeaderRequest.partitions)
		if err != nil {
			return ElectLeadersResult{}, err
		}
		request["partitions"] = list
	}
	type row struct {
		Topic     string
		Partition int32
		Error     *errorJSON
	}
	all, err := adminCall[[]row](ctx, a, applyOptions(options), "elect_leaders", request)
	if err != nil {
		return ElectLeadersResult{}, err
	}
	out := make([]TopicPartition, len(all))
	for i := range all {
		out[i] = TopicPartition{Topic: &all[i].Topic, Partition: all[i].Partition, Offset: OffsetInvalid, Error: all[i].Error.orNil()}
	}
	return ElectLeadersResult{TopicPartitions: out}, nil
}
