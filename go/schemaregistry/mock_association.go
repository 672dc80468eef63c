package schemaregistry

import (
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/google/uuid"
)

// associationTypes are the valid types. The default is "value".
var associationTypes = []string{"key", "value"}

func (m *mock) CreateAssociation(
	request AssociationCreateOrUpdateRequest,
) (AssociationResponse, error) {
	response, err := m.associate(request, true)
	return response, asURLError("POST", "/associations", err)
}

func (m *mock) CreateOrUpdateAssociation(
	request AssociationCreateOrUpdateRequest,
) (AssociationResponse, error) {
	response, err := m.associate(request, false)
	return response, asURLError("PUT", "/associations/resources/"+request.ResourceID, err)
}

// asURLError wraps err in a *url.Error, as confluent-kafka-go's mock does.
func asURLError(method, path string, err error) error {
	if err == nil {
		return nil
	}
	return &url.Error{Op: method, URL: "mock:/" + path, Err: err}
}

// associate applies a request atomically. With create, it does not update existing associations.
func (m *mock) associate(
	request AssociationCreateOrUpdateRequest, create bool,
) (response AssociationResponse, err error) {
	request.Associations = slices.Clone(request.Associations) // Do not modify the caller's slice.
	if err := validateRequest(&request); err != nil {
		return response, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, wanted := range request.Associations {
		if err := m.checkAssociation(&request, &wanted, create); err != nil {
			return response, err
		}
	}
	response = AssociationResponse{
		ResourceName: request.ResourceName, ResourceNamespace: request.ResourceNamespace,
		ResourceID: request.ResourceID, ResourceType: request.ResourceType,
	}
	for _, wanted := range request.Associations {
		if wanted.Schema != nil {
			m.register(wanted.Subject, *wanted.Schema)
		}
		a := m.associated(&request, wanted.AssociationType)
		if a == nil {
			a = &Association{
				Subject: wanted.Subject, GUID: uuid.NewString(), Lifecycle: WEAK,
				ResourceName: request.ResourceName, ResourceNamespace: request.ResourceNamespace,
				ResourceID: request.ResourceID, ResourceType: request.ResourceType,
				AssociationType: wanted.AssociationType, Frozen: wanted.Frozen,
			}
			m.associations = append(m.associations, a)
		}
		if wanted.Lifecycle != "" {
			a.Lifecycle = wanted.Lifecycle
		}
		response.Associations = append(response.Associations, AssociationInfo{
			Subject: a.Subject, AssociationType: a.AssociationType, Lifecycle: a.Lifecycle,
			Frozen: a.Frozen, Schema: wanted.Schema,
		})
	}
	return response, nil
}

// validateRequest fills in defaults and rejects inconsistent requests.
func validateRequest(request *AssociationCreateOrUpdateRequest) error {
	if request.ResourceName == "" || request.ResourceNamespace == "" || request.ResourceID == "" ||
		len(request.Associations) == 0 {
		return errors.New("an association needs the resource's name, namespace and id, and a subject")
	}
	if request.ResourceType == "" {
		request.ResourceType = "topic"
	}
	if request.ResourceType != "topic" {
		return fmt.Errorf("unsupported resource type %s: expected topic", request.ResourceType)
	}
	seen := map[string]bool{}
	for i := range request.Associations {
		wanted := &request.Associations[i]
		if wanted.AssociationType == "" {
			wanted.AssociationType = "value"
		}
		switch {
		case wanted.Subject == "":
			return errors.New("an association needs a subject")
		case !slices.Contains(associationTypes, wanted.AssociationType):
			return fmt.Errorf("unsupported association type %s: expected one of %v",
				wanted.AssociationType, associationTypes)
		case wanted.Lifecycle != "" && !wanted.Lifecycle.IsValid():
			return fmt.Errorf("invalid lifecycle %s: expected STRONG or WEAK", wanted.Lifecycle)
		case wanted.Lifecycle == WEAK && wanted.Frozen:
			return errors.New("a frozen association must be STRONG")
		case seen[wanted.AssociationType]:
			return fmt.Errorf("there are two associations for the topic's %s", wanted.AssociationType)
		}
		seen[wanted.AssociationType] = true
	}
	return nil
}

func (m *mock) associated(request *AssociationCreateOrUpdateRequest, kind string) *Association {
	for _, a := range m.associations {
		if a.ResourceID == request.ResourceID && a.ResourceType == request.ResourceType &&
			a.AssociationType == kind {
			return a
		}
	}
	return nil
}

// checkAssociation returns an error if an association cannot be created or updated.
func (m *mock) checkAssociation(
	request *AssociationCreateOrUpdateRequest, wanted *AssociationCreateOrUpdateInfo, create bool,
) error {
	subject, kind := wanted.Subject, wanted.AssociationType
	versions := m.versionsOf(subject, false)
	if wanted.Schema == nil && len(versions) == 0 {
		return fmt.Errorf("the subject '%s' has no version, and no schema is given", subject)
	}
	known := m.associated(request, kind)
	if known == nil && wanted.Frozen && (wanted.Schema == nil || len(versions) != 0) {
		return errors.New("a frozen association requires a schema and an empty subject")
	}
	if known != nil {
		same := known.Subject == subject && known.Frozen == wanted.Frozen &&
			(wanted.Lifecycle == "" || wanted.Lifecycle == known.Lifecycle)
		_, there := mockVersion{}, wanted.Schema == nil
		if !there {
			_, there = m.findVersion(subject, wanted.Schema, false)
		}
		switch {
		case create && !(same && there):
			return fmt.Errorf("'%s' has an association for its %s already", request.ResourceID, kind)
		case known.Subject != subject || known.Frozen != wanted.Frozen:
			return errors.New("only the lifecycle of an association can be changed")
		case !same && known.Frozen:
			return fmt.Errorf("the association of '%s' with its %s is frozen", request.ResourceID, kind)
		}
	}
	for _, a := range m.associations {
		if a.Subject == subject && a != known && (wanted.Lifecycle == STRONG || a.Lifecycle == STRONG) {
			return fmt.Errorf("the subject '%s' already belongs to '%s', and a strong association "+
				"must be exclusive", subject, a.ResourceID)
		}
	}
	return nil
}

// pick returns the associations that match all filters.
func (m *mock) pick(
	match func(*Association) bool, resourceType string, types []string, lifecycle string,
	offset, limit int,
) ([]Association, error) {
	if lifecycle != "" && !LifecyclePolicy(lifecycle).IsValid() {
		return nil, asURLError("GET", "/associations", fmt.Errorf("invalid lifecycle %s", lifecycle))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	found := []Association{}
	for _, a := range m.associations {
		if match(a) && (resourceType == "" || a.ResourceType == resourceType) &&
			(len(types) == 0 || slices.Contains(types, a.AssociationType)) &&
			(lifecycle == "" || string(a.Lifecycle) == lifecycle) {
			found = append(found, *a)
		}
	}
	found = found[min(max(offset, 0), len(found)):]
	if limit > 0 {
		found = found[:min(limit, len(found))]
	}
	return found, nil
}

func (m *mock) GetAssociationsBySubject(
	subject string, resourceType string, associationTypes []string, lifecycle string,
	offset int, limit int,
) ([]Association, error) {
	if subject == "" {
		return nil, asURLError("GET", "/associations/subjects/", errors.New("the subject is missing"))
	}
	match := func(a *Association) bool { return a.Subject == subject }
	return m.pick(match, resourceType, associationTypes, lifecycle, offset, limit)
}

func (m *mock) GetAssociationsByResourceID(
	resourceID string, resourceType string, associationTypes []string, lifecycle string,
	offset int, limit int,
) ([]Association, error) {
	if resourceID == "" {
		return nil, asURLError("GET", "/associations/resources/", errors.New("the id is missing"))
	}
	match := func(a *Association) bool { return a.ResourceID == resourceID }
	return m.pick(match, resourceType, associationTypes, lifecycle, offset, limit)
}

func (m *mock) GetAssociationsByResourceName(
	resourceName string, resourceNamespace string, resourceType string,
	associationTypes []string, lifecycle string, offset int, limit int,
) ([]Association, error) {
	if resourceName == "" {
		return nil, asURLError("GET", "/associations/resources/", errors.New("the name is missing"))
	}
	everywhere := slices.Contains([]string{"", "*", "-"}, resourceNamespace)
	match := func(a *Association) bool {
		return a.ResourceName == resourceName && (everywhere || a.ResourceNamespace == resourceNamespace)
	}
	return m.pick(match, resourceType, associationTypes, lifecycle, offset, limit)
}

func (m *mock) DeleteAssociations(
	resourceID string, resourceType string, associationTypes []string, cascadeLifecycle bool,
) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	matches := func(a *Association) bool {
		return a.ResourceID == resourceID && (resourceType == "" || a.ResourceType == resourceType) &&
			(len(associationTypes) == 0 || slices.Contains(associationTypes, a.AssociationType))
	}
	for _, a := range m.associations {
		if matches(a) && a.Frozen && !cascadeLifecycle {
			return asURLError("DELETE", "/associations/resources/"+resourceID,
				fmt.Errorf("the association with its %s is frozen", a.AssociationType))
		}
	}
	for _, a := range m.associations {
		if matches(a) && a.Lifecycle == STRONG && cascadeLifecycle {
			m.remove(a.Subject, 0, true)
		}
	}
	m.associations = slices.DeleteFunc(m.associations, matches)
	return nil
}
