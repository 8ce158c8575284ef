package mcp

import "testing"

func TestAnAgentRunsInAContainer(t *testing.T) {
	tools, api := arrayTools(t)
	in := ContainerArgs{Image: "app", Mounts: []string{"/data:ro"}, Entrypoint: new(""), Pull: "always"}
	answer(t, tools, tools.Run, RunArgs{Command: "train {seed}", MaxRuntime: "1h", ContainerArgs: in, ArrayArgs: ArrayArgs{Each: []string{"seed=0-1"}}})
	if job := api.requests[0].Job; job.Image != "app" || len(job.Mounts) != 1 || job.Entrypoint == nil || job.Pull != "always" || job.Selector != "vram,container" {
		t.Errorf("run: %+v", job)
	}
	again, err := AgainArgs{Job: "j-1", ContainerArgs: ContainerArgs{Pull: "always"}}.changes()
	if err != nil {
		t.Fatal(err)
	}
	if c := again.Changes; c.Pull == nil || c.Image != nil || c.Mounts != nil || c.Entrypoint != nil {
		t.Errorf("again: %+v", c)
	}
}
