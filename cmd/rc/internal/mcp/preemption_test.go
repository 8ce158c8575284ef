package mcp

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/internal/auth/login"
	"rcd/wire"
)

func TestTheStateOfAJobShowsItsPreemption(t *testing.T) {
	now := time.Now()
	for want, p := range map[string]*wire.Preemption{
		"it is preemptible":             nil,
		"to be preempted for j-9 at":    {For: "j-9", SignalAt: &now},
		"being preempted for j-9, and":  {For: "j-9"},
		"being preempted, and then ret": {},
	} {
		job := wire.Job{ID: "j-1", State: "running", StartedAt: &now, MaxRuntimeSeconds: 3600, Preemptible: true, Preemption: p}
		if got := StateOf(&wire.JobView{Job: job}); !strings.Contains(got, want) || strings.Contains(got, "ends by") != (p == nil) {
			t.Errorf("want %q, and the time limit only without a preemption: %s", want, got)
		}
	}
}

func TestAnAgentLearnsHowToGetKeptAndPreemptibleDevices(t *testing.T) {
	now := time.Now()
	bodies := map[string]any{
		"/v1/jobs/j-101": wire.JobView{Job: wire.Job{ID: "j-101", State: "failed", KeepSeconds: 900, KeptBy: "j-102"}},
		"/v1/jobs/j-102": wire.JobView{Job: wire.Job{ID: "j-102", Kind: "hold", State: "running", HeldAfter: "j-101"}},
		"/v1/jobs/j-103": wire.JobView{Job: wire.Job{ID: "j-103", State: "running", StartedAt: &now, MaxRuntimeSeconds: 7200}},
		"/v1/ps":         wire.JobRows{},

		"/v1/devices/box:gpu0/describe": wire.Describe{DeviceView: wire.DeviceView{JobID: "j-103", Preemptible: true}},
		"/v1/devices/box:gpu1/describe": wire.Describe{DeviceView: wire.DeviceView{JobID: "j-103", Preemptible: true, ClaimedFor: "j-104"}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set(wire.HeaderInstance, "1")
		w.Header().Set(wire.HeaderVersion, "0.11.0")
		if body, known := bodies[r.URL.Path]; !known {
			http.NotFound(w, r)
		} else if err := json.NewEncoder(w).Encode(body); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	conf := login.Config{Controllers: []string{server.URL}, Token: "secret", Submitter: "ann"}
	tools := New(t.Context(), config.Config{Config: conf, Env: os.Getenv}, time.Now)
	defer tools.Close()
	for _, id := range []string{"j-101", "j-102"} {
		answer(t, tools, tools.Output, OutputArgs{Job: id}, `again {"job":"j-101"}`, `"in":"j-102"`, `stop {"job":"j-102"}`)
	}
	for device, want := range map[string]string{"box:gpu0": "its job can be preempted by a regular job", "box:gpu1": "j-104 gets it next"} {
		answer(t, tools, tools.preview, previewArgs{PlaceArgs: PlaceArgs{Device: device}}, device+": "+want, "\n    Run a job: run {", "\n    Reserve a GPU: hold {")
	}
}

func TestAnAgentGetsOnlyAdviceThatItsToolsCanFollow(t *testing.T) {
	got := adviceLines(&wire.Explain{JobID: "j-1", Advice: []wire.Advice{{MaxRuntimeSeconds: 7200, KeepsPlace: true}, {Hosts: 2}, {Count: 6, WaitSeconds: 1200}}})
	if strings.Count(got, "\n") != 2 || !strings.Contains(got, `change {"job":"j-1","max_runtime":"2h"}`) || !strings.Contains(got, `"gpus":6 it would start in 20 min`) {
		t.Error(got)
	}
	if got := adviceLines(&wire.Explain{Advice: []wire.Advice{{VRAMBytes: 19 << 30}}}); !strings.Contains(got, `"vram":"19G" it would start now, if`) {
		t.Error(got)
	}
}

func TestTheAdviceAfterAFailedStartIsToCorrectTheService(t *testing.T) {
	failed := wire.Job{ID: "j-2", Service: "llm", KeptBy: "j-3"}
	hold := wire.Job{ID: "j-3", State: "running", HeldAfter: "j-2", HeldFor: "llm"}
	for _, text := range []string{keptText(&failed).String(), nextSteps(&wire.JobView{Job: hold}, false).String()} {
		if !strings.Contains(text, "rc service set llm") || strings.Contains(text, "again") {
			t.Errorf("the advice is %q", text)
		}
	}
}
