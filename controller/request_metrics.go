package controller

import (
	"net/http"
	"regexp"
	"strings"

	"rcd/controller/web"
	"rcd/wire"
)

// measured wraps the API handler with the dashboard and with request metrics. Requests that a
// follower forwards to the leader use another handler, so only the controller that the client
// contacted counts a request. Requests to users' services are not counted, because they have their
// own metrics.
func (c *Controller) measured(api http.Handler) http.Handler {
	// The API calls that the dashboard makes internally are counted too, because they are subject
	// to the same request limits as a client's.
	all := c.withDashboard(c.measuredIf(web.IsAPI, api))
	isPage := func(path string) bool { return !web.IsAPI(path) && !strings.HasPrefix(path, wire.ServicePrefix) }
	return c.measuredIf(isPage, all)
}

func (c *Controller) measuredIf(counts func(path string) bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if counts(r.URL.Path) {
			c.metrics.requests.Measure(w, r, next, waitsByDesign)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

// longRoutes matches the route patterns whose JSON response is sent only after files have been
// transferred or processed.
var longRoutes = regexp.MustCompile(`/(bundles|uploads|save|streams|tty|backup|restore|snapshot|volumes)\b`)

// waitsByDesign reports whether a request is expected to take long, so that its duration says
// nothing about the controller's load.
func waitsByDesign(r *http.Request) bool {
	if r.URL.RawQuery != "" {
		if query := r.URL.Query(); query.Has("index") || query.Has("term") { // a long poll
			return true
		}
	}
	return longRoutes.MatchString(r.Pattern)
}
