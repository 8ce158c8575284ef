package main

import (
	"slices"
	"testing"

	"rcd/cmd/rc/internal/mcp"
)

func TestAgentSubmitsAJobAfterOthers(t *testing.T) {
	t.Parallel()
	tools, c := agentTools(t)
	use(t, tools, tools.Run, mcp.RunArgs{Command: "queue:0", MaxRuntime: "1h", After: []string{"a-7"}, AfterAny: []string{"j-9"}}, "job j-1 is queued")
	c.mu.Lock()
	defer c.mu.Unlock()
	if job := c.jobs[0]; !slices.Equal(job.After, []string{"a-7"}) || !slices.Equal(job.AfterAny, []string{"j-9"}) {
		t.Errorf("after %v, after any %v", job.After, job.AfterAny)
	}
}
