package schemaregistry

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/wellhead-io/wellhead/go/schemaregistry/rest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %#v\nwant %#v", got, want)
	}
}

// fakeRegistry starts a server with a fixed response, and returns its URL and request log.
func fakeRegistry(t *testing.T, status int, response string) (url string, requests func() []string) {
	var mu sync.Mutex
	var seen []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		seen = append(seen, strings.TrimSpace(r.Method+" "+r.URL.RequestURI()+" "+string(body)))
		mu.Unlock()
		w.WriteHeader(status)
		fmt.Fprint(w, response)
	}))
	t.Cleanup(server.Close)
	return server.URL, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return append([]string{}, seen...)
	}
}

// refusingURL holds a port without listening on it. Another test could take a closed server's port.
func refusingURL(t *testing.T) string {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	must(t, err)
	t.Cleanup(func() { syscall.Close(fd) })
	must(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	name, err := syscall.Getsockname(fd)
	must(t, err)
	return fmt.Sprintf("http://127.0.0.1:%d", name.(*syscall.SockaddrInet4).Port)
}

func clientOf(t *testing.T, conf *Config) Client {
	t.Helper()
	conf.RetriesWaitMs, conf.RetriesMaxWaitMs = 0, 0
	c, err := NewClient(conf)
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

// Checks each method's HTTP request and decoded result.
func TestRequestsAndResponses(t *testing.T) {
	schema := SchemaInfo{Schema: `"int"`}
	known := SchemaMetadata{SchemaInfo: schema, ID: 3, GUID: "g", Subject: "a/b", Version: 2}
	const one = `{"id":3,"guid":"g","subject":"a/b","version":2,"schema":"\"int\"","new":"?"}`
	const posted = `{"schema":"\"int\""}`
	request := AssociationCreateOrUpdateRequest{
		ResourceID: "1", Associations: []AssociationCreateOrUpdateInfo{{Subject: "s", Normalize: true}},
	}
	both := func(values ...any) []any { return values }
	for _, test := range []struct {
		answer, asks string
		call         func(Client) (any, error)
		want         any
	}{
		{`["."]`, "GET /contexts", func(c Client) (any, error) { return c.GetAllContexts() },
			[]string{"."}},
		{`["s"]`, "GET /subjects", func(c Client) (any, error) { return c.GetAllSubjects() },
			[]string{"s"}},
		{one, "POST /subjects/a%2Fb/versions?normalize=true " + posted,
			func(c Client) (any, error) { return c.Register("a/b", schema, true) }, 3},
		{`{"id":3}`, "POST /subjects/a%2Fb/versions?normalize=false " + posted,
			func(c Client) (any, error) { return c.RegisterFullResponse("a/b", schema, false) },
			SchemaMetadata{SchemaInfo: schema, ID: 3, Subject: "a/b"}},
		{one, "POST /subjects/a%2Fb?deleted=false&normalize=true " + posted,
			func(c Client) (any, error) { return c.GetIDFullResponse("a/b", schema, true) }, known},
		{one, "POST /subjects/a%2Fb?deleted=true&normalize=false " + posted,
			func(c Client) (any, error) {
				return c.GetVersionIncludeDeleted("a/b", schema, false, true)
			}, 2},
		{one, "GET /schemas/ids/3?subject=a%2Fb",
			func(c Client) (any, error) { return c.GetBySubjectAndID("a/b", 3) }, schema},
		{one, "GET /schemas/ids/3", func(c Client) (any, error) { return c.GetBySubjectAndID("", 3) },
			schema},
		{one, "GET /schemas/guids/g", func(c Client) (any, error) { return c.GetByGUID("g") }, schema},
		{`[{"subject":"s","version":1}]`, "GET /schemas/ids/3/versions",
			func(c Client) (any, error) { return c.GetSubjectsAndVersionsByID(3) },
			[]SubjectAndVersion{{"s", 1}}},
		{one, "GET /subjects/a%2Fb/versions/latest",
			func(c Client) (any, error) { return c.GetLatestSchemaMetadata("a/b") }, known},
		{one, "GET /subjects/a%2Fb/versions/2?deleted=true",
			func(c Client) (any, error) {
				return c.GetSchemaMetadataIncludeDeleted("a/b", 2, true)
			}, known},
		{one, "GET /subjects/a%2Fb/metadata?deleted=false&key=k&value=v+%26",
			func(c Client) (any, error) {
				return c.GetLatestWithMetadata("a/b", map[string]string{"k": "v &"}, false)
			}, known},
		{`[1,2]`, "GET /subjects/s/versions",
			func(c Client) (any, error) { return c.GetAllVersions("s") },
			[]int{1, 2}},
		{`[1,2]`, "DELETE /subjects/s?permanent=true",
			func(c Client) (any, error) { return c.DeleteSubject("s", true) }, []int{1, 2}},
		{`2`, "DELETE /subjects/s/versions/2?permanent=false",
			func(c Client) (any, error) { return c.DeleteSubjectVersion("s", 2, false) }, 2},
		{`{"is_compatible":true}`, "POST /compatibility/subjects/s/versions " + posted,
			func(c Client) (any, error) { return c.TestSubjectCompatibility("s", schema) }, true},
		{`{"is_compatible":false}`, "POST /compatibility/subjects/s/versions/2 " + posted,
			func(c Client) (any, error) { return c.TestCompatibility("s", 2, schema) }, false},
		{`{"compatibilityLevel":"FULL"}`, "GET /config/s?defaultToGlobal=false",
			func(c Client) (any, error) { return c.GetConfig("s", false) },
			ServerConfig{CompatibilityLevel: Full}},
		{`{"compatibilityLevel":"FULL"}`, "GET /config/s",
			func(c Client) (any, error) { return c.GetCompatibility("s") }, Compatibility(Full)},
		{`{"compatibility":"NONE"}`, `PUT /config/s {"compatibility":"NONE"}`,
			func(c Client) (any, error) { return c.UpdateCompatibility("s", None) }, Compatibility(None)},
		{`{"compatibilityLevel":"NONE"}`, "GET /config",
			func(c Client) (any, error) { return c.GetDefaultCompatibility() }, Compatibility(None)},
		{`{"compatibility":"FORWARD"}`, `PUT /config {"compatibility":"FORWARD"}`,
			func(c Client) (any, error) { return c.UpdateDefaultCompatibility(Forward) },
			Compatibility(Forward)},
		{`{"resourceId":"1"}`,
			`POST /associations {"resourceId":"1","associations":[{"subject":"s","normalize":true}]}`,
			func(c Client) (any, error) { return c.CreateAssociation(request) },
			AssociationResponse{ResourceID: "1"}},
		{`{"resourceId":"1"}`, `PUT /associations/resources/1 ` +
			`{"resourceId":"1","associations":[{"subject":"s","normalize":true}]}`,
			func(c Client) (any, error) { return c.CreateOrUpdateAssociation(request) },
			AssociationResponse{ResourceID: "1"}},
		{`[{"subject":"s"}]`, "GET /associations/subjects/s?limit=5&offset=2",
			func(c Client) (any, error) { return c.GetAssociationsBySubject("s", "", nil, "", 2, 5) },
			[]Association{{Subject: "s"}}},
		{`[]`, "GET /associations/resources/-/t?associationType=key&associationType=value&" +
			"resourceType=topic",
			func(c Client) (any, error) {
				return c.GetAssociationsByResourceName("t", "-", "topic", []string{"key", "value"}, "", 0, -1)
			}, []Association{}},
		{``, "DELETE /associations/resources/1?cascadeLifecycle=true",
			func(c Client) (any, error) { return both(), c.DeleteAssociations("1", "", nil, true) }, both()},
	} {
		url, requests := fakeRegistry(t, 200, test.answer)
		got, err := test.call(clientOf(t, NewConfig(url+"/")))
		must(t, err)
		equal(t, requests(), []string{test.asks})
		equal(t, got, test.want)
	}
}

func TestRequestThatCompletesAfterACacheMissIsNotRepeated(t *testing.T) {
	responses, err := newResponseCache[string, int](0, 0)
	must(t, err)
	first, _ := responses.join("key")
	_, cached := responses.get("key")
	equal(t, cached, false)
	first.value = 3
	responses.complete("key", first)
	second, mustFetch := responses.join("key")
	if mustFetch {
		t.Fatal("the request would be sent again")
	}
	<-second.done
	equal(t, second.value, 3)
}

func TestImmutableResponsesAreCached(t *testing.T) {
	url, requests := fakeRegistry(t, 200, `{"id":3,"version":1,"schema":"\"int\""}`)
	c := clientOf(t, NewConfig(url))
	schema := SchemaInfo{Schema: `"int"`}
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			if id, err := c.Register("s", schema, false); id != 3 || err != nil {
				t.Errorf("%d, %v", id, err)
			}
		})
	}
	all.Wait()
	equal(t, len(requests()), 1)
	for range 3 {
		_, err := c.GetBySubjectAndID("s", 3)
		must(t, err)
		_, err = c.GetLatestSchemaMetadata("s")
		must(t, err)
		_, err = c.GetVersion("s", schema, false)
		must(t, err)
	}
	equal(t, len(requests()), 4)
	// Registration invalidates the cached latest version, and deletion the cached ID.
	_, err := c.Register("s", SchemaInfo{Schema: `"long"`}, false)
	must(t, err)
	_, err = c.GetLatestSchemaMetadata("s")
	must(t, err)
	equal(t, len(requests()), 6)
	c.(*client).invalidateVersion("s", 0)
	_, err = c.Register("s", schema, false)
	must(t, err)
	equal(t, len(requests()), 7)
}

func TestCacheTTL(t *testing.T) {
	known, err := newResponseCache[string, int](1, time.Hour)
	must(t, err)
	times := 0
	ask := func() (int, error) { times++; return times, nil }
	for range 2 {
		got, err := known.getOrFetch(t.Context(), "a", ask)
		must(t, err)
		equal(t, got, 1)
	}
	known.entries.Put("a", cacheEntry[int]{value: 1, expires: time.Unix(1, 0)})
	got, err := known.getOrFetch(t.Context(), "a", ask)
	must(t, err)
	equal(t, got, 2)
	if _, err = known.getOrFetch(t.Context(), "b", func() (int, error) { return 0, io.EOF }); err != io.EOF {
		t.Fatal(err)
	}
	got, err = known.getOrFetch(t.Context(), "b", ask) // A failure is not remembered.
	must(t, err)
	equal(t, got, 3)
}

func TestErrorResponses(t *testing.T) {
	for _, test := range []struct {
		status       int
		answer, says string
		code         int
	}{
		{404, `{"error_code":40401,"message":"Subject 's' not found."}`, "Subject 's' not found.", 40401},
		{404, "<html>nobody</html>", "is there a schema registry at http://", 404},
		{401, `{"error_code":401,"message":"Unauthorized"}`, "Unauthorized", 401},
		{503, "", "Service Unavailable", 503},
	} {
		url, requests := fakeRegistry(t, test.status, test.answer)
		_, err := clientOf(t, NewConfig(url)).GetAllVersions("s")
		var restErr *rest.Error
		if !errors.As(err, &restErr) || !strings.Contains(err.Error(), test.says) {
			t.Fatal(err)
		}
		equal(t, []int{restErr.Code, restErr.Status}, []int{test.code, test.status})
		attempts := 1
		if test.status == 503 {
			attempts = 4
		}
		equal(t, len(requests()), attempts)
	}
	url, _ := fakeRegistry(t, 200, "hello")
	_, err := clientOf(t, NewConfig(url)).GetAllSubjects()
	if err == nil || !strings.Contains(err.Error(), "is there a schema registry") {
		t.Fatal(err)
	}
}

// An attempt that fails is followed by others, each with the whole body, at every address in turn.
func TestRetries(t *testing.T) {
	var attempts atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var schema SchemaInfo
		if json.NewDecoder(r.Body).Decode(&schema) != nil || schema.Schema != `"int"` {
			t.Errorf("attempt %d has not the whole body", attempts.Load())
		}
		if attempts.Add(1) < 3 {
			w.WriteHeader(500)
			return
		}
		fmt.Fprint(w, `{"id":9}`)
	}))
	defer server.Close()
	down := refusingURL(t)
	c := clientOf(t, NewConfig(down+", "+server.URL))
	id, err := c.Register("s", SchemaInfo{Schema: `"int"`}, false)
	must(t, err)
	equal(t, id, 9)
	equal(t, attempts.Load(), int64(3))

	_, err = clientOf(t, NewConfig(down)).GetAllSubjects()
	if err == nil || !strings.Contains(err.Error(), "cannot reach the schema registry") {
		t.Fatal(err)
	}
}

// Failover has no backoff, and sticks to the URL that responded, even with an error.
func TestFailoverIsSticky(t *testing.T) {
	for _, status := range []int{200, 404} {
		var hungUp atomic.Int64
		dead := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			hungUp.Add(1)
			panic(http.ErrAbortHandler)
		}))
		t.Cleanup(dead.Close)
		live, requests := fakeRegistry(t, status, `{}`)
		spare, spared := fakeRegistry(t, 200, `{}`)
		c := clientWithoutTimeouts(t, NewConfig(dead.URL+","+live+","+spare))
		for id := range 3 {
			equal(t, await(t, fetchAsync(t.Context(), c, id+1)) == nil, status == 200)
		}
		equal(t, []int{int(hungUp.Load()), len(requests()), len(spared())}, []int{1, 3, 0})
	}
}

// customAuth is a custom AuthenticationHeaderProvider.
type customAuth struct{}

func (customAuth) GetAuthenticationHeader() (string, error) { return "Own", nil }
func (customAuth) GetIdentityPoolID() (string, error)       { return "", nil }
func (customAuth) GetLogicalCluster() (string, error)       { return "lsrc-1", nil }

func TestAuthentication(t *testing.T) {
	var got http.Header
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got = r.Header
		fmt.Fprint(w, "[]")
	}))
	defer registry.Close()
	tokens := 0
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tokens++
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"t%d","token_type":"Bearer","expires_in":3600}`, tokens)
	}))
	defer provider.Close()
	with := func(change func(*Config)) *Config {
		conf := NewConfig(registry.URL)
		change(conf)
		return conf
	}
	const basic = "Basic bmFtZTpwYXNz" // name:pass
	for _, test := range []struct {
		conf                *Config
		login, pool, target string
	}{
		{NewConfig(registry.URL), "", "", ""},
		{NewConfigWithBasicAuthentication(registry.URL, "name", "pass"), basic, "", ""},
		{NewConfig(strings.Replace(registry.URL, "//", "//name:pass@", 1)), basic, "", ""},
		{with(func(c *Config) {
			c.BasicAuthCredentialsSource, c.SaslMechanism = "SASL_INHERIT", "PLAIN"
			c.SaslUsername, c.SaslPassword = "name", "pass"
		}), basic, "", ""},
		{NewConfigWithBearerAuthentication(registry.URL, "t", "lsrc-1", "p"), "Bearer t", "p", "lsrc-1"},
		{with(func(c *Config) {
			c.BearerAuthCredentialsSource, c.AuthenticationHeaderProvider = "CUSTOM", customAuth{}
		}), "Own", "", "lsrc-1"},
		{with(func(c *Config) {
			c.BearerAuthCredentialsSource, c.BearerAuthLogicalCluster = "OAUTHBEARER", "lsrc-1"
			c.BearerAuthClientID, c.BearerAuthClientSecret = "id", "secret"
			c.BearerAuthIssuerEndpointURL = provider.URL
		}), "Bearer t1", "", "lsrc-1"},
	} {
		c := clientOf(t, test.conf)
		for range 2 {
			_, err := c.GetAllSubjects()
			must(t, err)
			equal(t, got.Get("Authorization"), test.login)
			equal(t, got.Get("Confluent-Identity-Pool-Id"), test.pool)
			equal(t, got.Get("Target-Sr-Cluster"), test.target)
		}
	}
	equal(t, tokens, 1)
}

func TestWrongProperties(t *testing.T) {
	at := refusingURL(t)
	with := func(change func(*Config)) *Config {
		conf := NewConfig(at)
		change(conf)
		return conf
	}
	for says, conf := range map[string]*Config{
		"NewConfig":       nil,
		"is missing":      NewConfig(""),
		"start with http": NewConfig("127.0.0.1:8081/x"),
		"name:password":   with(func(c *Config) { c.BasicAuthUserInfo = "name" }),
		"only one of": with(func(c *Config) {
			c.BasicAuthCredentialsSource, c.BearerAuthCredentialsSource = "URL", "CUSTOM"
		}),
		"the URL has no":        with(func(c *Config) { c.BasicAuthCredentialsSource = "URL" }),
		"USER_INFO or SASL":     with(func(c *Config) { c.BasicAuthCredentialsSource = "FILE" }),
		"bearer.auth.token":     with(func(c *Config) { c.BearerAuthCredentialsSource = "STATIC_TOKEN" }),
		"bearer.auth.issuer":    with(func(c *Config) { c.BearerAuthCredentialsSource = "OAUTHBEARER" }),
		"there is no Authentic": with(func(c *Config) { c.BearerAuthCredentialsSource = "CUSTOM" }),
		"UAMI is not supported": NewConfigWithUAMIAuthentication(at, "", "", "api://x", "", ""),
		"SslKeyLocation":        with(func(c *Config) { c.SslCertificateLocation = "x.pem" }),
		"SslCaLocation":         with(func(c *Config) { c.SslCaLocation = "/nowhere" }),
		"capacity must be":      with(func(c *Config) { c.CacheCapacity = -1 }),
	} {
		if _, err := NewClient(conf); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v", says, err)
		}
	}
}

func TestTLS(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "[]")
	}))
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	block := &pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}
	must(t, os.WriteFile(ca, pem.EncodeToMemory(block), 0o600))
	for _, test := range []struct {
		ca     string
		trusts bool
		fails  bool
	}{{"", false, true}, {ca, false, false}, {"", true, false}} {
		conf := NewConfig(server.URL)
		conf.SslCaLocation, conf.SslDisableEndpointVerification = test.ca, test.trusts
		conf.MaxRetries = 0
		if _, err := clientOf(t, conf).GetAllSubjects(); (err != nil) != test.fails {
			t.Fatal(test, err)
		}
	}
}

func TestConfigsEqual(t *testing.T) {
	a, b := NewConfig("http://a"), NewConfig("http://a")
	equal(t, ConfigsEqual(a, b), true)
	a.AuthenticationHeaderProvider, b.AuthenticationHeaderProvider = customAuth{}, customAuth{}
	equal(t, ConfigsEqual(a, b), true)
	b.BearerAuthScopes = []string{"x"}
	equal(t, ConfigsEqual(a, b), false)
}

func TestCompatibilityAsText(t *testing.T) {
	var level Compatibility
	must(t, json.Unmarshal([]byte(`"FORWARD"`), &level))
	equal(t, fmt.Sprint(level, " ", Compatibility(99)), "FORWARD Compatibility(99)")
	for _, wrong := range []string{`"forwards"`, `7`, `"`} {
		if json.Unmarshal([]byte(wrong), &level) == nil {
			t.Error(wrong)
		}
	}
}

// The registry in memory gives a schema one id, whatever its subjects, as a real one does.
func TestMemory(t *testing.T) {
	c := clientOf(t, NewConfig("mock://"))
	schema := SchemaInfo{Schema: `"int"`, Metadata: &Metadata{Properties: map[string]string{"v": "1"}}}
	for _, subject := range []string{"b", "a", "a"} {
		id, err := c.Register(subject, schema, false)
		must(t, err)
		equal(t, id, 1)
	}
	subjects, err := c.GetAllSubjects()
	must(t, err)
	equal(t, subjects, []string{"a", "b"})
	found, err := c.GetLatestWithMetadata("a", map[string]string{"v": "1"}, false)
	must(t, err)
	equal(t, []int{found.ID, found.Version}, []int{1, 1})
	_, err = c.GetLatestWithMetadata("a", map[string]string{"v": "2"}, false)
	var restErr *rest.Error
	if !errors.As(err, &restErr) || !restErr.HasStatus(404) {
		t.Fatal(err)
	}
	if _, err := c.TestSubjectCompatibility("a", schema); err == nil {
		t.Fatal("nothing was checked")
	}
}
