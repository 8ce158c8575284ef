package history

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Call is a request to a service. It is sent once.
type Call struct {
	ID     string        `json:"id"`
	Mark   string        `json:"mark"` // of the jobs of the service, as it was last set
	Call   time.Duration `json:"call"`
	Return time.Duration `json:"return"`
	Status int           `json:"status"` // 0: no response
	// Response is the ID of the job that has responded, or the error.
	Response string `json:"response"`
	// Asleep: the service was sleeping before the request.
	Asleep bool `json:"asleep,omitempty"`
	// Arrivals is how often a program has received the request.
	Arrivals int `json:"arrivals"`
}

// aftermath is the time after a fault in which requests to a service can still fail.
const aftermath = maxOutage

// excusedBy reports whether a fault explains the failure of a request. After the aftermath, only a
// controller that is not ready may refuse it.
func (c Call) excusedBy(f Fault) bool {
	notReady := c.Call <= f.Ready && strings.Contains(c.Response, `"no_leader"`)
	return f.Start <= c.Return && (c.Call <= f.End+aftermath || notReady)
}

// overloaded reports whether a controller rejected the request as overloaded. Clients then send it again.
func (c Call) overloaded() bool {
	return c.Status == http.StatusServiceUnavailable && strings.Contains(c.Response, `"overloaded"`)
}

// checkCalls checks the requests that clients sent to services. No request may be delivered twice
// (law 3). The response must come from a job with the service's latest specification (law 2). A
// request that was rejected as overloaded must not be delivered (law 10). A request may fail only
// because of a fault.
func checkCalls(h *History) (found []Violation) {
	marks := map[string]string{}
	for _, j := range h.Jobs {
		marks[j.ID] = j.Mark
	}
	for _, c := range h.Calls {
		add := func(law int, format string, args ...any) {
			found = append(found, Violation{Law: law, Text: "the request " + c.ID + fmt.Sprintf(format, args...), Steps: []Step{{c.Call, c.Return, "a client sent it to a service"}}})
		}
		ok := c.Status == http.StatusOK
		switch {
		case c.Arrivals > 1 || (ok && c.Arrivals == 0):
			add(3, " has arrived %d times", c.Arrivals)
		case c.overloaded() && c.Arrivals > 0:
			add(10, " has arrived, although it was rejected as overloaded")
		case ok && h.Jobs != nil && marks[c.Response] != c.Mark:
			add(2, " was served by %s, which is not a job of %s", c.Response, c.Mark)
		case !ok && !slices.ContainsFunc(h.Faults, c.excusedBy):
			add(0, " has failed without a fault: status %d: %s", c.Status, c.Response)
		}
	}
	return found
}
