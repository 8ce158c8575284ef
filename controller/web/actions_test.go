package web

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"rcd/wire"
)

// limitedJob is the time limit of j-1, which can only grow, as in the lease table.
type limitedJob struct {
	mu      sync.Mutex // guards seconds
	seconds int64
}

func (l *limitedJob) limit() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seconds
}

func (l *limitedJob) extend(r *http.Request) (code string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var in wire.ExtendRequest
	if json.NewDecoder(r.Body).Decode(&in) != nil || in.MaxRuntimeSeconds <= l.seconds {
		return codeNotExtendable
	}
	l.seconds = in.MaxRuntimeSeconds
	return ""
}

func withLimitedJob(t *testing.T, seconds int64) (*limitedJob, *browser) {
	job := &limitedJob{seconds: seconds}
	api := &fakeAPI{bodies: lab(1, 1, 1), change: job.extend}
	api.bodies["/v1/jobs/j-1"] = func(url.Values) any {
		return wire.JobView{Job: wire.Job{ID: "j-1", Kind: "job", State: "running", Submitter: "ann", MaxRuntimeSeconds: job.limit()}}
	}
	return job, open(t, api, false)
}

func TestARepeatedExtensionAddsItsTimeOnce(t *testing.T) {
	job, b := withLimitedJob(t, 7200)
	b.shows("/jobs/j-1", 200, `name="limit" value="7200"`, "limit of 2 h")
	click := func() {
		if status, page := b.post("/jobs/j-1/extend", url.Values{"limit": {"7200"}, "hours": {"1.1"}}); status != 200 {
			t.Errorf("status %d, want the job's page\n%s", status, page)
		}
	}
	var overlapping sync.WaitGroup
	overlapping.Go(click)
	overlapping.Go(click)
	overlapping.Wait()
	click()
	if got := job.limit(); got != 11160 {
		t.Errorf("the limit is %d s, want 11160", got)
	}
	b.shows("/jobs/j-1", 200, `name="limit" value="11160"`)
}

func TestAnExtensionWithoutEffectIsReported(t *testing.T) {
	job, b := withLimitedJob(t, 7200)
	for form, want := range map[string]int{
		"limit=1800&hours=1":          409, // somebody has added more meanwhile
		"hours=3":                     400,
		"limit=-1&hours=3":            400,
		"limit=9223372036854&hours=1": 400,
		"limit=7200&hours=NaN":        400,
		"limit=7200&hours=0":          400,
	} {
		values, _ := url.ParseQuery(form)
		if status, _ := b.post("/jobs/j-1/extend", values); status != want || job.limit() != 7200 {
			t.Errorf("%s: status %d and a limit of %d s, want %d and 7200 s", form, status, job.limit(), want)
		}
	}
}

func TestARefusalIsShownUnlessTheFormsWorkIsDone(t *testing.T) {
	const notCancellable = "not_cancellable"
	for _, test := range []struct {
		path, code string
		want       int
	}{
		{"/jobs/j-3/kill", notCancellable, 200},
		{"/jobs/j-3/kill", codeNotOwner, 409},
		{"/jobs/j-1/kill", notCancellable, 409},
		{"/jobs/j-4/kill", notCancellable, 200},
		{"/jobs/j-5/kill", notCancellable, 409},
		{"/jobs/j-3/release", codeNotReleasable, 200},
		{"/jobs/j-1/release", codeNotReleasable, 409},
		{"/arrays/a-1/kill", notCancellable, 200},
		{"/arrays/a-1/kill", codeNotOwner, 409},
		{"/devices/box0:gpu0/clear", codeNotCleared, 409},
		{"/devices/box0:gpu1/clear", codeNotCleared, 200},
		{"/devices/box0:gpu2/clear", codeNotCleared, 409},
	} {
		api := &fakeAPI{bodies: lab(1, 3, 1), change: func(*http.Request) string { return test.code }}
		for id, service := range map[string]string{"j-3": "", "j-4": "stopped", "j-5": "restarting"} {
			api.bodies["/v1/jobs/"+id] = wire.JobView{Job: wire.Job{ID: id, Kind: "job", State: "killed", Service: service}}
			api.bodies["/v1/services/"+service] = wire.Service{Name: service, State: service}
		}
		api.bodies["/v1/arrays/a-1/members"] = wire.ArrayMembers{Array: wire.Array{ID: "a-1"}}
		devices := api.bodies["/v1/devices"].([]wire.DeviceView)
		devices[2].Suspect = "three jobs have failed"
		for _, d := range devices {
			api.bodies["/v1/devices/"+d.Device.ID+"/describe"] = wire.Describe{DeviceView: d}
		}
		if status, _ := open(t, api, false).post(test.path, nil); status != test.want {
			t.Errorf("%s, refused with %s: status %d, want %d", test.path, test.code, status, test.want)
		}
	}
}

func TestARepeatedHoldInAClusterWithoutGPUsIsTheSameRequest(t *testing.T) {
	accepted := map[string]string{} // selectors by request ID
	api := &fakeAPI{bodies: lab(1, 1, 1), change: func(r *http.Request) string {
		var in struct{ Selector string }
		_ = json.NewDecoder(r.Body).Decode(&in)
		id := r.Header.Get(wire.HeaderRequestID)
		if earlier, known := accepted[id]; known && earlier != in.Selector {
			return "idempotency_key_reused"
		}
		if in.Selector == anyGPU {
			return "no_matching_device"
		}
		accepted[id] = in.Selector
		return ""
	}}
	b := open(t, api, false)
	b.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for range 2 {
		if status, page := b.post("/holds", url.Values{"request": {"one"}, "hours": {"1"}}); status != http.StatusSeeOther || len(accepted) != 1 {
			t.Errorf("status %d after the requests %v, want the page of one hold\n%s", status, accepted, page)
		}
	}
}

func TestARefusedFormReturnsWithItsInputAndTheMessage(t *testing.T) {
	b := open(t, &fakeAPI{bodies: lab(1, 1, 1), change: func(*http.Request) string { return "limit_exceeded" }}, false)
	for _, tt := range []struct {
		action  string
		form    url.Values
		message string
	}{
		{"/holds", url.Values{"hours": {"3"}, "vram": {"lots"}, "reason": {"profiling"}}, "such as 10G"},
		{"/holds", url.Values{"hours": {"99999"}, "reason": {"profiling"}}, "number of hours"},
		{"/holds", url.Values{"hours": {"3"}, "device": {"box0:gpu0"}}, "the change is refused"},
		{"/jobs/j-1/extend", url.Values{"hours": {"30"}, "limit": {"7200"}}, "the change is refused"},
	} {
		status, page := b.post(tt.action, tt.form)
		wants := []string{tt.message, `action="` + tt.action + `"`}
		for name, values := range tt.form {
			if name == "device" {
				wants = append(wants, "selected>"+values[0])
			} else {
				wants = append(wants, `value="`+values[0]+`"`)
			}
		}
		for _, want := range wants {
			if status/100 != 4 || !strings.Contains(page, want) {
				t.Errorf("%s with %v: status %d, want a refusal with %q", tt.action, tt.form, status, want)
			}
		}
	}
}
