package schemaregistry

// LifecyclePolicy determines what happens to a subject when its resource is deleted.
type LifecyclePolicy string

const (
	// STRONG subjects belong to one resource and are deleted with it.
	STRONG LifecyclePolicy = "STRONG"
	// WEAK subjects outlive the resource and can be shared.
	WEAK LifecyclePolicy = "WEAK"
)

// IsValid reports whether the policy is STRONG or WEAK.
func (lifecycle LifecyclePolicy) IsValid() bool { return lifecycle == STRONG || lifecycle == WEAK }

// Association binds a subject to a resource: to the keys or values of a topic.
type Association struct {
	Subject           string          `json:"subject,omitempty"`
	GUID              string          `json:"guid,omitempty"`
	ResourceName      string          `json:"resourceName,omitempty"`
	ResourceNamespace string          `json:"resourceNamespace,omitempty"`
	ResourceID        string          `json:"resourceId,omitempty"`
	ResourceType      string          `json:"resourceType,omitempty"`
	AssociationType   string          `json:"associationType,omitempty"`
	Lifecycle         LifecyclePolicy `json:"lifecycle,omitempty"`
	Frozen            bool            `json:"frozen,omitempty"`
}

// AssociationCreateOrUpdateRequest creates or updates the associations of one resource.
type AssociationCreateOrUpdateRequest struct {
	ResourceName      string                          `json:"resourceName,omitempty"`
	ResourceNamespace string                          `json:"resourceNamespace,omitempty"`
	ResourceID        string                          `json:"resourceId,omitempty"`
	ResourceType      string                          `json:"resourceType,omitempty"`
	Associations      []AssociationCreateOrUpdateInfo `json:"associations,omitempty"`
}

// AssociationCreateOrUpdateInfo is one requested association. Schema, if set, is registered too.
type AssociationCreateOrUpdateInfo struct {
	Subject         string          `json:"subject,omitempty"`
	AssociationType string          `json:"associationType,omitempty"`
	Lifecycle       LifecyclePolicy `json:"lifecycle,omitempty"`
	Frozen          bool            `json:"frozen,omitempty"`
	Schema          *SchemaInfo     `json:"schema,omitempty"`
	Normalize       bool            `json:"normalize,omitempty"`
}

// AssociationResponse lists the associations of one resource.
type AssociationResponse struct {
	ResourceName      string            `json:"resourceName,omitempty"`
	ResourceNamespace string            `json:"resourceNamespace,omitempty"`
	ResourceID        string            `json:"resourceId,omitempty"`
	ResourceType      string            `json:"resourceType,omitempty"`
	Associations      []AssociationInfo `json:"associations,omitempty"`
}

// AssociationInfo describes one association.
type AssociationInfo struct {
	Subject         string          `json:"subject,omitempty"`
	AssociationType string          `json:"associationType,omitempty"`
	Lifecycle       LifecyclePolicy `json:"lifecycle,omitempty"`
	Frozen          bool            `json:"frozen,omitempty"`
	Schema          *SchemaInfo     `json:"schema,omitempty"`
}
