package stored

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

// queueByUser returns a response with its queued jobs grouped by user. The time since a backup counts as waiting,
// so it changes the turns of users. The order of the jobs of each user stays, except that a job with served results
// comes last: it waits for its host, which a new cluster lacks.
func queueByUser(t *testing.T, path, response string) string {
	t.Helper()
	field, ok := map[string]string{"/v1/state": "queued", "/v1/queue": "jobs", wholeQueue: "jobs"}[path]
	if !ok {
		return response
	}
	user := func(element json.RawMessage) string {
		if field == "jobs" {
			element = decode[struct{ Job json.RawMessage }](t, string(element)).Job
		}
		job := decode[wire.Job](t, string(element))
		if isServed(job) {
			return job.Submitter + " without a host"
		}
		return job.Submitter
	}
	fields := decode[map[string]json.RawMessage](t, response)
	jobs := decode[[]json.RawMessage](t, string(fields[field]))
	slices.SortStableFunc(jobs, func(a, b json.RawMessage) int { return strings.Compare(user(a), user(b)) })
	sorted, err := json.Marshal(jobs)
	must(t, err)
	fields[field] = sorted
	text, err := json.Marshal(fields)
	must(t, err)
	return string(text)
}
