package schemaregistry

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/wellhead-io/wellhead/go/schemaregistry/internal"
)

// Client is a schema registry client. It is safe for concurrent use. It caches IDs and versions,
// and caches each subject's latest version for CacheLatestTTLSecs.
type Client interface {
	// Config returns the client's configuration.
	Config() *Config
	GetAllContexts() ([]string, error)
	// Register returns a schema's ID, adding it to the subject as a new version if needed.
	Register(subject string, schema SchemaInfo, normalize bool) (id int, err error)
	RegisterFullResponse(
		subject string, schema SchemaInfo, normalize bool,
	) (result SchemaMetadata, err error)
	// GetBySubjectAndID returns the schema with an ID. subject may be empty.
	GetBySubjectAndID(subject string, id int) (schema SchemaInfo, err error)
	GetByGUID(guid string) (schema SchemaInfo, err error)
	GetSubjectsAndVersionsByID(id int) (subjectAndVersion []SubjectAndVersion, err error)
	// GetID finds the id of a schema that the subject has.
	GetID(subject string, schema SchemaInfo, normalize bool) (id int, err error)
	GetIDFullResponse(
		subject string, schema SchemaInfo, normalize bool,
	) (result SchemaMetadata, err error)
	GetLatestSchemaMetadata(subject string) (SchemaMetadata, error)
	GetSchemaMetadata(subject string, version int) (SchemaMetadata, error)
	GetSchemaMetadataIncludeDeleted(subject string, version int, deleted bool) (SchemaMetadata, error)
	// GetLatestWithMetadata finds the newest version with these properties in its metadata.
	GetLatestWithMetadata(
		subject string, metadata map[string]string, deleted bool,
	) (SchemaMetadata, error)
	GetAllVersions(subject string) ([]int, error)
	// GetVersion finds the version of a schema that the subject has.
	GetVersion(subject string, schema SchemaInfo, normalize bool) (version int, err error)
	GetVersionIncludeDeleted(
		subject string, schema SchemaInfo, normalize bool, deleted bool,
	) (version int, err error)
	GetAllSubjects() ([]string, error)
	// DeleteSubject returns the deleted versions. A permanent deletion requires a soft deletion
	// first.
	DeleteSubject(subject string, permanent bool) ([]int, error)
	DeleteSubjectVersion(subject string, version int, permanent bool) (deletes int, err error)
	// TestSubjectCompatibility reports whether a schema can be the subject's next version.
	TestSubjectCompatibility(subject string, schema SchemaInfo) (compatible bool, err error)
	// TestCompatibility reports whether a schema is compatible with one version.
	TestCompatibility(subject string, version int, schema SchemaInfo) (compatible bool, err error)
	GetCompatibility(subject string) (compatibility Compatibility, err error)
	UpdateCompatibility(subject string, update Compatibility) (compatibility Compatibility, err error)
	GetDefaultCompatibility() (compatibility Compatibility, err error)
	UpdateDefaultCompatibility(update Compatibility) (compatibility Compatibility, err error)
	GetConfig(subject string, defaultToGlobal bool) (result ServerConfig, err error)
	UpdateConfig(subject string, update ServerConfig) (result ServerConfig, err error)
	GetDefaultConfig() (result ServerConfig, err error)
	UpdateDefaultConfig(update ServerConfig) (result ServerConfig, err error)
	CreateAssociation(
		association AssociationCreateOrUpdateRequest,
	) (result AssociationResponse, err error)
	CreateOrUpdateAssociation(
		association AssociationCreateOrUpdateRequest,
	) (result AssociationResponse, err error)
	GetAssociationsBySubject(
		subject string, resourceType string, associationTypes []string, lifecycle string,
		offset int, limit int,
	) (result []Association, err error)
	GetAssociationsByResourceID(
		resourceID string, resourceType string, associationTypes []string, lifecycle string,
		offset int, limit int,
	) (result []Association, err error)
	GetAssociationsByResourceName(
		resourceName string, resourceNamespace string, resourceType string,
		associationTypes []string, lifecycle string, offset int, limit int,
	) (result []Association, err error)
	DeleteAssociations(
		resourceID string, resourceType string, associationTypes []string, cascadeLifecycle bool,
	) error
	// ClearLatestCaches clears the cached latest versions.
	ClearLatestCaches() error
	ClearCaches() error
	Close() error
}

// NewClient creates a client without sending a request. A mock:// URL gives the client a private
// in-memory registry.
func NewClient(conf *Config) (Client, error) {
	if conf == nil {
		return nil, errors.New("NewClient needs a configuration: NewConfig(\"http://...\")")
	}
	if strings.HasPrefix(conf.SchemaRegistryURL, "mock://") {
		return newMock(conf), nil
	}
	service, err := internal.NewService(&conf.ClientConfig)
	if err != nil {
		return nil, err
	}
	c := &client{ctx: context.Background(), config: conf, service: service}
	size, latest := conf.CacheCapacity, time.Duration(conf.CacheLatestTTLSecs)*time.Second
	var errs [6]error
	c.ids, errs[0] = newResponseCache[schemaKey, SchemaMetadata](size, 0)
	c.schemas, errs[1] = newResponseCache[schemaIDKey, SchemaInfo](size, 0)
	c.numbers, errs[2] = newResponseCache[versionKey, int](size, 0)
	c.versions, errs[3] = newResponseCache[subjectVersionKey, SchemaMetadata](size, 0)
	c.latest, errs[4] = newResponseCache[string, SchemaMetadata](size, latest)
	c.latestWith, errs[5] = newResponseCache[metadataKey, SchemaMetadata](size, latest)
	return c, errors.Join(errs[:]...)
}

// WithContext returns a client whose requests, retry backoff and OAuth token fetches stop when ctx
// is done. The returned error then wraps ctx.Err(), but a requested change may still take effect.
//
//	id, err := schemaregistry.WithContext(ctx, client).Register("orders-value", schema, false)
//
// The call is cheap. Both clients share connections and caches, cached results remain available
// after ctx is done, and closing one closes both. A serializer created with the result always uses
// ctx.
//
// A custom AuthenticationHeaderProvider is not interrupted. A mock:// client and a Client that does
// not come from NewClient are returned unchanged.
func WithContext(ctx context.Context, c Client) Client {
	ours, ok := c.(*client)
	if !ok {
		return c
	}
	bound := *ours
	bound.ctx = ctx
	return &bound
}

type (
	// schemaIDKey identifies a schema by ID and optional subject, or by GUID.
	schemaIDKey struct {
		subject, guid string
		id            int
	}
	versionKey struct {
		schema  schemaKey
		deleted bool
	}
	subjectVersionKey struct {
		subject string
		version int
		deleted bool
	}
	metadataKey struct {
		subject, metadata string
		deleted           bool
	}
)

// client is the HTTP client. WithContext copies it, so mutable state must be behind pointers.
type client struct {
	ctx        context.Context
	config     *Config
	service    *internal.Service
	ids        *responseCache[schemaKey, SchemaMetadata]
	schemas    *responseCache[schemaIDKey, SchemaInfo]
	numbers    *responseCache[versionKey, int]
	versions   *responseCache[subjectVersionKey, SchemaMetadata]
	latest     *responseCache[string, SchemaMetadata]
	latestWith *responseCache[metadataKey, SchemaMetadata]
}

func (c *client) Config() *Config { return c.config }

func (c *client) do(method, path string, query url.Values, body, response any) error {
	return c.service.Do(c.ctx, method, path, query, body, response)
}

// read sends a GET request and decodes the response.
func read[V any](c *client, query url.Values, path ...any) (value V, err error) {
	err = c.do("GET", internal.Path(path...), query, nil, &value)
	return value, err
}

func flag(name string, value bool) url.Values {
	return url.Values{name: {strconv.FormatBool(value)}}
}

func (c *client) GetAllContexts() ([]string, error) { return read[[]string](c, nil, "contexts") }

func (c *client) GetAllSubjects() ([]string, error) { return read[[]string](c, nil, "subjects") }

func (c *client) Register(subject string, schema SchemaInfo, normalize bool) (int, error) {
	response, err := c.RegisterFullResponse(subject, schema, normalize)
	return response.ID, err
}

func (c *client) RegisterFullResponse(
	subject string, schema SchemaInfo, normalize bool,
) (SchemaMetadata, error) {
	key := keyOf(subject, &schema)
	return orInvalidID(c.ids.getOrFetch(c.ctx, key, func() (response SchemaMetadata, err error) {
		path := internal.Path("subjects", subject, "versions")
		if err = c.do("POST", path, flag("normalize", normalize), &schema, &response); err == nil {
			c.invalidateLatest(subject)
		}
		return withRequestFields(response, subject, schema), err
	}))
}

// orInvalidID returns ID -1 with an error, as confluent-kafka-go does.
func orInvalidID(response SchemaMetadata, err error) (SchemaMetadata, error) {
	if err != nil {
		return SchemaMetadata{ID: -1}, err
	}
	return response, nil
}

// withRequestFields completes a partial response. Older registries return only the ID.
func withRequestFields(response SchemaMetadata, subject string, schema SchemaInfo) SchemaMetadata {
	if response.Schema == "" {
		response.SchemaInfo = schema
	}
	if response.Subject == "" {
		response.Subject = subject
	}
	return response
}

func (c *client) GetID(subject string, schema SchemaInfo, normalize bool) (int, error) {
	response, err := c.GetIDFullResponse(subject, schema, normalize)
	return response.ID, err
}

func (c *client) GetIDFullResponse(
	subject string, schema SchemaInfo, normalize bool,
) (SchemaMetadata, error) {
	key := keyOf(subject, &schema)
	if known, ok := c.ids.get(key); ok && known.Version == 0 {
		// An older registry omitted the version from its registration response.
		c.ids.entries.Delete(key)
	}
	return orInvalidID(c.ids.getOrFetch(c.ctx, key, func() (SchemaMetadata, error) {
		return c.find(subject, &schema, normalize, false)
	}))
}

// find looks up a schema under a subject.
func (c *client) find(
	subject string, schema *SchemaInfo, normalize, deleted bool,
) (response SchemaMetadata, err error) {
	query := flag("normalize", normalize)
	query.Set("deleted", strconv.FormatBool(deleted))
	err = c.do("POST", internal.Path("subjects", subject), query, schema, &response)
	return withRequestFields(response, subject, *schema), err
}

func (c *client) GetBySubjectAndID(subject string, id int) (SchemaInfo, error) {
	key := schemaIDKey{subject: subject, id: id}
	return c.schemas.getOrFetch(c.ctx, key, func() (SchemaInfo, error) {
		var query url.Values
		if subject != "" {
			query = url.Values{"subject": {subject}}
		}
		response, err := read[SchemaMetadata](c, query, "schemas", "ids", id)
		return response.SchemaInfo, err
	})
}

func (c *client) GetByGUID(guid string) (SchemaInfo, error) {
	return c.schemas.getOrFetch(c.ctx, schemaIDKey{guid: guid}, func() (SchemaInfo, error) {
		response, err := read[SchemaMetadata](c, nil, "schemas", "guids", guid)
		return response.SchemaInfo, err
	})
}

func (c *client) GetSubjectsAndVersionsByID(id int) ([]SubjectAndVersion, error) {
	return read[[]SubjectAndVersion](c, nil, "schemas", "ids", id, "versions")
}

func (c *client) GetLatestSchemaMetadata(subject string) (SchemaMetadata, error) {
	return c.latest.getOrFetch(c.ctx, subject, func() (SchemaMetadata, error) {
		return read[SchemaMetadata](c, nil, "subjects", subject, "versions", "latest")
	})
}

func (c *client) GetSchemaMetadata(subject string, version int) (SchemaMetadata, error) {
	return c.GetSchemaMetadataIncludeDeleted(subject, version, false)
}

func (c *client) GetSchemaMetadataIncludeDeleted(
	subject string, version int, deleted bool,
) (SchemaMetadata, error) {
	fetch := func() (SchemaMetadata, error) {
		return read[SchemaMetadata](c, flag("deleted", deleted), "subjects", subject, "versions", version)
	}
	if version < 0 { // The latest version can change, so it is not cached here.
		return fetch()
	}
	return c.versions.getOrFetch(c.ctx, subjectVersionKey{subject, version, deleted}, fetch)
}

func (c *client) GetLatestWithMetadata(
	subject string, metadata map[string]string, deleted bool,
) (SchemaMetadata, error) {
	text, err := json.Marshal(metadata)
	if err != nil {
		return SchemaMetadata{}, err
	}
	key := metadataKey{subject, string(text), deleted}
	return c.latestWith.getOrFetch(c.ctx, key, func() (SchemaMetadata, error) {
		query := flag("deleted", deleted)
		for key, value := range metadata {
			query.Add("key", key)
			query.Add("value", value)
		}
		return read[SchemaMetadata](c, query, "subjects", subject, "metadata")
	})
}

func (c *client) GetAllVersions(subject string) ([]int, error) {
	return read[[]int](c, nil, "subjects", subject, "versions")
}

func (c *client) GetVersion(subject string, schema SchemaInfo, normalize bool) (int, error) {
	return c.GetVersionIncludeDeleted(subject, schema, normalize, false)
}

func (c *client) GetVersionIncludeDeleted(
	subject string, schema SchemaInfo, normalize bool, deleted bool,
) (int, error) {
	key := versionKey{keyOf(subject, &schema), deleted}
	version, err := c.numbers.getOrFetch(c.ctx, key, func() (int, error) {
		response, err := c.find(subject, &schema, normalize, deleted)
		return response.Version, err
	})
	if err != nil {
		return -1, err
	}
	return version, nil
}

// invalidateLatest removes a subject's cached latest version.
func (c *client) invalidateLatest(subject string) {
	c.latest.invalidate(func(key string, _ SchemaMetadata) bool { return key == subject })
	c.latestWith.invalidate(func(key metadataKey, _ SchemaMetadata) bool { return key.subject == subject })
}

// invalidateVersion removes a cached version, or all of the subject's versions if it is 0.
func (c *client) invalidateVersion(subject string, version int) {
	c.invalidateLatest(subject)
	hit := func(of string, number int) bool {
		return of == subject && (version == 0 || number == 0 || number == version)
	}
	c.ids.invalidate(func(k schemaKey, m SchemaMetadata) bool { return hit(k.subject, m.Version) })
	c.numbers.invalidate(func(k versionKey, n int) bool { return hit(k.schema.subject, n) })
	c.versions.invalidate(func(k subjectVersionKey, _ SchemaMetadata) bool { return hit(k.subject, k.version) })
	c.schemas.invalidate(func(k schemaIDKey, _ SchemaInfo) bool { return k.subject == subject })
}

func (c *client) DeleteSubject(subject string, permanent bool) (versions []int, err error) {
	path := internal.Path("subjects", subject)
	err = c.do("DELETE", path, flag("permanent", permanent), nil, &versions)
	c.invalidateVersion(subject, 0)
	return versions, err
}

func (c *client) DeleteSubjectVersion(
	subject string, version int, permanent bool,
) (deleted int, err error) {
	path := internal.Path("subjects", subject, "versions", version)
	err = c.do("DELETE", path, flag("permanent", permanent), nil, &deleted)
	c.invalidateVersion(subject, max(version, 0))
	return deleted, err
}

func (c *client) TestSubjectCompatibility(subject string, schema SchemaInfo) (bool, error) {
	return c.isCompatible(&schema, internal.Path("compatibility", "subjects", subject, "versions"))
}

func (c *client) TestCompatibility(subject string, version int, schema SchemaInfo) (bool, error) {
	return c.isCompatible(&schema, internal.Path("compatibility", "subjects", subject, "versions", version))
}

func (c *client) isCompatible(schema *SchemaInfo, path string) (bool, error) {
	var response struct {
		Fits bool `json:"is_compatible"`
	}
	err := c.do("POST", path, nil, schema, &response)
	return response.Fits, err
}

func (c *client) GetCompatibility(subject string) (Compatibility, error) {
	response, err := read[ServerConfig](c, nil, "config", subject)
	return response.CompatibilityLevel, err
}

func (c *client) UpdateCompatibility(subject string, update Compatibility) (Compatibility, error) {
	response, err := c.UpdateConfig(subject, ServerConfig{CompatibilityUpdate: update})
	return response.CompatibilityUpdate, err
}

func (c *client) GetDefaultCompatibility() (Compatibility, error) {
	response, err := c.GetDefaultConfig()
	return response.CompatibilityLevel, err
}

func (c *client) UpdateDefaultCompatibility(update Compatibility) (Compatibility, error) {
	response, err := c.UpdateDefaultConfig(ServerConfig{CompatibilityUpdate: update})
	return response.CompatibilityUpdate, err
}

func (c *client) GetConfig(subject string, defaultToGlobal bool) (ServerConfig, error) {
	return read[ServerConfig](c, flag("defaultToGlobal", defaultToGlobal), "config", subject)
}

func (c *client) UpdateConfig(subject string, update ServerConfig) (response ServerConfig, err error) {
	err = c.do("PUT", internal.Path("config", subject), nil, &update, &response)
	return response, err
}

func (c *client) GetDefaultConfig() (ServerConfig, error) {
	return read[ServerConfig](c, nil, "config")
}

func (c *client) UpdateDefaultConfig(update ServerConfig) (response ServerConfig, err error) {
	err = c.do("PUT", internal.Path("config"), nil, &update, &response)
	return response, err
}

func (c *client) CreateAssociation(
	association AssociationCreateOrUpdateRequest,
) (response AssociationResponse, err error) {
	err = c.do("POST", internal.Path("associations"), nil, &association, &response)
	return response, err
}

func (c *client) CreateOrUpdateAssociation(
	association AssociationCreateOrUpdateRequest,
) (response AssociationResponse, err error) {
	path := internal.Path("associations", "resources", association.ResourceID)
	err = c.do("PUT", path, nil, &association, &response)
	return response, err
}

// filter builds the query for associations, omitting empty arguments.
func filter(resourceType string, types []string, lifecycle string, offset, limit int) url.Values {
	query := url.Values{}
	for name, value := range map[string]string{"resourceType": resourceType, "lifecycle": lifecycle} {
		if value != "" {
			query.Set(name, value)
		}
	}
	for name, value := range map[string]int{"offset": offset, "limit": limit} {
		if value > 0 {
			query.Set(name, strconv.Itoa(value))
		}
	}
	if len(types) != 0 {
		query["associationType"] = types
	}
	return query
}

func (c *client) GetAssociationsBySubject(
	subject string, resourceType string, associationTypes []string, lifecycle string,
	offset int, limit int,
) ([]Association, error) {
	query := filter(resourceType, associationTypes, lifecycle, offset, limit)
	return read[[]Association](c, query, "associations", "subjects", subject)
}

func (c *client) GetAssociationsByResourceID(
	resourceID string, resourceType string, associationTypes []string, lifecycle string,
	offset int, limit int,
) ([]Association, error) {
	query := filter(resourceType, associationTypes, lifecycle, offset, limit)
	return read[[]Association](c, query, "associations", "resources", resourceID)
}

func (c *client) GetAssociationsByResourceName(
	resourceName string, resourceNamespace string, resourceType string,
	associationTypes []string, lifecycle string, offset int, limit int,
) ([]Association, error) {
	query := filter(resourceType, associationTypes, lifecycle, offset, limit)
	return read[[]Association](c, query, "associations", "resources", resourceNamespace, resourceName)
}

func (c *client) DeleteAssociations(
	resourceID string, resourceType string, associationTypes []string, cascadeLifecycle bool,
) error {
	query := filter(resourceType, associationTypes, "", 0, 0)
	query.Set("cascadeLifecycle", strconv.FormatBool(cascadeLifecycle))
	path := internal.Path("associations", "resources", resourceID)
	return c.do("DELETE", path, query, nil, nil)
}

func (c *client) ClearLatestCaches() error {
	c.latest.clear()
	c.latestWith.clear()
	return nil
}

func (c *client) ClearCaches() error {
	c.ids.clear()
	c.schemas.clear()
	c.numbers.clear()
	c.versions.clear()
	return c.ClearLatestCaches()
}

func (c *client) Close() error {
	c.service.Close()
	return c.ClearCaches()
}
