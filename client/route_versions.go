package client

import (
	"net/http"
	"path"
	"strings"
)

// routeVersions lists the routes that each version added, as patterns for path.Match.
var routeVersions = []struct {
	version string
	routes  []string
}{
	{"0.2", []string{
		"GET /v1/audit", "GET /v1/backup", "POST /v1/backup/parts", "POST /v1/backup/restore",
		"GET /v1/ca", "POST /v1/ca/rotate", "GET /v1/hosts", "POST /v1/hosts/*/drain",
		"POST /v1/hosts/*/undrain", "POST /v1/jobs/*/files", "GET /v1/jobs/*/gpus",
		"POST /v1/join", "DELETE /v1/members/*", "POST /v1/members/*/lead", "GET /v1/queue",
		"GET /v1/quotas", "POST /v1/quotas", "GET /v1/status", "POST /v1/streams/*",
		"GET /v1/timeline", "GET /v1/tokens", "POST /v1/tokens", "DELETE /v1/tokens/*",
		"GET /v1/usage", "GET /v1/why/*",
	}},
	{"0.3", []string{
		"POST /v1/arrays", "GET /v1/arrays/*", "POST /v1/arrays/*/again",
		"POST /v1/arrays/*/change", "POST /v1/arrays/*/kill", "GET /v1/arrays/*/members",
		"POST /v1/bundles", "PUT /v1/bundles/*/objects/*", "POST /v1/bundles/*/store",
		"POST /v1/jobs/*/again", "GET /v1/jobs/*/bundle/*", "POST /v1/jobs/*/change",
		"GET /v1/jobs/*/gpus/history", "POST /v1/jobs/*/requeue", "GET /v1/leader",
		"GET /v1/members/*/removal", "GET /v1/ps", "POST /v1/racks/*/drain",
		"POST /v1/racks/*/undrain", "POST /v1/raft/snapshot",
	}},
	{"0.4", []string{
		"GET /v1/jobs/*/layers", "GET /v1/jobs/*/results", "POST /v1/jobs/*/results",
		"GET /v1/jobs/*/results/size", "GET /v1/jobs/*/results/*/*", "GET /v1/jobs/*/save",
		"POST /v1/jobs/*/save", "POST /v1/jobs/*/uploads", "PUT /v1/jobs/*/uploads/*/objects/*",
		"POST /v1/jobs/*/uploads/*/store", "GET /v1/services", "DELETE /v1/services/*",
		"GET /v1/services/*", "PUT /v1/services/*", "POST /v1/services/*/start",
		"POST /v1/services/*/stop",
	}},
	{"0.5", []string{
		"PUT /v1/ca", "GET /v1/groups", "DELETE /v1/groups/*", "PATCH /v1/groups/*",
		"GET /v1/hosts/*/results", "GET /v1/jobs/*/fetch", "POST /v1/jobs/*/results/release",
		"GET /v1/jobs/*/served", "POST /v1/services/*/change",
	}},
	{"0.6", []string{
		"GET /v1/debug/profile", "POST /v1/jobs/*/results/delete",
	}},
	{"0.7", []string{
		"GET /v1/issuers", "DELETE /v1/issuers/*", "PUT /v1/issuers/*", "GET /v1/people",
		"PATCH /v1/people/*", "GET /v1/sign-in/*", "POST /v1/sign-in/*",
	}},
	{"0.8", []string{
		"POST /v1/jobs/*/results/fetched", "DELETE /v1/sign-in",
	}},
	{"0.9", []string{
		"POST /v1/hosts/*/volumes/delete", "GET /v1/storage", "POST /v1/volumes:list",
	}},
	{"0.10", []string{
		"POST /v1/hosts/*/volumes/audit", "GET /v1/volumes:uses",
	}},
}

// versionWith returns the first version whose controllers serve a request, or "" if it is unknown.
func versionWith(req *http.Request) string {
	if req == nil {
		return ""
	}
	_, rest, _ := strings.Cut(req.URL.EscapedPath(), "/v1/")
	for _, added := range routeVersions {
		for _, route := range added.routes {
			if ok, _ := path.Match(route, req.Method+" /v1/"+rest); ok { // the patterns are valid
				return added.version
			}
		}
	}
	return ""
}
