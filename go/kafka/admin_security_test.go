//go:build cgo

package kafka

import (
	"context"
	"errors"
	"slices"
	"testing"
)

func testAdmin(t *testing.T, b *Broker) *AdminClient {
	t.Helper()
	a, err := NewAdminClient(&ConfigMap{"bootstrap.servers": b.BootstrapServers()})
	must(t, err)
	t.Cleanup(a.Close)
	return a
}

// A broker without an authorizer returns ErrSecurityDisabled for every binding and filter.
func TestACLsWithoutAuthorizer(t *testing.T) {
	a := testAdmin(t, testBroker(t))
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	binding := ACLBinding{
		Type: ResourceTopic, Name: "t", ResourcePatternType: ResourcePatternTypeLiteral, Principal: "User:ann", Host: "*",
		Operation: ACLOperationRead, PermissionType: ACLPermissionTypeAllow,
	}
	made, err := a.CreateACLs(ctx, ACLBindings{binding, binding})
	if err != nil || len(made) != 2 || made[1].Error.Code() != ErrSecurityDisabled {
		t.Errorf("%+v %v", made, err)
	}
	filter := ACLBindingFilter{Type: ResourceAny, ResourcePatternType: ResourcePatternTypeAny, Operation: ACLOperationAny, PermissionType: ACLPermissionTypeAny}
	if found, err := a.DescribeACLs(ctx, filter); !errors.Is(err, ErrSecurityDisabled) {
		t.Errorf("%+v %v", found, err)
	}
	gone, err := a.DeleteACLs(ctx, ACLBindingFilters{filter})
	if err != nil || len(gone) != 1 || gone[0].Error.Code() != ErrSecurityDisabled || len(gone[0].ACLBindings) != 0 {
		t.Errorf("%+v %v", gone, err)
	}
	// Wildcards and empty fields are valid only in filters.
	for _, change := range []func(*ACLBinding){
		func(b *ACLBinding) { b.Type = ResourceAny },
		func(b *ACLBinding) { b.ResourcePatternType = ResourcePatternTypeMatch },
		func(b *ACLBinding) { b.Operation = ACLOperationAny },
		func(b *ACLBinding) { b.PermissionType = ACLPermissionTypeAny },
		func(b *ACLBinding) { b.Name = "" },
		func(b *ACLBinding) { b.Principal = "" },
		func(b *ACLBinding) { b.Host = "" },
	} {
		bad := binding
		change(&bad)
		if _, err := a.CreateACLs(ctx, ACLBindings{bad}); !errors.Is(err, ErrInvalidArg) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	some := ACLBindings{{Type: ResourceTopic, Name: "b"}, {Type: ResourceTopic, Name: "a", Host: "2"}, {Type: ResourceTopic, Name: "a", Host: "1"}}
	if slices.SortFunc(some, func(a, b ACLBinding) int { return a.compare(&b) }); some[0].Host != "1" || some.Less(1, 0) || some.Less(0, 0) {
		t.Error(some)
	}
}

func TestCredentialsAndElections(t *testing.T) {
	b := testBroker(t)
	a := testAdmin(t, b)
	testTopic(t, b, "led", 2)
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	described, err := a.DescribeUserScramCredentials(ctx, []string{"ann"})
	if ann := described.Descriptions["ann"]; err != nil || ann.User != "ann" || ann.Error.Code() != ErrResourceNotFound {
		t.Errorf("%+v %v", described, err)
	}
	set := UserScramCredentialUpsertion{User: "ann", ScramCredentialInfo: ScramCredentialInfo{4096, ScramMechanismSHA256}, Password: []byte("secret")}
	for _, gone := range [][]UserScramCredentialDeletion{nil, {{User: "ann", Mechanism: ScramMechanismSHA256}}} {
		upserted := []UserScramCredentialUpsertion{set}
		if gone != nil {
			upserted = nil
		}
		done, err := a.AlterUserScramCredentials(ctx, upserted, gone)
		if err != nil || done.Errors["ann"].Code() != ErrNoError {
			t.Errorf("%+v %v", done, err)
		}
		described, err := a.DescribeUserScramCredentials(ctx, nil)
		if has := len(described.Descriptions["ann"].ScramCredentialInfos); err != nil || has != len(upserted) {
			t.Errorf("%+v %v", described, err)
		}
	}
	set.ScramCredentialInfo.Iterations = 0
	if _, err := a.AlterUserScramCredentials(ctx, []UserScramCredentialUpsertion{set}, nil); !errors.Is(err, ErrInvalidArg) {
		t.Error(err)
	}
	elected, err := a.ElectLeaders(ctx, NewElectLeadersRequest(ElectionTypePreferred, []TopicPartition{to("led", 1), to("none", 0)}))
	if err != nil || len(elected.TopicPartitions) != 2 {
		t.Fatalf("%+v %v", elected, err)
	}
	for _, p := range elected.TopicPartitions {
		want := map[string]ErrorCode{"led": ErrElectionNotNeeded, "none": ErrUnknownTopicOrPart}[*p.Topic]
		wantCode(t, p.Error, want)
	}
}

// The password stays here; these are the bytes that the test vector of RFC 7677 has for "pencil".
func TestSaltedPassword(t *testing.T) {
	set := UserScramCredentialUpsertion{
		User: "user", ScramCredentialInfo: ScramCredentialInfo{4096, ScramMechanismSHA256}, Password: []byte("pencil"),
		Salt: []byte{0x5b, 0x6d, 0x99, 0x68, 0x9d, 0x12, 0x35, 0x8e, 0xec, 0xa0, 0x4b, 0x14, 0x12, 0x36, 0xfa, 0x81},
	}
	sent, err := set.toJSON()
	must(t, err)
	if sent["salted_password"] != "c4a49510323ab4f952cac1fa99441939e78ea74d6be81ddf7096e87513dc615d" || sent["salt"] != "5b6d99689d12358eeca04b141236fa81" {
		t.Error(sent)
	}
}

func TestParseSecurityEnums(t *testing.T) {
	if op, err := ACLOperationFromString("CLUSTER_ACTION"); op != ACLOperationClusterAction || err != nil {
		t.Error(op, err)
	}
	if r, err := ResourceTypeFromString("TRANSACTIONAL_ID"); r != ResourceTransactionalID || err != nil {
		t.Error(r, err)
	}
	if m, err := ScramMechanismFromString("scram-sha-512"); m != ScramMechanismSHA512 || err != nil || m.String() != "SCRAM-SHA-512" {
		t.Error(m, err)
	}
	if p, err := ResourcePatternTypeFromString("PREFIXED"); p != ResourcePatternTypePrefixed || err != nil {
		t.Error(p, err)
	}
	if p, err := ACLPermissionTypeFromString("deny"); p != ACLPermissionTypeDeny || err != nil {
		t.Error(p, err)
	}
	if e, err := ElectionTypeFromString("Unclean"); e != ElectionTypeUnclean || err != nil {
		t.Error(e, err)
	}
	for _, f := range []func(string) error{
		func(s string) error { _, err := ACLOperationFromString(s); return err },
		func(s string) error { _, err := ResourcePatternTypeFromString(s); return err },
		func(s string) error { _, err := ACLPermissionTypeFromString(s); return err },
		func(s string) error { _, err := ElectionTypeFromString(s); return err },
		func(s string) error { _, err := ScramMechanismFromString(s); return err },
	} {
		for _, name := range []string{"", "unknown", "no such"} {
			wantCode(t, f(name), ErrInvalidArg)
		}
	}
}
