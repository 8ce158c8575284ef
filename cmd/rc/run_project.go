package main

import (
	"fmt"
	"maps"
	"os"
	"slices"

	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// volumeFlag is the flag of rc run, rc again and rc service set that mounts volumes.
type volumeFlag struct {
	Volume []string `placeholder:"PATH=DIR" sep:"none" help:"Mount a host directory into the project: PATH=[HOST,...:]DIR[:ro|:outputs]. PATH= alone skips that .rc.yaml volume. Repeatable."`
}

// projectFlags choose what rc run takes from .rc.yaml.
type projectFlags struct {
	Profile string   `placeholder:"NAME" help:"Use this profile from .rc.yaml; 'none' ignores the file."`
	Without []string `placeholder:"KEY" help:"Ignore these .rc.yaml keys, e.g. image,secret."`
	volumeFlag

	volumes model.Volumes       // set by useProject
	sources volumeentry.Sources // of volumes
	project *project.Report     // set by useProject; nil if no file applies
	// declinesPackages is true if a flag or the file has turned local-packages off.
	declinesPackages bool
	// defaultImage: only the defaults of the file can name a program. A bare rc run must not start what a
	// repository chooses.
	defaultImage bool
}

// useProject completes the flags and their variables from the file of the project, and returns all variables.
// It names what the file sends, also with -o json.
func (v *runCmd) useProject(a *app, env map[string]string) (map[string]string, error) {
	if v.exec {
		return env, nil
	}
	dir, _ := os.Getwd() // a directory that was deleted has no file
	r := project.Request{
		Dir: dir, Profile: v.Profile, Without: v.Without, Options: v.options(),
		Zero: slices.DeleteFunc(project.Keys(), func(key string) bool { return !a.given(key) }),
		Cwd:  v.Cwd, Env: env, Secrets: v.Secret, VolumeFlags: v.Volume,
		In: v.In != "", Device: v.Device != "", Slot: model.IsSlot(v.Device), TTY: v.TTY, Each: v.Each != nil, NoResults: v.NoResults,
		Detach: v.Detach, From: v.From != nil,
		Service: v.service != nil, YieldAfter: v.service != nil && v.service.Options.YieldAfter > 0,
		Stdin: !v.NoStdin && !v.Detach && v.Each == nil && term.StdinIsData(),
	}
	report, warnings, err := r.Apply(a.conf)
	for _, text := range warnings {
		_, _ = fmt.Fprintf(a.stderr, "rc: warning: %s\n", a.layOut(a.stderr, suggest.Text(text)))
	}
	ordinaryRun := a.outcome == nil && !v.Explain && v.service == nil
	a.routine.on = (r.Mirror || r.Interactive) && a.speaksToPerson() && ordinaryRun
	v.volumes, v.sources = r.Volumes, r.VolumeSources
	v.declinesPackages = r.Declines("local-packages")
	if report == nil {
		v.Sync, v.Fetch, v.Mirror = r.Sync, r.Fetch, r.Mirror
		v.Setup = r.Setup // --local-packages may have supplied one
		return env, err
	}
	a.routine.quiet = r.Mirror || r.Interactive
	if !v.Explain { // it prints the whole report, and sends nothing
		a.announceProject(report, &r)
	}
	v.setOptions(r.Options)
	maps.Copy(a.variableFiles, report.SecretFiles)
	v.project, v.Cwd, v.Secret = report, r.Cwd, r.Secrets
	v.defaultImage = v.Profile == "" && v.Entrypoint == nil && !a.given("image")
	return r.Env, nil
}

// announceProject prints what the user should know about the project file before a submission.
func (a *app) announceProject(report *project.Report, r *project.Request) {
	// The file may come from a clone, and its setup can read the job's variables and secrets.
	exposed := slices.Concat(slices.Sorted(maps.Keys(r.Env)), r.Secrets)
	showSetup := false
	if r.Setup != "" && len(exposed) > 0 {
		showSetup = markShown(append([]string{report.File, r.Setup}, exposed...))
	}
	line, notable := report.Notice(r.Without, showSetup)
	switch {
	case a.routine.quiet && !notable:
	case a.routine.on:
		a.logRoutine(line)
	default:
		_, _ = fmt.Fprintf(a.stderr, "rc: %s\n", line)
	}
}

// projectSecretFile is job.Again.ProjectFile. It uses the defaults, because a job does not record its profile.
func (a *app) projectSecretFile(name string) string {
	dir, _ := os.Getwd()
	report, _, _ := (&project.Request{Dir: dir}).Apply(a.conf) // rc again reports the missing secret
	if report == nil {
		return ""
	}
	return report.SecretFiles[name]
}

// options returns the flags that are keys of the file.
func (v *runCmd) options() project.Options {
	return project.Options{
		Sync: v.Sync, Setup: v.Setup, LocalPackages: v.LocalPackages, Results: v.Results, Fetch: v.Fetch, EnvFiles: v.EnvFile,
		GPUs: int(v.GPUs), Count: int(v.Count), Select: v.Select, VRAM: int64(v.VRAM), Memory: int64(v.Mem), CPUs: int(v.CPUs), Hosts: int(v.Hosts),
		Image: v.Image, Pull: v.Pull, MaxRuntime: v.MaxRuntime, GraceSignal: string(v.GraceSignal),
		Retries: v.Retries, Requeue: v.Requeue, Preemptible: v.Preemptible, Keep: v.Keep,
		Priority: int(v.Priority), Notify: string(v.Notify), Merge: v.Merge, Mirror: v.Mirror, MirrorHome: v.MirrorHome, Interactive: v.Interactive,
	}
}

// setOptions is the reverse of options. The files with variables have been read.
func (v *runCmd) setOptions(o project.Options) {
	v.Sync, v.Results, v.Fetch = o.Sync, o.Results, o.Fetch
	v.placementFlags = placementFlags{Select: o.Select, GPUs: gpuCount(o.GPUs), Count: amount(o.Count), VRAM: vramSize(o.VRAM), Mem: memorySize(o.Memory), CPUs: amount(o.CPUs)}
	v.Hosts, v.Retries = amount(o.Hosts), o.Retries
	v.Image, v.Pull = o.Image, o.Pull
	v.MaxRuntime, v.GraceSignal = o.MaxRuntime, graceSignal(o.GraceSignal)
	v.endFlags = endFlags{Requeue: o.Requeue, Preemptible: o.Preemptible, Keep: o.Keep}
	v.Priority, v.Notify = priority(o.Priority), recipients(o.Notify)
	v.Merge, v.Setup = o.Merge, o.Setup
	v.Mirror, v.Interactive = o.Mirror, o.Interactive
	v.MirrorHome = o.MirrorHome
	v.LocalPackages = o.LocalPackages
}

// explainsNothing reports whether --explain has only devices to show, which --in and --device name already.
func (v *runCmd) explainsNothing() bool { return v.Explain && v.Sync == "" && v.project == nil }
