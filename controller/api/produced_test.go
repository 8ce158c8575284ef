package api

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"rcd/internal/testing/tiers"
)

var whole = flag.Bool("api.whole", false, "-test.run selects all tests, so check that they cover the OpenAPI document")

// TestMain checks, after a run of all tests, that they have covered the OpenAPI document: each
// status and code of each operation, and a non-empty value of each response field.
func TestMain(m *testing.M) {
	code := tiers.Run(m)
	if code == 0 && (*whole || everyTestRan()) {
		if holes := produced.holes(theDocument()); len(holes) > 0 {
			fmt.Printf("the OpenAPI document declares what no test of this package has seen:\n  %s\n", strings.Join(holes, "\n  "))
			code = 1
		}
	}
	os.Exit(code)
}

// everyTestRan reports whether no flag has excluded tests.
func everyTestRan() bool {
	for _, name := range []string{"test.run", "test.skip", "test.list", "test.fuzz"} {
		if f := flag.Lookup(name); f != nil && f.Value.String() != "" {
			return false
		}
	}
	return true
}

// produced contains what the responses of all tests contained.
var produced = &collection{seen: map[string]bool{}}

type collection struct {
	mu   sync.Mutex // guards seen
	seen map[string]bool
}

func (c *collection) add(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen[fmt.Sprintf(format, args...)] = true
}

// answer records one response that matches the document.
func (c *collection) answer(method, path string, status int, media string, body []byte) {
	c.add("%s %s %d", method, path, status)
	schema, _ := at(theDocument(), "paths", path, strings.ToLower(method), "responses", strconv.Itoa(status), "content", media, "schema").(object)
	switch {
	case media == "text/event-stream":
		c.events(string(body))
	case media == "application/json" && schema != nil:
		var value any
		if json.Unmarshal(body, &value) != nil {
			return
		}
		if fields, ok := value.(object); ok && status >= http.StatusBadRequest {
			c.add("%s %s %d %v", method, path, status, fields["error"])
		}
		c.fields(schema, value)
	}
}

// events records the messages of a stream.
func (c *collection) events(text string) {
	for line := range strings.Lines(text) {
		data, found := strings.CutPrefix(line, "data: ")
		var event object
		if !found || json.Unmarshal([]byte(data), &event) != nil {
			continue
		}
		of := func(name string) object { return object{"$ref": "#/components/schemas/" + name} }
		c.fields(of("Event"), event)
		switch payload := event["payload"]; event["kind"] {
		case "jobs":
			c.fields(of("JobEvent"), payload)
		case "devices":
			c.fields(object{"items": of("DeviceView")}, payload)
		case "reset":
			c.fields(of("EventReset"), payload)
		default:
			c.fields(of("ClusterEvent"), payload)
		}
	}
}

// fields records the non-empty fields of a value.
func (c *collection) fields(schema object, value any) {
	name := ""
	if ref, ok := schema["$ref"].(string); ok {
		name = ref[strings.LastIndex(ref, "/")+1:]
		schema = at(theDocument(), "components", "schemas", name).(object)
	}
	if all, ok := schema["allOf"].([]any); ok {
		c.fields(all[0].(object), value)
		return
	}
	switch value := value.(type) {
	case object:
		properties, _ := schema["properties"].(object)
		for field, of := range properties {
			if !empty(value[field]) {
				c.add("%s.%s", name, field)
				c.fields(of.(object), value[field])
			}
		}
		if each, ok := schema["additionalProperties"].(object); ok {
			for _, one := range value {
				c.fields(each, one)
			}
		}
	case []any:
		for _, one := range value {
			if items, ok := schema["items"].(object); ok {
				c.fields(items, one)
			}
		}
	}
}

func empty(value any) bool {
	switch value := value.(type) {
	case nil:
		return true
	case string:
		return value == "" || strings.HasPrefix(value, "0001-01-01")
	case float64:
		return value == 0
	case bool:
		return !value
	case []any:
		return len(value) == 0
	case object:
		return len(value) == 0
	}
	return false
}

// unseen lists what no test of this package can cover, with the reason.
var unseen = map[string]string{
	"TokenCreated.issuer":    "only a sign-in creates such a token",
	"TokenCreated.last_used": "a new token has not been used",

	"WaitReason.whole_fleet":         "never set, because jobs_ahead is exact",
	"HostResults.protected":          "never set, because hosts keep all unfetched results",
	"ProtectedResults.bytes":         "see above",
	"ProtectedResults.files":         "see above",
	"Work.on_hosts":                  "set by the client",
	"GET /v1/whoami 500":             "it calls nothing that could fail or panic",
	"GET /v1/whoami 500 store_error": "see above",

	"GET /v1/debug/profile 500":             "it calls nothing of the backend, in which a test could cause a panic",
	"GET /v1/debug/profile 500 store_error": "see above",

	"GET /v1/leader 503":            "TestRequestsForTheLeaderHaveSlotsOfTheirOwn",
	"GET /v1/leader 503 overloaded": "see above",

	"PUT /v1/ca 409":                       "e2e: TestARotatedKeyAddsAController",
	"PUT /v1/ca 409 member_silent":         "see above",
	"POST /v1/ca/rotate 409":               "controller: TestCAIsReplacedWithoutAFailedRequest",
	"POST /v1/ca/rotate 409 member_silent": "see above",

	"GET /v1/jobs/{id}/gpus 504":                 "only if the leader changes while a follower forwards the request",
	"GET /v1/jobs/{id}/gpus 504 outcome_unknown": "see above",

	"GET /v1/jobs/{id}/gpus/history 504":                    "see above",
	"GET /v1/jobs/{id}/gpus/history 504 outcome_unknown":    "see above",
	"GET /v1/jobs/{id}/results/size 504":                    "see above",
	"GET /v1/jobs/{id}/results/size 504 outcome_unknown":    "see above",
	"POST /v1/jobs/{id}/results/delete 504":                 "see above",
	"POST /v1/jobs/{id}/results/delete 504 outcome_unknown": "see above",
	"GET /v1/jobs/{id}/fetch 504":                           "see above",
	"GET /v1/jobs/{id}/fetch 504 outcome_unknown":           "see above",

	listVolumesRoute + " 504":                  "see above",
	listVolumesRoute + " 504 outcome_unknown":  "see above",
	auditClearRoute + " 504":                   "see above",
	auditClearRoute + " 504 outcome_unknown":   "see above",
	deleteVolumeRoute + " 504":                 "see above",
	deleteVolumeRoute + " 504 outcome_unknown": "see above",

	listUnfetchedRoute + " 504":                    "see above",
	listUnfetchedRoute + " 504 outcome_unknown":    "see above",
	deleteUnfetchedRoute + " 504":                  "see above",
	deleteUnfetchedRoute + " 504 outcome_unknown":  "see above",
	unfetchedReceiptRoute + " 504":                 "see above",
	unfetchedReceiptRoute + " 504 outcome_unknown": "see above",

	fetchedPageRoute + " 504":                 "see above",
	fetchedPageRoute + " 504 outcome_unknown": "see above",
	deletePageRoute + " 504":                  "see above",
	deletePageRoute + " 504 outcome_unknown":  "see above",

	fetchedRoute + " 504":                 "see above",
	fetchedRoute + " 504 outcome_unknown": "see above",

	"POST /v1/jobs/{id}/heartbeat 504":                 "only if the leader changes while a follower forwards the request",
	"POST /v1/jobs/{id}/heartbeat 504 outcome_unknown": "see above",
}

// holes returns the parts of the document that no test has covered.
func (c *collection) holes(doc object) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []string
	want := func(what string) {
		switch _, excused := unseen[what]; {
		case !c.seen[what] && !excused:
			all = append(all, what)
		case c.seen[what] && excused:
			all = append(all, what+" is covered: remove it from unseen")
		}
	}
	schemas := map[string]bool{"Event": true, "JobEvent": true, "ClusterEvent": true, "EventReset": true}
	for path, operations := range doc["paths"].(object) {
		for method, op := range operations.(object) {
			for status, response := range op.(object)["responses"].(object) {
				what := strings.ToUpper(method) + " " + path + " " + status
				want(what)
				schema, _ := at(response.(object), "content", "application/json", "schema").(object)
				refers(doc, schema, schemas)
				if declared, ok := schema["allOf"].([]any); ok {
					for _, code := range at(declared[1].(object), "properties", "error", "enum").([]any) {
						want(fmt.Sprintf("%s %v", what, code))
					}
				}
			}
		}
	}
	for name := range schemas {
		for field := range at(doc, "components", "schemas", name, "properties").(object) {
			want(name + "." + field)
		}
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Compare(a, b) })
	return all
}

// refers collects the structs that a schema uses.
func refers(doc, schema object, into map[string]bool) {
	if ref, ok := schema["$ref"].(string); ok {
		name := ref[strings.LastIndex(ref, "/")+1:]
		if into[name] {
			return
		}
		into[name] = true
		schema = at(doc, "components", "schemas", name).(object)
	}
	if all, ok := schema["allOf"].([]any); ok {
		refers(doc, all[0].(object), into)
	}
	for _, key := range []string{"items", "additionalProperties"} {
		if of, ok := schema[key].(object); ok {
			refers(doc, of, into)
		}
	}
	properties, _ := schema["properties"].(object)
	for _, field := range slices.Sorted(maps.Keys(properties)) {
		refers(doc, properties[field].(object), into)
	}
}
