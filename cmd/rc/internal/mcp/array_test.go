package mcp

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/internal/auth/login"
	"rcd/model"
	"rcd/wire"
)

// arrayAPI is a controller with one array, a-1, of which only the last member fails.
type arrayAPI struct {
	mu       sync.Mutex // guards the fields below
	requests []wire.ArrayRequest
	array    wire.Array
}

func (f *arrayAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set(wire.HeaderInstance, "1")
	w.Header().Set(wire.HeaderVersion, "0.11.0")
	switch r.URL.Path {
	case "/v1/arrays":
		var in wire.ArrayRequest
		_ = json.NewDecoder(r.Body).Decode(&in)
		size := len(in.Each[0].Values)
		f.requests = append(f.requests, in)
		f.array = wire.Array{ID: "a-1", State: wire.ArrayFailed, Axes: []string{in.Each[0].Name}, Size: size, Succeeded: size - 1, Failed: 1, AtOnce: in.AtOnce}
	case "/v1/arrays/a-1/kill":
		f.array.State, f.array.Cancelled, f.array.Running = wire.ArrayCancelled, f.array.Running, 0
	case "/v1/arrays/a-1":
	case "/v1/arrays/a-1/members":
		_ = json.NewEncoder(w).Encode(f.members(r))
		return
	default:
		http.NotFound(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(f.array)
}

func (f *arrayAPI) members(r *http.Request) wire.ArrayMembers {
	q, list := r.URL.Query(), wire.ArrayMembers{Array: f.array}
	from, _ := model.ParseJobID(q.Get("cursor"))
	limit, _ := strconv.Atoi(q.Get("limit"))
	for n := max(int(from), 1); n <= f.array.Size && list.NextCursor == ""; n++ {
		m := wire.ArrayMember{JobID: model.JobID(uint64(n)), Values: []string{strconv.Itoa(n - 1)}, Result: wire.ArraySucceeded, Message: "succeeded",
			StartedAt: new(time.Now()), DurationMS: 2000, LastLine: "acc 0.9"}
		if n == f.array.Size {
			m.Result, m.Message = wire.ArrayFailed, "failed with exit code 3"
		}
		switch {
		case q.Has("result") && q.Get("result") != string(m.Result):
		case len(list.Members) == limit:
			list.NextCursor = m.JobID
		default:
			list.Members = append(list.Members, m)
		}
	}
	return list
}

func arrayTools(t *testing.T) (*Tools, *arrayAPI) {
	api := &arrayAPI{}
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	conf := login.Config{Controllers: []string{server.URL}, Token: "secret", Submitter: "ann@box"}
	tools := New(t.Context(), config.Config{Config: conf, Env: os.Getenv}, time.Now)
	t.Cleanup(tools.Close)
	return tools, api
}

// answer calls a tool, which must succeed with a message that contains some texts.
func answer[In any](t *testing.T, on *Tools, tool func(context.Context, In, func(string)) (*Answer, error), in In, says ...string) *Answer {
	t.Helper()
	a, err := Call(t.Context(), on, tool, in, func(string) {})
	if err != nil {
		t.Fatalf("%+v: %v", in, err)
	}
	for _, text := range says {
		if !strings.Contains(a.Message, text) {
			t.Errorf("%+v: the message lacks %q:\n%s", in, text, a.Message)
		}
	}
	return a
}

func TestAnAgentRunsReadsAndStopsAnArray(t *testing.T) {
	tools, api := arrayTools(t)
	run := RunArgs{Command: "train {seed} {Seed}", MaxRuntime: "1h", ArrayArgs: ArrayArgs{Each: []string{"seed=0-9999"}, AtOnce: 4, MaxFails: 2}}
	a := answer(t, tools, tools.Run, run, "array a-1 has ended: 9999 succeeded, 1 failed", `output {"job":"a-1","result":"failed"}`, "did you mean {seed}")
	if in := api.requests[0]; in.AtOnce != 4 || in.MaxFails != 2 || in.Job.MaxRuntimeSeconds != 3600 {
		t.Errorf("request %.200v", in)
	}
	if a.Job != "a-1" || !a.Ended || len(a.Output) > DefaultOutput || !strings.HasPrefix(a.Output, "j-1 seed=0: succeeded, 2s | acc 0.9\n") ||
		int(a.NextOffset) != strings.Count(a.Output, "\n") {
		t.Errorf("%.500v", a)
	}
	if more := answer(t, tools, tools.Output, OutputArgs{Job: "a-1", Offset: a.NextOffset}); !strings.HasPrefix(more.Output, model.JobID(uint64(a.NextOffset+1))+" ") {
		t.Errorf("after %d: %.100s", a.NextOffset, more.Output)
	}
	if a = answer(t, tools, tools.Output, OutputArgs{Job: "a-1", Result: "failed"}); a.Output != "j-10000 seed=9999: failed with exit code 3, 2s | acc 0.9\n" {
		t.Errorf("%+v", a)
	}

	api.mu.Lock()
	api.array.State, api.array.Running, api.array.Succeeded = wire.ArrayRunning, 9999, 0
	api.mu.Unlock()
	answer(t, tools, tools.Status, StatusArgs{ID: "a-1"}, "9999 running", "4 at once", `stop {"job":"a-1"}`)
	if a = answer(t, tools, tools.Stop, StopArgs{Job: "a-1"}, "9999 cancelled"); !a.Ended {
		t.Errorf("%+v", a)
	}
}

func TestTheToolRunReadsNoFileOfValues(t *testing.T) {
	tools, api := arrayTools(t)
	file := filepath.Join(t.TempDir(), "values")
	if err := os.WriteFile(file, []byte("private\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, in := range map[string]RunArgs{
		"cannot read files":   {ArrayArgs: ArrayArgs{Each: []string{"x= @" + file}}},
		"table argument":      {ArrayArgs: ArrayArgs{Each: []string{"@" + file}}},
		"only one line":       {ArrayArgs: ArrayArgs{Table: file}},
		"table: line 3":       {ArrayArgs: ArrayArgs{Table: "x,y\n1,2\n3\n"}},
		"has no name":         {ArrayArgs: ArrayArgs{Each: []string{"0-9"}}},
		"require each":        {ArrayArgs: ArrayArgs{AtOnce: 2}},
		"with in":             {ArrayArgs: ArrayArgs{Each: []string{"x=1"}}, In: "j-1"},
		"not in cwd":          {ArrayArgs: ArrayArgs{Each: []string{"x=1"}}, Cwd: "/runs/{x}"},
		`"env":{"LR":"{lr}"}`: {ArrayArgs: ArrayArgs{Each: []string{"x=1,2", "lr=1,2"}}},
		"10000":               {ArrayArgs: ArrayArgs{Each: []string{"x=0-100", "y=0-99"}}},
	} {
		in.Command, in.MaxRuntime = "echo {x}", "1h"
		if _, err := Call(t.Context(), tools, tools.Run, in, func(string) {}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: error %v, want %q", in, err, want)
		}
	}
	if len(api.requests) > 0 {
		t.Errorf("requests %+v", api.requests)
	}
	answer(t, tools, tools.Run, RunArgs{Command: "echo {x}", MaxRuntime: "1h", ArrayArgs: ArrayArgs{Each: []string{"x=a;b,c"}}}, `write "$RC_EACH_X"`)
}

func TestAnAgentPassesATableAsText(t *testing.T) {
	tools, api := arrayTools(t)
	run := RunArgs{Command: "train {lr} {f} {s}", MaxRuntime: "1h", ArrayArgs: ArrayArgs{Table: "lr,f\n1,-x\n2,\n", Each: []string{"s=range(3)"}}}
	answer(t, tools, tools.Run, run, "s=0-2")
	want := []wire.Axis{{Name: "lr", Values: []string{"1", "2"}, Table: 1}, {Name: "f", Values: []string{"-x", ""}, Table: 1, OmitEmpty: true}, {Name: "s", Values: []string{"range(3)"}}}
	if got := api.requests[0].Each; !reflect.DeepEqual(got, want) {
		t.Errorf("axes %+v", got)
	}
}
