package mcp

import "testing"

func TestAnAgentChoosesWhatHappensAfterAStopOrAFailure(t *testing.T) {
	tools, api := arrayTools(t)
	in := EndArgs{Requeue: new(true), Preemptible: new(true)}
	answer(t, tools, tools.Run, RunArgs{Command: "train", MaxRuntime: "1h", EndArgs: in, ArrayArgs: ArrayArgs{Each: []string{"seed=0-1"}}})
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
