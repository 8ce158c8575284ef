package main

import (
	"testing"

	"rcd/cmd/rc/internal/mcp"
)

func TestAgentAsksForASlotMemoryAndCPUs(t *testing.T) {
	t.Parallel()
	tools, _ := agentTools(t)
	place := mcp.PlaceArgs{NoGPU: true, Mem: "8G", CPUs: 4}
	use(t, tools, tools.Run, mcp.RunArgs{PlaceArgs: place, Command: "after:0", MaxRuntime: "1h"})
	use(t, tools, tools.Hold, mcp.HoldArgs{PlaceArgs: place, TTL: "1h", Reason: "test", Keep: true})
	for _, id := range []string{"j-1", "j-2"} {
		use(t, tools, tools.Status, mcp.StatusArgs{ID: id}, "8G of memory", "4 CPUs")
	}
	for _, bad := range []mcp.PlaceArgs{{Mem: "64"}, {NoGPU: true, GPUs: 2}} {
		if _, err := tools.Run(t.Context(), mcp.RunArgs{PlaceArgs: bad, Command: "after:0", MaxRuntime: "1h"}, func(string) {}); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
}
