package slurm

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// sweepController has the array a-10 from sbatch, whose queued members have the task IDs 1 to 5,000.
type sweepController struct {
	ignoresTasks      bool
	requests, members atomic.Int32
}

// sweepJob returns a member, whose time limit in seconds is its number.
func sweepJob(id string) wire.Job {
	number, _ := model.ParseJobID(id)
	return wire.Job{ID: id, Array: "a-10", State: "queued", MaxRuntimeSeconds: int64(number)}
}

func (c *sweepController) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.requests.Add(1)
	w.Header().Set("Content-Type", "application/json")
	if r.URL.Path == "/v1/jobs" {
		var list wire.JobList
		for n := range uint64(5000) {
			list.Jobs = append(list.Jobs, sweepJob(model.JobID(5009-n)))
		}
		_ = json.NewEncoder(w).Encode(list)
		return
	}
	if id, isJob := strings.CutPrefix(r.URL.Path, "/v1/jobs/"); isJob {
		_ = json.NewEncoder(w).Encode(wire.JobView{Job: sweepJob(id)}) // the client reports a failure
		return
	}
	list := wire.ArrayMembers{Array: wire.Array{ID: "a-10", Size: 5000, Axes: []string{wire.TaskAxis}}}
	tasks, filters := typed.ParseSpans(r.URL.Query().Get("tasks"))
	for i := range 5000 {
		if !filters || c.ignoresTasks || tasks.Has(uint64(i+1)) {
			list.Members = append(list.Members, wire.ArrayMember{
				JobID: model.JobID(uint64(10 + i)), Index: i, Values: []string{strconv.Itoa(i + 1)}, Result: wire.ArrayQueued, State: "queued",
			})
		}
	}
	c.members.Add(int32(len(list.Members)))
	_ = json.NewEncoder(w).Encode(list)
}

func (c *sweepController) connect(t *testing.T) *client.Client {
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	api, err := client.New(client.Options{Controllers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	return api
}

func TestOnlyTheNamedMembersAreDownloaded(t *testing.T) {
	refs, err := parseJobRefs("10_17,10_4999,10_[3-4]")
	if err != nil {
		t.Fatal(err)
	}
	for ignoresTasks, wantMembers := range map[bool]int32{false: 4, true: 5000} {
		c := &sweepController{ignoresTasks: ignoresTasks}
		api := c.connect(t)
		records, err := jobSelection{refs: refs}.records(t.Context(), job.Cluster{Client: api})
		var ids []string
		for _, r := range records {
			ids = append(ids, r.id())
		}
		if got, want := strings.Join(ids, " "), "10_3 10_4 10_17 10_4999"; got != want || err != nil {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
		if c.requests.Load() != 2 || c.members.Load() != wantMembers {
			t.Errorf("%d requests with %d members, want 2 with %d", c.requests.Load(), c.members.Load(), wantMembers)
		}
	}
}

func TestADependencyDownloadsOnlyItsMember(t *testing.T) {
	c := &sweepController{}
	ids, err := jobRef{number: 10, tasks: typed.Spans{{First: 17, Last: 17}}}.resolve(t.Context(), c.connect(t))
	if strings.Join(ids, " ") != "j-26" || err != nil || c.members.Load() != 1 {
		t.Errorf("got %q and %v from %d members, want j-26 from one", ids, err, c.members.Load())
	}
}

func TestTheDetailsOfManyMembersComeFromAList(t *testing.T) {
	for last, wantRequests := range map[uint64]int32{20: 20, 4000: 1} {
		c := &sweepController{}
		api := c.connect(t)
		records, err := jobRecords(t.Context(), api, jobRef{number: 10, tasks: typed.Spans{{First: 1, Last: last}}})
		if err != nil {
			t.Fatal(err)
		}
		c.requests.Store(0)
		if err := addDetails(t.Context(), api, records); err != nil || c.requests.Load() != wantRequests {
			t.Errorf("%d members: %d requests and %v, want %d", last, c.requests.Load(), err, wantRequests)
		}
		for _, r := range records {
			if r.details.limit != time.Duration(r.number)*time.Second {
				t.Fatalf("job %d has the limit %v, want its own", r.number, r.details.limit)
			}
		}
	}
}
