package api

import (
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// object is a JSON object of the document. Its keys are encoded in sorted order.
type object = map[string]any

// allCodes returns the error codes of a route: its own and those common to its kind.
func (r route) allCodes() []command.Code {
	codes := slices.Clone(r.codes)
	if r.plain == nil {
		codes = append(codes, wire.CodeUnauthorized, wire.CodeStoreError)
	}
	if r.role != 0 {
		codes = append(codes, wire.CodeForbidden)
	}
	if r.plain == nil && !r.local {
		codes = append(codes, wire.CodeBadRequest, wire.CodeNoLeader, wire.CodeNotInCluster, wire.CodeHalted, wire.CodeOverloaded)
	}
	if r.readClass() != exempt {
		codes = append(codes, wire.CodeOverloaded)
	}
	if r.write != nil {
		codes = append(codes, wire.CodeBodyTooLarge, wire.CodeOutcomeUnknown)
	}
	if r.write != nil && !r.unlogged {
		codes = append(codes, command.KeyReused, command.InternalInvariant)
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}

// successStatus returns the status of a successful response.
func (r route) successStatus() int {
	if r.status == 0 {
		return http.StatusOK
	}
	return r.status
}

// document returns the OpenAPI document of the routes.
func (s *server) document() object {
	types := &schemas{known: object{}}
	paths := object{}
	for _, r := range s.routes() {
		method, path, _ := strings.Cut(r.pattern, " ")
		path = strings.TrimSuffix(path, "{$}")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path].(object)[strings.ToLower(method)] = r.operation(method, path, types)
	}
	for _, shown := range []any{wire.Error{}, wire.Event{}, wire.JobEvent{}, wire.ClusterEvent{}, wire.EventReset{}} {
		types.of(shown)
	}
	return object{
		"openapi": "3.1.0",
		"info": object{
			"title":   "rc",
			"version": "1",
			"description": "Any controller accepts every request and forwards changes to the leader. A retry " +
				"with the same Idempotency-Key has no further effect. Every response, including errors, identifies its controller in " +
				wire.HeaderInstance + " and " + wire.HeaderNode + ". Times are RFC 3339 in UTC. Ignore unknown fields.",
		},
		"paths":    paths,
		"security": []any{object{"token": []any{}}},
		"components": object{
			"schemas":         types.known,
			"headers":         responseHeaders,
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}},
		},
	}
}

// responseHeaders describes the headers of responses.
var responseHeaders = func() object {
	headers := object{}
	for _, h := range [][3]string{
		{wire.HeaderTieBreaker, "integer", "1 if the controller is a tie-breaker and not the leader. Prefer another controller for data transfers."},
		{wire.HeaderInstance, "string", "A UUID of the controller process, new at each start."},
		{wire.HeaderNode, "string", "The controller that received the request."},
		{wire.HeaderVersion, "string", "The version of that controller."},
		{wire.HeaderControllers, "string", "The addresses of all controllers, separated by commas; only for authenticated callers, and while there is a leader."},
		{wire.HeaderIndex, "integer", "The index of the last log entry that the response reflects."},
		{wire.HeaderLeader, "string", "The leader that confirmed this state."},
		{wire.HeaderAge, "integer", "The maximum age of a stale response, in milliseconds."},
		{wire.HeaderContactAge, "integer", "The age of the heartbeat data of a stale response, in milliseconds."},
		{wire.HeaderLogOffset, "integer", "The offset of the first byte of the body."},
		{wire.HeaderStream, "string", "The ID of a stream without an upgraded connection."},
		{wire.HeaderRequestID, "string", "With outcome_unknown: the Idempotency-Key for a retry."},
		{wire.HeaderWarning, "string", "A part of the request body that was ignored, such as an unknown field; once for each."},
		{"Retry-After", "integer", "The seconds to wait before a retry."},
	} {
		headers[h[0]] = object{"description": h[2], "schema": object{"type": h[1]}}
	}
	return headers
}()

func headerRefs(names ...string) object {
	refs := object{}
	for _, name := range names {
		refs[name] = object{"$ref": "#/components/headers/" + name}
	}
	return refs
}

func (r route) operation(method, path string, types *schemas) object {
	op := object{
		"summary":     r.summary,
		"operationId": operationID(method, path),
		"responses":   r.responses(types),
	}
	if r.plain != nil || r.anonymous {
		op["security"] = []any{}
	} else if r.role == 0 {
		op["description"] = "Requires a join code instead of a token."
	} else if r.role == model.RoleAdmin {
		op["description"] = "Requires a token with the role admin."
	} else if r.role == model.RoleAgent {
		op["description"] = "Requires a token with the role agent or admin."
	} else if r.callers {
		op["description"] = "Accepts a token with the role viewer or caller."
	} else if r.role == model.RoleViewer {
		op["description"] = "Accepts a token with the role viewer."
	}
	if jobTokenRoutes[r.pattern] != 0 {
		roles, _ := op["description"].(string)
		op["description"] = strings.TrimSpace(roles + " Accepts a job token for that job's own resources.")
	}
	parameters := []any{}
	for _, part := range strings.Split(path, "{") {
		if name, _, ok := strings.Cut(part, "}"); ok {
			parameters = append(parameters, object{"name": name, "in": "path", "required": true, "schema": object{"type": "string"}})
		}
	}
	for _, p := range r.query {
		parameters = append(parameters, object{"name": p.name, "in": "query", "description": p.text, "schema": types.of(p.kind)})
	}
	if r.write != nil && !r.unlogged {
		parameters = append(parameters, object{
			"name": wire.HeaderRequestID, "in": "header", "schema": object{"type": "string", "maxLength": command.MaxRequestID},
			"description": "A unique key for this request. Retries with the same key have no further effect; a different request with it is rejected.",
		})
	}
	if r.write != nil && r.request != nil {
		parameters = append(parameters, object{
			"name": wire.HeaderStrict, "in": "header", "schema": object{"type": "string"},
			"description": "With any value, such as 1: refuse a body with an unknown field, instead of ignoring it with a warning.",
		})
	}
	if path == pathEvents {
		parameters = append(parameters, object{
			"name": "Last-Event-ID", "in": "header", "schema": object{"type": "string", "maxLength": longestEventID},
			"description": "Continue after this event.",
		})
	}
	if len(parameters) > 0 {
		op["parameters"] = parameters
	}
	if media, ok := r.request.(contentType); ok {
		op["requestBody"] = object{"required": true, "content": object{string(media): object{"schema": object{"type": "string", "format": "binary"}}}}
	} else if r.request != nil {
		op["requestBody"] = object{"required": !r.optional, "content": object{"application/json": object{"schema": types.of(r.request)}}}
	}
	return op
}

// operationID returns the name of an operation, such as getDevicesIdDescribe.
func operationID(method, path string) string {
	id := strings.ToLower(method)
	words := strings.FieldsFunc(strings.TrimPrefix(path, "/v1"), func(c rune) bool { return strings.ContainsRune("/{}:.", c) })
	if len(words) == 0 {
		words = []string{"page"}
	}
	for _, word := range words {
		id += strings.ToUpper(word[:1]) + word[1:]
	}
	return id
}

func (r route) responses(types *schemas) object {
	success := object{"description": http.StatusText(r.successStatus())}
	if r.plain == nil {
		success["headers"] = headerRefs(wire.HeaderIndex, wire.HeaderLeader)
	}
	if r.write != nil {
		success["headers"] = headerRefs(wire.HeaderIndex, wire.HeaderLeader, wire.HeaderWarning)
	}
	switch body := r.response.(type) {
	case nil:
	case contentType:
		media, _, _ := strings.Cut(string(body), ";")
		kind := "string"
		if media == "application/json" { // this document
			kind = "object"
		}
		success["content"] = object{media: object{"schema": object{"type": kind}}}
	default:
		success["content"] = object{"application/json": object{"schema": types.of(body)}}
		if r.request != nil && reflect.TypeOf(r.request).Kind() == reflect.Struct { // see withWarnings
			types.known[reflect.TypeOf(body).Name()].(object)["properties"].(object)["warnings"] = object{
				"type": "array", "items": object{"type": "string"}, "description": "In the response to a change: the values of " + wire.HeaderWarning + ".",
			}
		}
	}
	responses := object{strconv.Itoa(r.successStatus()): success}
	byStatus := map[int][]string{}
	for _, code := range r.allCodes() {
		status := statusOf(string(code))
		byStatus[status] = append(byStatus[status], string(code))
	}
	if r.status == http.StatusSwitchingProtocols {
		byStatus[http.StatusUpgradeRequired] = []string{wire.CodeBadRequest}
		responses[strconv.Itoa(http.StatusOK)] = object{
			"description": "The same frames without an upgraded connection, for clients that accept this type. Send frames to POST /v1/streams/{id}.",
			"headers":     headerRefs(wire.HeaderStream),
			"content":     object{wire.StreamMediaType: object{"schema": object{"type": "string"}}},
		}
	}
	for status, codes := range byStatus {
		refused := object{
			"description": http.StatusText(status) + ": " + strings.Join(codes, ", "),
			"content": object{"application/json": object{"schema": object{
				"allOf": []any{types.of(wire.Error{}), object{"properties": object{"error": object{"enum": codes}}}},
			}}},
		}
		responses[strconv.Itoa(status)] = refused
	}
	return responses
}

// openapi responds with the document, which the first request generates.
func (s *server) openapi(w http.ResponseWriter, _ *http.Request) {
	_ = s.send(w, reply{status: http.StatusOK, raw: s.openapiText(), contentType: "application/json"})
}

func (s *server) encodeDocument() []byte {
	raw, err := json.MarshalIndent(s.document(), "", " ")
	if err != nil {
		panic("api: encode OpenAPI document: " + err.Error())
	}
	return append(raw, '\n')
}

// schemas generates JSON schemas from Go types. It adds the schema of each struct to known and
// refers to it by name.
type schemas struct{ known object }

// of returns the schema of a value's type.
func (s *schemas) of(value any) object { return s.ofType(reflect.TypeOf(value)) }

func (s *schemas) ofType(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[json.RawMessage]():
		return object{} // any
	case reflect.TypeFor[[]byte]():
		return object{"type": "string", "format": "byte"} // in base64
	case reflect.TypeFor[model.HostList]():
		return s.of([]string{})
	}
	switch t.Kind() {
	case reflect.Pointer:
		return s.ofType(t.Elem()) // always with omitempty: absent, never null
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Int, reflect.Int32, reflect.Int64:
		return object{"type": "integer"}
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "minimum": 0}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice:
		return object{"type": "array", "items": s.ofType(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.ofType(t.Elem())}
	case reflect.Struct:
		return s.ofStruct(t)
	}
	panic("api: no schema for " + t.String())
}

func (s *schemas) ofStruct(t reflect.Type) object {
	ref := object{"$ref": "#/components/schemas/" + t.Name()}
	if s.known[t.Name()] != nil {
		return ref
	}
	properties, required := object{}, []string{}
	s.known[t.Name()] = object{"type": "object", "properties": properties} // before its fields, which may contain the same type
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous || name == "-" || name == "" {
			continue // VisibleFields also returns the fields of embedded structs
		}
		properties[name] = s.ofType(f.Type)
		if !strings.Contains(options, "omitempty") {
			required = append(required, name)
		}
	}
	if len(required) > 0 {
		s.known[t.Name()].(object)["required"] = required
	}
	return ref
}
