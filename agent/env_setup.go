package agent

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/agent/config"
	"rcd/agent/setupenv"
	"rcd/agent/shim"
	"rcd/agent/workdir"
	"rcd/model"
	"rcd/wire"
)

// planSetup returns how a job gets the environment of --setup, or nil. A job inside another one gets
// that job's, if it has the same directory and image.
func (a *agent) planSetup(j *job, start *wire.StartJob, as config.Account) (*shim.Setup, error) {
	if start.Kind != model.KindJob || j.directory == "" {
		return nil, nil
	}
	plan := setupenv.Plan{Files: j.directory, Fallback: shim.RCFor(start.Command, a.deps.Exec), OnePipe: start.Merge}
	if start.Setup == "" {
		if j.hold == 0 {
			return nil, nil
		}
		outer, err := shim.Load(a.dirOf(key{j.hold, j.lease}))
		if plan.Store = workdir.StoreOf(j.directory); err != nil || plan.Store == "" || outer.Image != start.Image {
			return nil, nil
		}
		return &shim.Setup{Plan: plan, Program: a.setupProgram(start)}, nil
	}
	pristine := start.Attempt == 0 && len(start.From) == 0 && start.Resume == 0 && start.Mirror == nil
	store, err := a.files.OpenStore(a.ctx, a.workdirOf(start, as), start.Owner, pristine)
	if err != nil {
		return nil, fmt.Errorf("make the directory for environments: %w", err)
	}
	plan.Store, plan.Text, plan.Rebuild, plan.Lease = store, start.Setup, start.Rebuild, start.Lease
	if m := start.Mirror; m != nil {
		plan.Project = cmp.Or(m.Project, m.Path)
	}
	plan.GPU, plan.Secrets, plan.Hosts, plan.Rank = strings.Join(a.gpuLabels(j, "compute_cap", "gfx"), " and "), start.Secrets, start.Hosts, start.Rank
	plan.CUDA, plan.Driver = cmp.Or(a.gpuLabels(j, "cuda")...), cmp.Or(a.gpuLabels(j, "driver")...) // a host has one NVIDIA driver
	return &shim.Setup{Plan: plan, Program: a.setupProgram(start)}, nil
}

// setupProgram returns the program that contains setupenv.Main. An image may lack the C library of rcd,
// and the user of a job cannot reach the shim on the host.
func (a *agent) setupProgram(start *wire.StartJob) string {
	if a.shimAlone != "" && start.Image != "" {
		return a.shimAlone
	}
	return a.deps.Exec
}

// gpuLabels returns the distinct values that the GPUs of a job have for some labels, sorted.
func (a *agent) gpuLabels(j *job, keys ...string) []string {
	var all []string
	for _, d := range a.config.Devices {
		if !a.hasCard(j.devices, d) {
			continue
		}
		labels := a.config.LabelsOf(d)
		for _, l := range a.facts.Detected(d.Name) {
			labels[l.Key] = l.Value
		}
		for _, key := range keys {
			all = append(all, strings.Fields(labels[key])...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// markSetupFailed sets model.Outcome.SetupFailed if a job has exited before its environment was
// complete, and reports whether it has.
func markSetupFailed(j *job, o *model.Outcome) bool {
	spec := j.handle.Spec()
	exitedWithError := o.End == model.EndExited && o.ExitCode != nil && *o.ExitCode != 0
	if spec.Setup == "" || o.Warned || !exitedWithError {
		return false
	}
	o.SetupFailed = workdir.UseOf(spec.Directory).Ready != j.lease
	return o.SetupFailed
}
