package main

import (
	"fmt"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/project"
	"rcd/model"
)

// explain prints the values of .rc.yaml, the files of --sync, the devices that match the selector, and when a job would start.
func (v *runCmd) explain(r *runner, env map[string]string) (err error) {
	var all struct {
		describe.Explanation
		Project *project.Report `json:"project,omitempty"`
	}
	if all.Project = v.project; all.Project != nil && v.Output != table.FormatJSON {
		if err := all.Project.Print(r.app.stdout); err != nil {
			return err
		}
	}
	if v.each != nil {
		r.Members = &client.ArrayOptions{}
	}
	if all.Sync, err = r.ListFiles(client.SubmitOptions{
		From: v.From, DeviceID: v.Device, Selector: v.Select, Count: int(v.Count),
		Setup: v.Setup, Image: v.Image, Cwd: v.Cwd, Env: env, Secrets: v.Secret, Command: v.Command,
	}); err != nil {
		return err
	}
	if all.Sync != nil && v.Output != table.FormatJSON { // also if no controller responds
		if err := all.Sync.Print(r.app.stdout, term.OnTerminal(r.app.stdout)); err != nil {
			return err
		}
	}
	all.Array = v.each.Plan(v.Command, int(v.AtOnce), int(v.MaxFails))
	if all.Array != nil && v.Output != table.FormatJSON {
		fmt.Fprint(r.app.stdout, all.Array)
	}
	if v.Select != "" || v.GPUs == noGPUs && v.Device == "" {
		if r.Client, err = r.app.client(); err != nil {
			return err
		}
		for _, id := range model.SourceIDs(v.From) {
			if !slices.Contains(r.After, id) && !slices.Contains(r.AfterAny, id) {
				r.After = append(r.After, id)
			}
		}
		if all.Explain, err = r.Explain(client.ExplainOptions{
			Selector: v.Select, MaxRuntime: v.MaxRuntime, Count: int(v.Count), Hosts: int(v.Hosts), Priority: int(v.Priority),
			NoGPU: v.GPUs == noGPUs, MemoryBytes: int64(v.Mem), CPUs: int(v.CPUs), VRAMBytes: int64(v.VRAM), Preemptible: v.Preemptible, Secrets: len(v.Secret) > 0, Setup: v.Setup != "",
			Advice: v.each == nil, MinRuntime: job.MinRuntime(env), NeverPreemptible: v.Keep != 0 || v.TTY || !v.NoStdin && !v.Detach && term.StdinIsData(),
		}); err != nil {
			return err
		}
	}
	e := all.Explain
	if v.Output == table.FormatJSON {
		return table.PrintJSON(r.app.stdout, all, true)
	} else if e == nil {
		return nil
	}
	fmt.Fprintf(r.app.stdout, "selector: %s\n", human.FirstOf(e.Selector, "any slot"))
	if e.VRAMBytes != 0 {
		fmt.Fprintf(r.app.stdout, "GPU memory: %s\n", model.FormatMemory(e.VRAMBytes))
	}
	fmt.Fprintf(r.app.stdout, "matching (%d):\n", len(e.Matching))
	state := func(i int) string { return e.Availability[e.Matching[i]].Text() }
	if term.OnTerminal(r.app.stdout) {
		rows := describe.ByText(e.Matching, state)
		for i := range rows {
			rows[i][0] = "  " + rows[i][0]
		}
		if err := table.PrintDetails(r.app.stdout, rows); err != nil {
			return err
		}
	} else { // a script may read the IDs
		for i, id := range e.Matching {
			fmt.Fprintf(r.app.stdout, "  %s  %s\n", id, state(i))
		}
	}
	if err := describe.PrintExplanation(r.app.stdout, e); err != nil {
		return err
	}
	return describe.PrintAdvice(r.app.stdout, e, r.CountFlag)
}
