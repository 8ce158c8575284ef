package client

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"rcd/wire"
)

func TestAFailedStartOfACopyNamesItsCause(t *testing.T) {
	const fence = "not started: write fence: write /var/lib/rcd/fence: "
	for message, want := range map[string]string{
		fence + "no space left on device; free space on the host's disk": "box2's disk is full",
		fence + "disk quota exceeded":                                    "box2 could not start the copy: the host cannot write to its data directory: write /var/lib/rcd/fence: disk quota exceeded",
		"not started: no account for ann":                                "box2 could not start the copy: no account for ann",
	} {
		end := &wire.Job{DeviceID: "box2:gpu0", Code: "not_started", Message: message}
		if got := endedOnHost("the copy", end, "").Error(); got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}

func TestAnUnknownRouteNamesTheVersionThatHasIt(t *testing.T) {
	for request, want := range map[string]string{
		"POST /v1/volumes:list":            "this request needs controllers of 0.9 or later",
		"POST /rc/v1/jobs/j-1/again":       "this request needs controllers of 0.3 or later",
		"POST /v1/jobs/j-1/results/delete": "this request needs controllers of 0.6 or later",
		"GET /v1/jobs":                     "the controller does not support this request; it may be older than this client",
	} {
		method, target, _ := strings.Cut(request, " ")
		resp := &http.Response{StatusCode: http.StatusNotFound, Header: http.Header{}, Body: io.NopCloser(strings.NewReader("")),
			Request: httptest.NewRequest(method, target, nil)}
		resp.Header.Set(wire.HeaderInstance, "1")
		if got := refusal(&node{url: resp.Request.URL}, resp).Error(); got != "http_404: "+want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}

func TestEveryRouteAfterTheFirstVersionHasItsVersion(t *testing.T) {
	const inFirstVersion = 29 // routes below /v1
	raw, err := os.ReadFile("../docs/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	var document struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(raw, &document); err != nil {
		t.Fatal(err)
	}
	parameter := regexp.MustCompile(`\{\w+\}`)
	var unlisted []string
	for route, methods := range document.Paths {
		for method := range methods {
			req := httptest.NewRequest(strings.ToUpper(method), parameter.ReplaceAllString(route, "x"), nil)
			if strings.HasPrefix(route, "/v1/") && versionWith(req) == "" {
				unlisted = append(unlisted, req.Method+" "+route)
			}
		}
	}
	if len(unlisted) != inFirstVersion {
		t.Errorf("%d routes have no version, want %d; add new ones to routeVersions: %q", len(unlisted), inFirstVersion, unlisted)
	}
}
