package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/mcp"
	"rcd/model"
	"rcd/wire"
)

// dividedCluster serves a cluster with two parts of box:gpu1, and a device without a GPU. If
// wholeGiB is not 0, it also has box:gpu0 with that much memory. It accepts only jobs for the device
// without a GPU.
func dividedCluster(t *testing.T, wholeGiB int64) (*app, *client.Client) {
	t.Helper()
	parts := []string{"box:gpu1-1of2", "box:gpu1-2of2"}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/whoami", func(w http.ResponseWriter, _ *http.Request) { reply(w, http.StatusOK, struct{}{}) })
	mux.HandleFunc("GET /v1/devices", func(w http.ResponseWriter, r *http.Request) {
		all := []wire.DeviceView{{Device: wire.Device{ID: "box:gpu0"}}}
		for _, id := range parts {
			all = append(all, wire.DeviceView{Device: wire.Device{ID: id}, PartOf: "box:gpu1"})
		}
		reply(w, http.StatusOK, slices.DeleteFunc(all, func(d wire.DeviceView) bool { return !strings.HasPrefix(d.Device.ID, r.FormValue("prefix")) }))
	})
	mux.HandleFunc("GET /v1/explain", func(w http.ResponseWriter, r *http.Request) {
		e := wire.Explain{Availability: map[string]wire.Availability{"box:gpu0": wire.DeviceBusy}}
		e.VRAMBytes, _ = strconv.ParseInt(r.FormValue("vram_bytes"), 10, 64) // 0 without the parameter
		if e.VRAMBytes == 0 {
			e.Parts = parts
		}
		if wholeGiB > 0 && e.VRAMBytes <= wholeGiB<<30 {
			e.Matching, e.Tolerating = []string{"box:gpu0"}, []string{"box:gpu0"}
		}
		reply(w, http.StatusOK, e)
	})
	mux.HandleFunc("POST /v1/jobs", func(w http.ResponseWriter, r *http.Request) {
		var in wire.SubmitRequest
		if json.NewDecoder(r.Body).Decode(&in) == nil && in.Selector == "!vram" {
			reply(w, http.StatusCreated, wire.Job{ID: "j-1", DeviceID: "box:fpga"})
			return
		}
		refuse(w, http.StatusBadRequest, failure.CodeNoMatch, "only parts match; add --vram")
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { // the client would retry a plain 404
		refuse(w, http.StatusBadRequest, wire.CodeBadRequest, "the test does not serve this")
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return &app{ctx: t.Context(), stderr: io.Discard}, c
}

func TestAJobForAGPUNeverGetsAnotherDeviceBecauseAllGPUsAreDivided(t *testing.T) {
	a, c := dividedCluster(t, 0)
	r := a.runner(c, "")
	r.AnyGPU = true
	err := r.Submit(client.SubmitOptions{Selector: describe.GPULabel, Submitter: "ann", Command: []string{"train"}})
	if !failure.HasCode(err, failure.CodeNoMatch) || !strings.Contains(err.Error(), "--vram") {
		t.Errorf("job %+v, error %v; want the cluster's refusal", r.Job, err)
	}
}

func TestListingsIncludePartsUnlessTheSelectorMeansAWholeGPU(t *testing.T) {
	a, c := dividedCluster(t, 80)
	for text, want := range map[string]int{"host=box": 3, "host=box,vram>=10G": 1} {
		if devices, _, err := a.cluster(c).MatchingDevices(a.ctx, text, false, client.Since{}); err != nil || len(devices) != want {
			t.Errorf("%s: %d devices, error %v; want %d", text, len(devices), err, want)
		}
	}
	if _, err := a.cluster(c).ResolveDevice(a.ctx, "box:gpu1"); failure.CodeOf(err) != failure.ExitNotFound || !strings.Contains(err.Error(), "box:gpu1-1of2") {
		t.Errorf("the ID of a divided GPU: error %v, want one that names a part", err)
	}
}

func TestStatusCountsPartsApartFromWholeGPUs(t *testing.T) {
	parts := wire.DeviceCounts{Total: 4, Free: 3, Busy: 1}
	for want, whole := range map[string]wire.DeviceCounts{
		"0 of 2 free, 2 busy; 3 of 4 GPU parts free, 1 busy": {Total: 2, Busy: 2},
		"3 of 4 GPU parts free, 1 busy":                      {},
	} {
		if got := describe.DeviceLine(&wire.Status{Divided: &wire.DividedCounts{Whole: whole, Parts: parts}}, time.Now()); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestDescribeShowsTheTimeLimitOfADevice(t *testing.T) {
	var out strings.Builder
	if err := describe.PrintDevice(&out, &wire.Describe{MaxRuntimeSeconds: 1800}, time.Now(), false); err != nil || !strings.Contains(out.String(), "30m") {
		t.Errorf("output %q, error %v; want the limit of 30m", out.String(), err)
	}
}

func TestAJobThatOutgrewItsPartIsAdvisedASizeThatExists(t *testing.T) {
	for _, c := range []struct {
		name, selector    string
		wholeGiB, peakGiB int64
		want              string
	}{
		{"twice the part", "vram", 80, 20, "rc again j-7 --vram 38G"},
		{"more than it used", "vram", 80, 50, "rc again j-7 --vram 51G"},
		{"any larger size", "vram", 24, 20, "rc again j-7 --vram 21G"},
		{"a part by name", "", 80, 20, "rc again j-7 --vram 38G --select vram"},
		{"no larger device", "vram", 16, 20, ""},
		{"host memory", "vram", 80, 5, ""},
	} {
		a, api := dividedCluster(t, c.wholeGiB)
		j := &wire.Job{
			ID: "j-7", State: model.JobFailed.String(), Code: model.EndOutOfMemory.String(), StartedAt: new(time.Now()),
			DeviceID: "box:gpu1-1of2", Selector: c.selector, VRAMBytes: 10 << 30,
			Cards: []wire.Card{{Count: 1, MemoryGiB: 19, Part: true}}, Used: &wire.Used{PeakGPUBytes: uint64(c.peakGiB << 30)},
		}
		if got := a.hints(api).AdviseCard(a.ctx, j).String(); !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAgentStatesItsGPUMemory(t *testing.T) {
	t.Parallel()
	tools, _ := agentTools(t)
	place := mcp.PlaceArgs{VRAM: "10G"}
	use(t, tools, tools.Run, mcp.RunArgs{PlaceArgs: place, Command: "after:0", MaxRuntime: "1h"})
	use(t, tools, tools.Hold, mcp.HoldArgs{PlaceArgs: place, TTL: "1h", Reason: "test", Keep: true})
	for _, id := range []string{"j-1", "j-2"} {
		use(t, tools, tools.Status, mcp.StatusArgs{ID: id}, "10G of GPU memory")
	}
	for _, bad := range []mcp.PlaceArgs{{VRAM: "10"}, {VRAM: "10G", NoGPU: true}} {
		if _, err := tools.Run(t.Context(), mcp.RunArgs{PlaceArgs: bad, Command: "after:0", MaxRuntime: "1h"}, func(string) {}); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
}
