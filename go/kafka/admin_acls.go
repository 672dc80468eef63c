//go:build cgo

// ACL operations. A broker without an authorizer returns ErrSecurityDisabled.

package kafka

import (
	"cmp"
	"context"
)

// ResourcePatternType determines how an ACL's name matches resources.
type ResourcePatternType int

const (
	// ResourcePatternTypeUnknown is the invalid zero value.
	ResourcePatternTypeUnknown ResourcePatternType = iota
	// ResourcePatternTypeAny matches every pattern type. Filters only.
	ResourcePatternTypeAny
	// ResourcePatternTypeMatch matches all patterns that apply to the name. Filters only.
	ResourcePatternTypeMatch
	// ResourcePatternTypeLiteral matches the exact name, or every name if it is "*".
	ResourcePatternTypeLiteral
	// ResourcePatternTypePrefixed matches names with the given prefix.
	ResourcePatternTypePrefixed
)

var patternTypes = []string{"UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"}

func (t ResourcePatternType) String() string { return enumName(patternTypes, int(t)) }

// ResourcePatternTypeFromString parses a pattern type's name.
func ResourcePatternTypeFromString(patternTypeString string) (ResourcePatternType, error) {
	n, err := parseEnum(patternTypes, "pattern type", patternTypeString)
	return ResourcePatternType(n), err
}

// ACLPermissionType determines whether an ACL allows or denies an operation.
type ACLPermissionType int

const (
	// ACLPermissionTypeUnknown is the invalid zero value.
	ACLPermissionTypeUnknown ACLPermissionType = iota
	// ACLPermissionTypeAny matches both allow and deny. Filters only.
	ACLPermissionTypeAny
	// ACLPermissionTypeDeny denies access, and overrides any ACL that allows it.
	ACLPermissionTypeDeny
	// ACLPermissionTypeAllow grants access.
	ACLPermissionTypeAllow
)

var permissionTypes = []string{"UNKNOWN", "ANY", "DENY", "ALLOW"}

func (o ACLPermissionType) String() string { return enumName(permissionTypes, int(o)) }

// ACLPermissionTypeFromString parses a permission type's name.
func ACLPermissionTypeFromString(aclPermissionTypeString string) (ACLPermissionType, error) {
	n, err := parseEnum(permissionTypes, "permission type", aclPermissionTypeString)
	return ACLPermissionType(n), err
}

// ACLBinding allows or denies a principal an operation on resources.
type ACLBinding struct {
	Type ResourceType
	// Name is the resource name. The cluster is ResourceBroker with the name "kafka-cluster".
	Name                string
	ResourcePatternType ResourcePatternType
	// Principal has the form "User:ann".
	Principal string
	// Host is the client's address, or "*" for any.
	Host           string
	Operation      ACLOperation
	PermissionType ACLPermissionType
}

// ACLBindingFilter selects bindings. Empty strings and the Any constants match everything.
type ACLBindingFilter = ACLBinding

// ACLBindings is a list of bindings that implements sort.Interface.
type ACLBindings []ACLBinding

// ACLBindingFilters is a list of filters.
type ACLBindingFilters []ACLBindingFilter

func (a ACLBindings) Len() int           { return len(a) }
func (a ACLBindings) Swap(i, j int)      { a[i], a[j] = a[j], a[i] }
func (a ACLBindings) Less(i, j int) bool { return a[i].compare(&a[j]) < 0 }

func (a *ACLBinding) compare(b *ACLBinding) int {
	return cmp.Or(
		cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ResourcePatternType, b.ResourcePatternType),
		cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Operation, b.Operation),
		cmp.Compare(a.PermissionType, b.PermissionType),
	)
}

// CreateACLResult is the result for one binding. On success, Error has the code ErrNoError.
type CreateACLResult struct {
	Error Error
}

// DescribeACLsResult holds the bindings that match a filter.
type DescribeACLsResult struct {
	ACLBindings ACLBindings
	// Error has the code ErrNoError if all matching bindings were listed or deleted.
	Error Error
}

// DeleteACLsResult holds the bindings that one filter deleted.
type DeleteACLsResult = DescribeACLsResult

type aclJSON struct {
	ResourceType ResourceType `json:"resource_type"`
	Name         *string      `json:"name"`
	Pattern      int          `json:"pattern"`
	Principal    *string      `json:"principal"`
	Host         *string      `json:"host"`
	Operation    int          `json:"operation"`
	Permission   int          `json:"permission"`
}

func (a aclJSON) value() ACLBinding {
	return ACLBinding{
		Type: a.ResourceType, Name: stringOrEmpty(a.Name), ResourcePatternType: ResourcePatternType(a.Pattern), Principal: stringOrEmpty(a.Principal),
		Host: stringOrEmpty(a.Host), Operation: ACLOperation(a.Operation), PermissionType: ACLPermissionType(a.Permission),
	}
}

func bindingsOf(all []aclJSON) ACLBindings {
	out := make(ACLBindings, len(all))
	for i, a := range all {
		out[i] = a.value()
	}
	return out
}

// toJSON validates and encodes a binding or filter. A filter's empty strings are sent as null.
func (a *ACLBinding) toJSON(i int, filter bool) (aclJSON, error) {
	text := func(s string) *string {
		if filter && s == "" {
			return nil
		}
		return &s
	}
	// Only filters may use the wildcard constants.
	lowest := func(of int) int {
		if filter {
			return 1
		}
		return of
	}
	bad := ""
	switch {
	case int(a.Type) < lowest(2):
		bad = "resource type"
	case int(a.ResourcePatternType) < lowest(int(ResourcePatternTypeLiteral)):
		bad = "resource pattern type"
	case int(a.Operation) < lowest(2):
		bad = "operation"
	case int(a.PermissionType) < lowest(2):
		bad = "permission type"
	case !filter && a.Name == "":
		bad = "resource name"
	case !filter && a.Principal == "":
		bad = "principal"
	case !filter && a.Host == "":
		bad = "host"
	}
	if bad != "" {
		return aclJSON{}, errorf(ErrInvalidArg, "ACL %d has no valid %s: %+v", i, bad, *a)
	}
	return aclJSON{
		ResourceType: a.Type, Name: text(a.Name), Pattern: int(a.ResourcePatternType), Principal: text(a.Principal), Host: text(a.Host),
		Operation: int(a.Operation), Permission: int(a.PermissionType),
	}, nil
}

func aclsToJSON(all []ACLBinding, filter bool) ([]aclJSON, error) {
	if len(all) == 0 {
		return nil, errorf(ErrInvalidArg, "no ACLs specified")
	}
	out := make([]aclJSON, len(all))
	for i := range all {
		var err error
		if out[i], err = all[i].toJSON(i, filter); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// CreateACLs creates bindings and returns their results in the same order.
func (a *AdminClient) CreateACLs(ctx context.Context, aclBindings ACLBindings, options ...CreateACLsAdminOption) ([]CreateACLResult, error) {
	list, err := aclsToJSON(aclBindings, false)
	if err != nil {
		return nil, err
	}
	type row struct{ Error *errorJSON }
	all, err := adminCall[[]row](ctx, a, applyOptions(options), "create_acls", object{"acls": list})
	if err != nil {
		return nil, err
	}
	out := make([]CreateACLResult, len(all))
	for i, r := range all {
		out[i].Error = r.Error.value()
	}
	return out, nil
}

// DescribeACLs returns the bindings that match a filter.
func (a *AdminClient) DescribeACLs(ctx context.Context, aclBindingFilter ACLBindingFilter, options ...DescribeACLsAdminOption) (*DescribeACLsResult, error) {
	filter, err := aclBindingFilter.toJSON(0, true)
	if err != nil {
		return nil, err
	}
	all, err := adminCall[[]aclJSON](ctx, a, applyOptions(options), "describe_acls", object{"filter": filter})
	if err != nil {
		return nil, err
	}
	return &DescribeACLsResult{ACLBindings: bindingsOf(all)}, nil
}

// DeleteACLs deletes the bindings that match each filter, and returns one result per filter.
func (a *AdminClient) DeleteACLs(ctx context.Context, aclBindingFilters ACLBindingFilters, options ...DeleteACLsAdminOption) ([]DeleteACLsResult, error) {
	list, err := aclsToJSON(aclBindingFilters, true)
	if err != nil {
		return nil, err
	}
	type row struct {
		ACLs  []aclJSON
		Error *errorJSON
	}
	all, err := adminCall[[]row](ctx, a, applyOptions(options), "delete_acls", object{"filters": list})
	if err != nil {
		return nil, err
	}
	out := make([]DeleteACLsResult, len(all))
	for i, r := range all {
		out[i] = DeleteACLsResult{ACLBindings: bindingsOf(r.ACLs), Error: r.Error.value()}
	}
	return out, nil
}
