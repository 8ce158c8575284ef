package released

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// document is the OpenAPI document. TestTheDocumentIsCurrent in api proves that it is the one which a
// controller generates from its routes.
type document struct {
	Paths      map[string]map[string]operation // by path and method
	Components struct{ Schemas map[string]*schema }
}

type operation struct {
	ID         string `json:"operationId"`
	Parameters []struct {
		Name, In string
		Schema   schema
	}
	RequestBody body
	Responses   map[string]body // by status
}

type body struct {
	Headers map[string]struct{}
	Content map[string]struct{ Schema *schema } // by media type
}

type schema struct {
	Ref                  string `json:"$ref"`
	Type                 string
	Properties           map[string]*schema
	Items                *schema
	AdditionalProperties *schema
	AllOf                []*schema
}

func readDocument(t *tree) (*document, error) {
	text, err := os.ReadFile(filepath.Join(t.dir, "docs/openapi.json"))
	if err != nil {
		return nil, err
	}
	var d document
	return &d, json.Unmarshal(text, &d)
}

// wildcard matches a variable part of a path, whose name clients do not see.
var wildcard = regexp.MustCompile(`\{\w+\}`)

// operations returns the operations by names such as "GET /v1/jobs/{}".
func (d *document) operations() map[string]operation {
	all := map[string]operation{}
	for path, methods := range d.Paths {
		for method, o := range methods {
			all[strings.ToUpper(method)+" "+wildcard.ReplaceAllString(path, "{}")] = o
		}
	}
	return all
}

func isError(status string) bool { return status >= "400" }

// routes returns the routes of the API with their parameters, and the statuses, headers and media
// types of their successful responses.
func routes(t *tree) (names []string, err error) {
	d, err := readDocument(t)
	if err != nil {
		return nil, err
	}
	for route, o := range d.operations() {
		names = append(names, route)
		for _, p := range o.Parameters {
			if p.In != "path" {
				names = append(names, route+" "+p.In+" "+field{p.Name, p.Schema.Type}.String())
			}
		}
		for status, response := range o.Responses {
			if isError(status) {
				continue
			}
			name := route + " response " + status
			names = append(names, name)
			for header := range response.Headers {
				names = append(names, name+" header "+header)
			}
			for mediaType := range response.Content {
				names = append(names, name+" as "+mediaType)
			}
		}
	}
	return names, nil
}

// generatedNames returns the names of schemas and operations, from which generators of clients derive those of
// types and functions.
func generatedNames(t *tree) (names []string, err error) {
	d, err := readDocument(t)
	if err != nil {
		return nil, err
	}
	for name := range d.Components.Schemas {
		names = append(names, "schema "+name)
	}
	for _, o := range d.operations() {
		names = append(names, "operation "+o.ID)
	}
	return names, nil
}

// apiFields returns the fields of the requests, responses and errors of each route.
func apiFields(t *tree) (names []string, err error) {
	d, err := readDocument(t)
	if err != nil {
		return nil, err
	}
	add := func(name string, b body) {
		for _, f := range d.flatten("", b.Content["application/json"].Schema) {
			names = append(names, name+" "+f.String())
		}
	}
	for route, o := range d.operations() {
		add(route+" request", o.RequestBody)
		for status, response := range o.Responses {
			if isError(status) {
				add("error", response) // the same for all routes
			} else {
				add(route+" response", response)
			}
		}
	}
	return names, nil
}

// flatten returns the fields of a schema. path leads to it, through the references in outer.
func (d *document) flatten(path string, s *schema, outer ...string) (all []field) {
	if s == nil || slices.Contains(outer, s.Ref) {
		return nil
	}
	if s.Ref != "" {
		name := strings.TrimPrefix(s.Ref, "#/components/schemas/")
		return d.flatten(path, d.Components.Schemas[name], append(slices.Clip(outer), s.Ref)...)
	}
	if path != "" {
		all = append(all, field{path, cmp.Or(s.Type, "any")})
	}
	for name, property := range s.Properties {
		all = append(all, d.flatten(path+"."+name, property, outer...)...)
	}
	if len(s.AllOf) > 0 { // the others only narrow the first one
		all = append(all, d.flatten(path, s.AllOf[0], outer...)...)
	}
	return slices.Concat(all, d.flatten(path+"[]", s.Items, outer...), d.flatten(path+".*", s.AdditionalProperties, outer...))
}

// routePattern matches a pattern of http.ServeMux with a method.
var routePattern = regexp.MustCompile(`^(GET|POST|PUT|PATCH|DELETE) /\S+$`)

// agentRoutes returns the routes that an agent serves, which are in no document.
func agentRoutes(t *tree) (names []string, err error) {
	for _, text := range texts(t.codeOf(agentPackage)...) {
		if routePattern.MatchString(text) {
			names = append(names, wildcard.ReplaceAllString(text, "{}"))
		}
	}
	return names, nil
}
