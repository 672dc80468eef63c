package schemaregistry

import (
	"fmt"
	"slices"
	"sync"

	"github.com/google/uuid"

	"github.com/wellhead-io/wellhead/go/schemaregistry/rest"
)

// mock is an in-memory registry for tests. It does not check compatibility, and its compatibility
// tests return an error.
type mock struct {
	config *Config

	mu sync.Mutex
	// schemas is indexed by ID - 1.
	schemas      []SchemaMetadata
	versions     []mockVersion // In registration order.
	configs      map[string]ServerConfig
	associations []*Association
}

type mockVersion struct {
	subject     string
	version, id int
	deleted     bool
}

func newMock(conf *Config) *mock {
	defaults := ServerConfig{CompatibilityLevel: Backward}
	return &mock{config: conf, configs: map[string]ServerConfig{"": defaults}}
}

func restError(code int, format string, args ...any) error {
	return &rest.Error{Code: code, Message: fmt.Sprintf(format, args...), Status: code / 100}
}

func noSubject(subject string) error { return restError(40401, "Subject '%s' not found.", subject) }

func (m *mock) Config() *Config { return m.config }

func (m *mock) GetAllContexts() ([]string, error) { return []string{"."}, nil }

// versionsOf returns a subject's versions, oldest first.
func (m *mock) versionsOf(subject string, deleted bool) (found []mockVersion) {
	for _, v := range m.versions {
		if v.subject == subject && (deleted || !v.deleted) {
			found = append(found, v)
		}
	}
	return found
}

func (m *mock) metadataOf(v mockVersion) SchemaMetadata {
	shown := m.schemas[v.id-1]
	shown.Subject, shown.Version = v.subject, v.version
	return shown
}

// findVersion returns the version of a subject that has a schema.
func (m *mock) findVersion(subject string, schema *SchemaInfo, deleted bool) (v mockVersion, ok bool) {
	wanted := keyOf("", schema)
	for _, v := range m.versionsOf(subject, deleted) {
		if keyOf("", &m.schemas[v.id-1].SchemaInfo) == wanted {
			return v, true
		}
	}
	return v, false
}

func (m *mock) Register(subject string, schema SchemaInfo, normalize bool) (int, error) {
	response, err := m.RegisterFullResponse(subject, schema, normalize)
	return response.ID, err
}

func (m *mock) RegisterFullResponse(
	subject string, schema SchemaInfo, normalize bool,
) (SchemaMetadata, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.register(subject, schema), nil
}

func (m *mock) register(subject string, schema SchemaInfo) SchemaMetadata {
	if v, ok := m.findVersion(subject, &schema, false); ok {
		return m.metadataOf(v)
	}
	wanted := keyOf("", &schema)
	at := slices.IndexFunc(m.schemas, func(known SchemaMetadata) bool {
		return keyOf("", &known.SchemaInfo) == wanted
	})
	if at < 0 {
		at = len(m.schemas)
		m.schemas = append(m.schemas, SchemaMetadata{
			SchemaInfo: schema, ID: at + 1, GUID: uuid.NewString(),
		})
	}
	v := mockVersion{subject: subject, version: 1, id: at + 1}
	if before := m.versionsOf(subject, true); len(before) != 0 {
		v.version = before[len(before)-1].version + 1
	}
	m.versions = append(m.versions, v)
	return m.metadataOf(v)
}

func (m *mock) GetBySubjectAndID(subject string, id int) (SchemaInfo, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.versions {
		if v.id == id && (subject == "" || v.subject == subject) {
			return m.schemas[id-1].SchemaInfo, nil
		}
	}
	return SchemaInfo{}, restError(40403, "Schema %d not found", id)
}

func (m *mock) GetByGUID(guid string) (SchemaInfo, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, schema := range m.schemas {
		if schema.GUID == guid {
			return schema.SchemaInfo, nil
		}
	}
	return SchemaInfo{}, restError(40403, "Schema %s not found", guid)
}

func (m *mock) GetSubjectsAndVersionsByID(id int) (found []SubjectAndVersion, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.versions {
		if v.id == id && !v.deleted {
			found = append(found, SubjectAndVersion{Subject: v.subject, Version: v.version})
		}
	}
	if found == nil {
		return nil, restError(40403, "Schema %d not found", id)
	}
	return found, nil
}

func (m *mock) GetID(subject string, schema SchemaInfo, normalize bool) (int, error) {
	response, err := m.GetIDFullResponse(subject, schema, normalize)
	return response.ID, err
}

func (m *mock) GetIDFullResponse(
	subject string, schema SchemaInfo, normalize bool,
) (SchemaMetadata, error) {
	return orInvalidID(m.find(subject, &schema, false))
}

func (m *mock) find(subject string, schema *SchemaInfo, deleted bool) (SchemaMetadata, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v, ok := m.findVersion(subject, schema, deleted); ok {
		return m.metadataOf(v), nil
	}
	if len(m.versionsOf(subject, deleted)) == 0 {
		return SchemaMetadata{}, noSubject(subject)
	}
	return SchemaMetadata{}, restError(40403, "Schema not found")
}

func (m *mock) GetVersion(subject string, schema SchemaInfo, normalize bool) (int, error) {
	return m.GetVersionIncludeDeleted(subject, schema, normalize, false)
}

func (m *mock) GetVersionIncludeDeleted(
	subject string, schema SchemaInfo, normalize bool, deleted bool,
) (int, error) {
	response, err := m.find(subject, &schema, deleted)
	if err != nil {
		return -1, err
	}
	return response.Version, nil
}

func (m *mock) GetLatestSchemaMetadata(subject string) (SchemaMetadata, error) {
	return m.GetSchemaMetadata(subject, -1)
}

func (m *mock) GetSchemaMetadata(subject string, version int) (SchemaMetadata, error) {
	return m.GetSchemaMetadataIncludeDeleted(subject, version, false)
}

func (m *mock) GetSchemaMetadataIncludeDeleted(
	subject string, version int, deleted bool,
) (SchemaMetadata, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := m.versionsOf(subject, deleted)
	if len(found) == 0 {
		return SchemaMetadata{}, noSubject(subject)
	}
	if version == -1 {
		return m.metadataOf(found[len(found)-1]), nil
	}
	for _, v := range found {
		if v.version == version {
			return m.metadataOf(v), nil
		}
	}
	return SchemaMetadata{}, restError(40402, "Version %d not found.", version)
}

func (m *mock) GetLatestWithMetadata(
	subject string, metadata map[string]string, deleted bool,
) (SchemaMetadata, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range slices.Backward(m.versionsOf(subject, deleted)) {
		if shown := m.metadataOf(v); shown.Metadata.has(metadata) {
			return shown, nil
		}
	}
	return SchemaMetadata{}, restError(40402, "No version of %s has %v in its metadata.",
		subject, metadata)
}

func (m *mock) GetAllVersions(subject string) (numbers []int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.versionsOf(subject, false) {
		numbers = append(numbers, v.version)
	}
	if numbers == nil {
		return nil, noSubject(subject)
	}
	return numbers, nil
}

func (m *mock) GetAllSubjects() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	names := []string{}
	for _, v := range m.versions {
		if !v.deleted {
			names = append(names, v.subject)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func (m *mock) DeleteSubject(subject string, permanent bool) ([]int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.associations {
		if a.Subject == subject {
			return nil, restError(40901, "the subject '%s' is associated with %s '%s'", subject,
				a.ResourceType, a.ResourceName)
		}
	}
	numbers := m.remove(subject, 0, permanent)
	if numbers == nil {
		return nil, noSubject(subject)
	}
	delete(m.configs, subject)
	return numbers, nil
}

func (m *mock) DeleteSubjectVersion(subject string, version int, permanent bool) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found := m.versionsOf(subject, permanent); version == -1 && len(found) != 0 {
		version = found[len(found)-1].version
	}
	if version <= 0 || m.remove(subject, version, permanent) == nil {
		return 0, restError(40402, "Version %d not found.", version)
	}
	return version, nil
}

// remove deletes a version, or all of them where it is 0, and returns their numbers.
func (m *mock) remove(subject string, version int, permanent bool) (numbers []int) {
	kept := m.versions[:0:0]
	for _, v := range m.versions {
		if v.subject == subject && (version == 0 || v.version == version) && (permanent || !v.deleted) {
			numbers = append(numbers, v.version)
			if permanent {
				continue
			}
			v.deleted = true
		}
		kept = append(kept, v)
	}
	m.versions = kept
	return numbers
}

func (m *mock) TestSubjectCompatibility(subject string, schema SchemaInfo) (bool, error) {
	return m.TestCompatibility(subject, -1, schema)
}

func (m *mock) TestCompatibility(subject string, version int, schema SchemaInfo) (bool, error) {
	return false, restError(50101, "the mock:// registry does not check compatibility")
}

func (m *mock) GetCompatibility(subject string) (Compatibility, error) {
	response, err := m.GetConfig(subject, false)
	return response.CompatibilityLevel, err
}

func (m *mock) UpdateCompatibility(subject string, update Compatibility) (Compatibility, error) {
	response, err := m.UpdateConfig(subject, ServerConfig{CompatibilityUpdate: update})
	return response.CompatibilityUpdate, err
}

func (m *mock) GetDefaultCompatibility() (Compatibility, error) { return m.GetCompatibility("") }

func (m *mock) UpdateDefaultCompatibility(update Compatibility) (Compatibility, error) {
	return m.UpdateCompatibility("", update)
}

func (m *mock) GetConfig(subject string, defaultToGlobal bool) (ServerConfig, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if known, ok := m.configs[subject]; ok {
		return known, nil
	}
	if defaultToGlobal {
		return m.configs[""], nil
	}
	return ServerConfig{}, restError(40408, "Subject '%s' does not have subject-level compatibility "+
		"configured", subject)
}

func (m *mock) UpdateConfig(subject string, update ServerConfig) (ServerConfig, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	kept := update
	if kept.CompatibilityUpdate != 0 {
		kept.CompatibilityLevel, kept.CompatibilityUpdate = kept.CompatibilityUpdate, 0
	}
	m.configs[subject] = kept
	return update, nil
}

func (m *mock) GetDefaultConfig() (ServerConfig, error) { return m.GetConfig("", false) }

func (m *mock) UpdateDefaultConfig(update ServerConfig) (ServerConfig, error) {
	return m.UpdateConfig("", update)
}

func (m *mock) ClearLatestCaches() error { return nil }
func (m *mock) ClearCaches() error       { return nil }
func (m *mock) Close() error             { return nil }
