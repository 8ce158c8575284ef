package mcp

import (
	"cmp"
	"maps"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// ProjectArgs choose what a job takes from the file .rc.yaml that belongs to the argument sync.
type ProjectArgs struct {
	Profile string   `json:"profile,omitempty" jsonschema:"Profile to apply over the defaults in the project's .rc.yaml. none ignores the file."`
	Without []string `json:"without,omitempty" jsonschema:".rc.yaml keys to ignore, such as image."`
	VolumeArgs
}

// VolumeArgs mount host directories into a job, as --volume does.
type VolumeArgs struct {
	Volume []string `json:"volume,omitempty" jsonschema:"Host directories to mount in sync: PATH=[HOST:]DIR[:ro|:outputs]. PATH= omits one."`
}

// plan is a job with the options of the arguments and of the file of the project.
type plan struct {
	project.Request
	report   *project.Report // nil if no file applies
	warnings string          // lines for the end of a message
}

// plan merges the arguments of run with the file of the project. It does not check the combination.
func (t *Tools) plan(in RunArgs) (*plan, error) {
	maxRuntime, badTime := timeArg("max_runtime", in.MaxRuntime)
	memory, badMemory := in.memory()
	vram, badVRAM := vramArg(in.VRAM)
	end, badEnd := in.withEnd(client.SubmitOptions{})
	if err := cmp.Or(badTime, badMemory, badVRAM, badEnd, in.checkFiles(in.Sync)); err != nil {
		return nil, err
	}
	p := &plan{Request: project.Request{
		Dir: in.Sync, Profile: in.Profile, Without: in.Without, Env: in.Env, VolumeFlags: in.Volume, Tool: true, Listed: t.secrets.names,
		In: in.In != "", Device: in.Device != "", Slot: model.IsSlot(in.Device), Each: in.isArray(), NoResults: in.NoResults != nil && *in.NoResults,
		Options: project.Options{
			Sync: in.Sync, Results: in.Results, Fetch: in.Fetch != nil && *in.Fetch, GPUs: in.GPUs, Select: in.Select, VRAM: vram, Memory: memory, CPUs: in.CPUs, Image: in.Image, Pull: in.Pull,
			MaxRuntime: maxRuntime, Requeue: end.Requeue, Preemptible: end.Preemptible, Keep: end.Keep, Mirror: in.Mirror != nil && *in.Mirror,
		},
	}}
	if in.Setup != nil {
		p.Setup, p.Zero = *in.Setup, append(p.Zero, "setup")
	}
	if in.LocalPackages != nil {
		p.LocalPackages, p.Zero = *in.LocalPackages, append(p.Zero, "local-packages")
	}
	if p.LocalPackages && in.Sync == "" {
		return nil, &failure.Usage{Text: "local_packages requires a project directory; add the argument sync"}
	}
	if in.NoGPU {
		p.GPUs = joboption.NoGPUs
	}
	for key, given := range map[string]bool{"requeue": in.Requeue != nil, "preemptible": in.Preemptible != nil, "keep": in.Keep != "", "vram": in.VRAM != "", "fetch": in.Fetch != nil, "mirror": in.Mirror != nil} {
		if given {
			p.Zero = append(p.Zero, key)
		}
	}
	report, warnings, err := p.Apply(t.conf)
	for _, text := range warnings {
		p.warnings += "\nWarning: " + textfmt.Line(text)
	}
	if names := job.UnmaskedSecrets(p.Env, t.secrets.names); names != nil {
		p.warnings += "\nWarning: " + textfmt.Line(job.UnmaskedText(names)+"; the user can pass it with rc mcp --secret "+strings.Join(names, ","))
	}
	p.report = report
	return p, err
}

// placement returns the devices of the job, before Complete.
func (p *plan) placement(in PlaceArgs) job.Placement {
	place := in.placement()
	place.Select, place.Count, place.VRAM, place.Image = p.Select, p.Count, p.VRAM, p.Image
	if in.GPUs == 0 && !in.NoGPU {
		place.GPUs, place.NoGPU = max(p.GPUs, 0), p.GPUs == joboption.NoGPUs
	}
	return place
}

// submitOptions returns the job without the secrets of the server, and without the names to notify.
func (p *plan) submitOptions(in RunArgs, place job.Placement) (client.SubmitOptions, error) {
	in.Image, in.Pull, in.Results = p.Image, p.Pull, p.Results
	return in.withResults(in.with(client.SubmitOptions{
		Name: in.Name, Command: []string{"bash", "-c", in.Command}, Cwd: in.Cwd, Env: p.env(),
		DeviceID: place.Device, Selector: place.Select, Count: place.Count, Hosts: p.Hosts, Hold: in.In,
		NoGPU: place.NoGPU, MemoryBytes: p.Memory, CPUs: p.CPUs, VRAMBytes: p.VRAM,
		MaxRuntime: p.MaxRuntime, Priority: p.Priority, After: in.After, AfterAny: in.AfterAny,
		Retries: p.Retries, Requeue: p.Requeue, Preemptible: p.Preemptible, Keep: p.Keep, Merge: p.Merge,
		Setup: p.Setup, Rebuild: in.Rebuild, Survive: (p.Requeue || p.Preemptible) && !p.report.Sets("retries"),
	}))
}

// env returns the variables of the job, without the secrets of the server.
func (p *plan) env() map[string]string {
	if p.GraceSignal == "" {
		return p.Env
	}
	env := map[string]string{model.GraceSignalEnv: p.GraceSignal}
	maps.Copy(env, p.Env)
	return env
}

// lines returns what the file has added and the warnings about it, for the end of a message.
func (p *plan) lines() string {
	if p.report == nil {
		return p.warnings
	}
	return "\nProject: " + p.report.Line() + p.warnings
}

// explanation returns each value with its origin, in whole lines.
func (p *plan) explanation() string {
	var text strings.Builder
	if p.report != nil {
		_ = p.report.Print(&text) // a builder does not fail
	}
	return text.String()
}
