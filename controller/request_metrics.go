package controller

import (
	"net/http"
	"regexp"
	"strings"

	"rcd/web"
	"rcd/wire"
)

// measured counts the requests of clients to the API and the dashboard. Forwarded requests use another
// handler, so only the controller that the client has contacted counts them. Calls of services have
// their own metrics.
func (c *Controller) measured(api http.Handler) http.Handler {
	// The dashboard's own requests to the API count too, because those are what the limits reject.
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

// longRoutes matches the patterns of routes that respond with JSON only after files have been transferred or
// processed.
var longRoutes = regexp.MustCompile(`/(bundles|uploads|save|streams|tty|backup|restore|snapshot|volumes)\b`)

// waitsByDesign reports whether the duration of a request says nothing about the load of the controller.
func waitsByDesign(r *http.Request) bool {
	if r.URL.RawQuery != "" {
		if query := r.URL.Query(); query.Has("index") || query.Has("term") { // a long poll
			return true
		}
	}
	return longRoutes.MatchString(r.Pattern)
}
