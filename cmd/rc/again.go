package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/array"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

type againCmd struct {
	Job    string `arg:"" help:"Full ID of your job or job array, or 'last' for your most recent one."`
	Failed bool   `help:"Rerun only the array members that did not succeed."`
	Sync   string `placeholder:"DIR" help:"Upload this local directory instead of reusing the original job's files."`
	Resume bool   `help:"Start with the original job's result files, such as checkpoints."`
	Saved  bool   `help:"With --resume, use the files stored by the job's last rc save."`
	setupFlags
	resultsFlags
	volumeFlag
	changesFlag

	Device string   `short:"d" placeholder:"DEV" help:"Run on these devices (comma-separated) instead of the original selection."`
	Select string   `placeholder:"SEL" help:"Replace the original device selection with this label selector."`
	GPUs   int      `name:"gpus" placeholder:"N" help:"Request N GPUs on one host, or 0 for a CPU-only job."`
	Count  amount   `placeholder:"N" help:"Request N devices on one host."`
	Hosts  amount   `placeholder:"N" help:"Run a multi-node job on N hosts."`
	VRAM   vramSize `name:"vram" placeholder:"SIZE" help:"Most GPU memory that the job needs, e.g. 10G, or 0 for a whole GPU."`
	Mem    string   `placeholder:"SIZE" help:"Memory requirement and limit for the job, e.g. 64G."`
	CPUs   int      `name:"cpus" placeholder:"N" help:"Require a host with at least N CPUs."`
	In     string   `placeholder:"HOLD" help:"Run inside your hold (GPU reservation), given by hold ID or device."`

	Name        string        `placeholder:"NAME" help:"Job name, for display and filtering in job lists."`
	Cwd         string        `placeholder:"DIR" help:"Working directory on the host, or relative to the synced project."`
	Env         []string      `placeholder:"K[=V]" sep:"none" help:"Add or replace an environment variable; omit =V to use your local value. Repeatable."`
	EnvFile     []string      `placeholder:"FILE" sep:"none" help:"Add or replace environment variables from a .env file; --env takes precedence. Repeatable."`
	Secret      []string      `placeholder:"NAME" help:"Add a secret environment variable; rc also rereads the original job's secrets. Repeatable."`
	Unset       []string      `placeholder:"K" sep:"none" help:"Remove an environment variable. Repeatable."`
	MaxRuntime  time.Duration `placeholder:"D" help:"Kill the job after it runs this long, e.g. 90m."`
	IdleTimeout time.Duration `placeholder:"D" help:"Kill the job if it prints nothing for this long."`
	GraceSignal graceSignal   `placeholder:"S" help:"Signal the job before its time limit: USR1@2m sends SIGUSR1 two minutes early. The flag alone means TERM@30s."`
	Priority    priority      `placeholder:"N" help:"Queue priority from -10 to 10; higher starts sooner."`
	Retries     int           `placeholder:"N" help:"Retry up to N times after a host or device failure. Default: the original job's setting."`
	endFlags
	containerFlags

	Each     []string `placeholder:"NAME=VALUES" sep:"none" help:"Replace the values of array parameter NAME, or use --each @FILE to read parameters from CSV. Repeatable."`
	AtOnce   int      `placeholder:"N" help:"Run at most N array members concurrently."`
	MaxFails int      `placeholder:"N" help:"Cancel the queued array members after N have failed."`

	Timeout     time.Duration `placeholder:"D" help:"Cancel the job if it stays queued this long."`
	NoWait      bool          `help:"Fail immediately if no device is free."`
	NoStdin     bool          `short:"n" help:"Run without a terminal or stdin, even if the original job used them."`
	Merge       bool          `help:"Merge the job's stderr into stdout, preserving the order of writes."`
	Interactive bool          `negatable:"" help:"Allocate a pseudo-terminal if rc runs in a terminal. Default: the original job's setting."`
	As          string        `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	RequestID   string        `placeholder:"ID" help:"Idempotency key: submitting again with this ID returns the existing job."`
	sessionFlags
	NoNotify bool `help:"Disable notifications for the new job."`
	runFormat
	Command []string `arg:"" optional:"" passthrough:"" help:"Command to run instead of the original, after --."`
}

// ifGiven returns the value of a flag, or nil if the command line does not have it.
func ifGiven[T any](a *app, flag string, value T) *T {
	if !a.given(flag) {
		return nil
	}
	return &value
}

// check returns an error for an invalid combination of flags.
func (v *againCmd) check(a *app) error {
	refuse := func(text string) error { return &failure.Usage{Text: text} }
	selects := v.Select != "" || a.given("gpus") || v.Count > 0 || v.Hosts > 1
	hasArrayFlags := v.Failed || v.Each != nil || v.AtOnce != 0 || v.MaxFails != 0 || v.Output == array.FormatCSV
	hasSingleJobFlags := v.In != "" || v.Hosts > 1 || v.NoWait || v.Session
	switch isArray := describe.IsArrayID(v.Job); {
	case !isArray && hasArrayFlags:
		return refuse("--failed, --each, --at-once, --max-fails and -o csv require the ID of an array, such as a-12")
	case isArray && hasSingleJobFlags:
		return refuse("job arrays do not support --in, --hosts, --no-wait or --session")
	case v.Output == array.FormatCSV && v.Detach:
		return refuse("-o csv is for the table at the end, which --detach does not print; use rc describe -o csv later")
	case selects && (v.Device != "" || v.In != ""):
		return refuse("--device and --in cannot be combined with --select, --gpus, --count or --hosts")
	case v.Notify != "" && v.NoNotify:
		return refuse("--notify cannot be combined with --no-notify")
	case len(v.Command) > 0: // a second ID must not become the command
		_, err := a.program(v.Command)
		return cmp.Or(err, refuse(fmt.Sprintf("unexpected argument %.60q; give one ID, and another command after --", v.Command[0])))
	case shellLine(v.withEntrypoint(a.command)) != "":
		return refuse(shellLine(v.withEntrypoint(a.command)))
	}
	return cmp.Or(joboption.CheckLimit("--max-runtime", v.MaxRuntime), joboption.CheckLimit("--idle-timeout", v.IdleTimeout), joboption.CheckLimit("--keep", v.Keep), job.CheckSync(v.Sync))
}

// variables returns the variables that the flags set. It comes before the other checks, whose messages quote the
// command line.
func (v *againCmd) variables(a *app) (map[string]string, error) {
	asTyped := a.typedJob(v.Command, v.Each, v.containerFlags)
	var assignments []string
	if v.Entrypoint == nil {
		assignments = takeAssignments(new([]string), &a.command, nil)
	}
	v.Env = append(v.Env, assignments...)
	env, err := a.fileVariables(v.EnvFile, v.Env)
	if err != nil {
		return nil, err
	}
	for _, name := range v.Unset {
		delete(env, name)
	}
	if env, err = environment(env, v.Env, v.GraceSignal); err != nil {
		return nil, err
	}
	secrets, err := job.TakeSecrets(v.Secret, env)
	if err != nil {
		return nil, err
	}
	return env, cmp.Or(asTyped.checkTokens(len(assignments), env, secrets), job.CheckSecretsUnshown(secrets, slices.Concat(v.Command, a.command), v.Each))
}

// changes returns what the flags change. env is the result of variables.
func (v *againCmd) changes(a *app, env map[string]string) (*job.Again, error) {
	memory, err := typed.Size(cmp.Or(v.Mem, "0"))
	if err != nil {
		return nil, &failure.Usage{Text: "--mem: " + err.Error()}
	}
	again := &job.Again{ID: v.Job, Volumes: v.Volume, InHold: v.In != "", Secret: job.SecretOfShell, ProjectFile: a.projectSecretFile, Changes: client.AgainOptions{
		Name: ifGiven(a, "name", v.Name), Command: a.command, Cwd: ifGiven(a, "cwd", v.Cwd), Env: env, UnsetEnv: v.Unset, Secrets: v.Secret,
		Priority: ifGiven(a, "priority", int(v.Priority)), Retries: ifGiven(a, "retries", v.Retries),
		Requeue: ifGiven(a, "requeue", v.Requeue), Preemptible: ifGiven(a, "preemptible", v.Preemptible), Keep: ifGiven(a, "keep", v.Keep),
		MaxRuntime: ifGiven(a, "max-runtime", v.MaxRuntime), IdleTimeout: ifGiven(a, "idle-timeout", v.IdleTimeout),
		Image: ifGiven(a, "image", v.Image), Mounts: ifGiven(a, "mount", slices.DeleteFunc(v.Mount, func(dir string) bool { return dir == "" })),
		Entrypoint: v.Entrypoint, Pull: ifGiven(a, "pull", v.Pull), Setup: ifGiven(a, "setup", v.Setup), Rebuild: v.Rebuild,
		DeviceID: v.Device, Selector: v.Select, GPUs: ifGiven(a, "gpus", v.GPUs), Count: int(v.Count), Hosts: int(v.Hosts),
		MemoryBytes: ifGiven(a, "mem", memory), CPUs: ifGiven(a, "cpus", v.CPUs), VRAMBytes: ifGiven(a, "vram", int64(v.VRAM)),
		NoWait: v.NoWait && v.In == "", RequestID: v.RequestID,
	}, Members: client.AgainArrayOptions{Failed: v.Failed, AtOnce: ifGiven(a, "at-once", v.AtOnce), MaxFails: ifGiven(a, "max-fails", v.MaxFails)}}
	if err := v.changeResults(a, &again.Changes); err != nil {
		return nil, err
	}
	if v.Each != nil {
		each, err := array.ParseEach(v.Each, os.Stdin)
		if err != nil {
			return nil, err
		}
		spec := model.JobSpec{Env: env, Secrets: v.Secret}
		each.SpellColumns(slices.Concat(a.command, slices.Sorted(maps.Values(spec.PlainEnv()))))
		each.CheckCommand(v.withEntrypoint(a.command))
		for _, text := range each.Warnings {
			_, _ = fmt.Fprintf(a.stderr, "rc: warning: %s\n", a.layOut(a.stderr, suggest.Text(text)))
		}
		again.Members.Each = each.Axes
	}
	return again, nil
}

func (v *againCmd) Run(a *app) error {
	env, err := v.variables(a)
	if err != nil {
		return err
	}
	if err := v.check(a); err != nil {
		return err
	}
	again, err := v.changes(a, env)
	if err != nil {
		return err
	}
	if err := a.checkRedirect(); err != nil {
		return err
	}
	a.interactive = v.Interactive && term.Interactive()
	r, err := v.runner(a, v.As, "", v.Timeout)
	if err != nil {
		return err
	}
	a.follow(func() *wire.Job { return r.Job })
	r.Files, r.merge = v.Sync, v.Merge
	r.IgnoreChanges = v.IgnoreChanges
	r.Detached = v.Detach
	if v.Notify != "" || v.NoNotify {
		again.Changes.Notify = &r.notify
	}
	again.Mirror = ifGiven(a, "mirror", v.Mirror)
	again.MirrorHome = ifGiven(a, "mirror-home", v.MirrorHome)
	again.LocalPackages = ifGiven(a, "local-packages", v.LocalPackages)
	earlier, o, err := r.Repeat(again)
	v.Sync = r.Files
	a.routine.quiet = r.Mirror
	if err == nil {
		err = cmp.Or(v.setInput(r, earlier, &again.Changes), v.decideFetch(a, earlier, r.Mirror))
	}
	if err != nil {
		return err
	}
	if r.Members != nil {
		if err := v.checkDollars(a, earlier, again); err != nil {
			return err
		}
	}
	a.adviseSecrets(env, slices.Concat(v.Secret, earlier.Secrets))
	v.adviseSetup(a, earlier)
	if v.Sync != "" {
		r.meter = newMeter(a, a.forPrograms)
		defer r.meter.close()
		r.Progress = r.meter.update
	}
	if earlier.Service != "" {
		return v.setBack(r, earlier.Service, r.Complete(o))
	}
	inheritsInteractive := earlier.Interactive && !a.given("interactive")
	canForwardInput := !v.Detach && !v.NoStdin && r.Members == nil
	r.useKeyboard((v.Interactive || inheritsInteractive) && canForwardInput)
	o.Screen = r.Screen
	o.Merge = wantsOnePipe(v.Merge, !v.Detach && r.Members == nil)
	o = r.Complete(o)
	if !v.Detach && r.NeedsQueueSession() && r.Members == nil {
		o.QueueSession = job.QueueSession
	}
	if v.In != "" {
		return r.RunInside(v.In, v.NoWait, o, func(o client.SubmitOptions) error { return r.run(v.Detach, o) })
	}
	if err := r.Submit(o); err != nil {
		return err
	}
	if r.Array == nil {
		return r.followJob(v.Detach, o)
	}
	if r.meter != nil {
		r.meter.close()
	}
	return r.followArray(r.Array, v.Detach, v.Output)
}

// checkDollars is array.CheckDollars for the new command and variables of an array. earlier is one
// of its members.
func (v *againCmd) checkDollars(a *app, earlier *wire.Job, again *job.Again) error {
	axes := slices.Clone(again.Members.Each)
	for _, name := range slices.Sorted(maps.Keys(earlier.Each)) {
		axes = append(axes, wire.Axis{Name: name})
	}
	spec := model.JobSpec{Env: again.Changes.Env, Secrets: slices.Concat(v.Secret, earlier.Secrets)}
	return array.CheckDollars(axes, slices.Concat(a.command, slices.Collect(maps.Values(spec.PlainEnv()))))
}

// setInput gives the job the terminal or the stdin of rc, if the earlier job had one.
func (v *againCmd) setInput(r *runner, earlier *wire.Job, changes *client.AgainOptions) error {
	refuse := func(had, needs string) error {
		return &failure.Usage{Text: fmt.Sprintf("job %s %s; %s, or add -n to run it without input", earlier.ID, had, needs)}
	}
	switch {
	case earlier.Kind != model.KindJob.String():
		return nil
	case earlier.Stdio == "" && !v.NoStdin:
		return nil
	case v.NoStdin:
	case r.Members != nil:
		return refuse("of the array had a terminal or read stdin", "submit it again alone")
	case earlier.Stdio == job.StdioTTY && !term.IsTerminal(int(os.Stdin.Fd())):
		return refuse("had a terminal", "run rc again from a terminal")
	case earlier.Stdio == job.StdioTTY:
		r.Stdio, r.detachAfter = job.StdioTTY, human.FirstOf(changes.Env[model.DetachTimeoutEnv], earlier.Env[model.DetachTimeoutEnv], detachTimeout)
		if err := (&runCmd{jobFlags: jobFlags{DetachTimeout: r.detachAfter}}).setTerminal(r.app, changes.Env); err != nil {
			return err
		}
	case v.Detach || !term.StdinIsData():
		return refuse("read its stdin from rc, which does not store it", "redirect stdin again, without --detach")
	default:
		r.Stdio = job.StdioStdin
	}
	changes.Stdio = &r.Stdio
	return nil
}
