package mcp

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/wire"
)

func TestAnAgentChoosesWhatHappensAfterAStopOrAFailure(t *testing.T) {
	tools, api := arrayTools(t)
	in := EndArgs{Requeue: new(true), Preemptible: new(true)}
	answer(t, tools, tools.Run, RunArgs{Command: "train {seed}", MaxRuntime: "1h", EndArgs: in, ArrayArgs: ArrayArgs{Each: []string{"seed=0-1"}}})
	if job := api.requests[0].Job; !job.Requeue || !job.Preemptible || job.KeepSeconds != 0 {
		t.Errorf("run: %+v", job)
	}
	for keep, want := range map[string]string{"15m": "15m0s", "0": "0s"} {
		again, err := AgainArgs{Job: "j-1", EndArgs: EndArgs{Requeue: new(false), Keep: keep}}.changes()
		if err != nil {
			t.Fatal(err)
		}
		if c := again.Changes; c.Requeue == nil || *c.Requeue || c.Preemptible != nil || c.Keep.String() != want {
			t.Errorf("again: %+v", c)
		}
	}
	if _, err := tools.Run(t.Context(), RunArgs{Command: "train", MaxRuntime: "1h", EndArgs: EndArgs{Keep: "soon"}}, nil); err == nil {
		t.Error("keep is not checked")
	}
}

func TestAnAgentRequestsDefaultRetriesUnlessTheProjectSetsThem(t *testing.T) {
	dir := t.TempDir()
	const file = "profiles: {once: {retries: 0}, long: {requeue: true}}"
	if err := os.WriteFile(filepath.Join(dir, ".rc.yaml"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	tools, _ := arrayTools(t)
	for _, each := range []struct {
		end     EndArgs
		profile string
		want    bool
	}{
		{EndArgs{Preemptible: new(true)}, "", true},
		{EndArgs{Requeue: new(true)}, "", true},
		{EndArgs{}, "long", true},
		{EndArgs{Preemptible: new(true)}, "once", false},
		{EndArgs{}, "", false},
	} {
		in := RunArgs{Command: "train", MaxRuntime: "1h", Sync: dir, EndArgs: each.end, ProjectArgs: ProjectArgs{Profile: each.profile}}
		p, err := tools.plan(in)
		if err != nil {
			t.Fatal(err)
		}
		if o, err := p.submitOptions(in, p.placement(in.PlaceArgs)); err != nil || o.Survive != each.want {
			t.Errorf("%+v: Survive is %t, with error %v", each, o.Survive, err)
		}
	}
}

func TestAnAgentIsAdvisedToResumeAfterAFaultOfTheHost(t *testing.T) {
	view := wire.JobView{Job: wire.Job{ID: "j-1", State: "lost", Origin: "host"}}
	if text := nextSteps(&view, false).String(); strings.Contains(text, "resume") {
		t.Errorf("without files: %s", text)
	}
	view.Job.Work = &wire.Work{Hosts: []string{"box"}}
	if text := nextSteps(&view, false).String(); !strings.Contains(text, `"job":"j-1","resume":true`) {
		t.Errorf("with files: %s", text)
	}
}
