package main

import (
	"fmt"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
)

// explain prints the devices that match the selector, and when a job would start.
func (v *runCmd) explain(r *runner) error {
	e, err := r.Explain(client.ExplainOptions{Selector: v.Select, MaxRuntime: v.MaxRuntime, Count: int(v.Count), Hosts: int(v.Hosts), Priority: int(v.Priority)})
	if err != nil {
		return err
	}
	if v.Output == table.FormatJSON {
		return table.PrintJSON(r.app.stdout, e, true)
	}
	states := map[string]string{}
	for _, id := range e.Free {
		states[id] = "free"
	}
	for _, id := range describe.FreeButUsedOutside(e) {
		states[id] = "used outside rc"
	}
	fmt.Fprintf(r.app.stdout, "selector: %s\nmatching (%d):\n", e.Selector, len(e.Matching))
	for _, id := range e.Matching {
		fmt.Fprintf(r.app.stdout, "  %s  %s\n", id, human.FirstOf(states[id], "busy"))
	}
	return describe.PrintExplanation(r.app.stdout, e)
}
