package api

import (
	"encoding/json"
	"net/http"
	"net/url"
	"reflect"
	"testing"
	"time"
	"unicode/utf8"

	"rcd/wire"
)

func FuzzParseSince(f *testing.F) {
	for _, text := range []string{"2h", "7d", "2026-03-01", "2026-03-01T12:00:00+01:00", "-1s"} {
		f.Add(text)
	}
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		at, err := parseSince(text, now)
		if err != nil || at.UTC().Year() < 0 || at.UTC().Year() > 9999 {
			return
		}
		if again, err := parseSince(at.UTC().Format(time.RFC3339Nano), now); err != nil || !again.Equal(at) {
			t.Errorf("%q is %v, and then %v, %v", text, at, again, err)
		}
	})
}

func FuzzDecodeBody(f *testing.F) {
	for _, body := range []string{`{"command":["true"],"env":{"A":"b"}}`, `{"command":1}`, `[]`, "\xff"} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var request wire.SubmitRequest
		if decodeBody(body, &request) != nil {
			return
		}
		again, err := json.Marshal(request)
		if err == nil {
			err = decodeBody(again, new(wire.SubmitRequest))
		}
		if err != nil || !utf8.Valid(body) {
			t.Errorf("%q was accepted, and is %s: %v", body, again, err)
		}
	})
}

func FuzzAQueryIsInRangeOrABadRequest(f *testing.F) {
	for _, text := range []string{
		"index=7&wait=90min&stale=yes", "limit=200&state=Failed&hold=j-4", "kinds=jobs,+Devices&consistency=stale",
		"kind=allocate&job=j-1&since=2h", "limit=0&wait=24:00&kinds=x&kind=x&stale=x&cursor=%ff", "wait=-1s&index=%2B1",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := &http.Request{URL: &url.URL{RawQuery: text}}
		wait, waitErr := parseWait(r)
		if waitErr == nil && (wait.wait < 0 || wait.wait > maxWait || wait.set != (wait.index > 0)) {
			t.Errorf("%q waits as %+v", text, wait)
		}
		_, filter, jobsErr := parseJobs(r)
		if jobsErr == nil && (filter.Limit < 1 || filter.Limit > maxJobs) {
			t.Errorf("%q lists %d jobs", text, filter.Limit)
		}
		topics, topicsErr := parseTopics(r)
		if topicsErr == nil && len(topics) == 0 {
			t.Errorf("%q selects no events", text)
		}
		q := queryOf(r)
		if d := q.duration("wait", time.Hour, 0); q.err == nil && (d < 0 || d > time.Hour) {
			t.Errorf("%q is the duration %v", text, d)
		}
		_, staleErr := parseStale(r)
		_, _, logErr := parseLogFilter(queryOf(r))
		for _, err := range []error{waitErr, jobsErr, topicsErr, q.err, staleErr, logErr} {
			if err != nil && reflect.TypeOf(err) != reflect.TypeOf(badRequest("")) {
				t.Errorf("%q fails with %T: %v", text, err, err)
			}
		}
	})
}
