package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/foreign"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/envfile"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// jobFlags are the flags and arguments that rc run and rc exec share.
type jobFlags struct {
	TTY         bool          `help:"Allocate a pseudo-terminal. Opens a shell if no command is given."`
	NoStdin     bool          `short:"n" help:"Do not forward stdin; the command reads empty input."`
	Merge       bool          `help:"Merge the job's stderr into stdout, preserving the order of writes."`
	Cwd         string        `placeholder:"DIR" help:"Working directory on the host. With --sync, relative paths start in the synced project."`
	Env         []string      `placeholder:"K[=V]" sep:"none" help:"Set an environment variable; omit =V to use your local value. Repeatable."`
	EnvFile     []string      `placeholder:"FILE" sep:"none" help:"Load environment variables from a .env file; --env takes precedence. Repeatable."`
	Secret      []string      `placeholder:"NAME" help:"Pass an environment variable from your shell or --env-file, and hide its value. Repeatable."`
	As          string        `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	MaxRuntime  time.Duration `placeholder:"D" help:"Kill the job after it runs this long, e.g. 90m."`
	IdleTimeout time.Duration `placeholder:"D" help:"Kill the job if it prints nothing for this long."`
	// DetachTimeout is parsed by model.DetachTimeout.
	DetachTimeout string `placeholder:"D" help:"Kill a --tty job if no client is attached for this long (default: 10m); 0 means no limit."`
	containerFlags
	Command []string `arg:"" optional:"" passthrough:"" help:"Command and arguments, after --."`
}

// endFlags are the flags of rc run and rc again for what happens when a job is stopped or fails.
type endFlags struct {
	Requeue     bool          `negatable:"" help:"Queue the job again when it reaches its time limit."`
	Preemptible bool          `negatable:"" help:"Use only idle GPUs, and return to the queue when another job needs them."`
	Keep        time.Duration `placeholder:"D" help:"If the program fails, keep its GPUs reserved for this long, e.g. 15m."`
}

// changesFlag is the flag of the commands that rc refuses if the job would not read the user's files.
type changesFlag struct {
	IgnoreChanges bool `help:"Submit even if the job would read outdated files. rc remembers these changes and checks for new ones."`
}

type runCmd struct {
	Device string `short:"d" placeholder:"DEV" help:"Devices to use, as HOST:NAME (comma-separated)."`
	placementFlags
	Hosts   amount `placeholder:"N" help:"Run a multi-node job on N hosts, with --gpus or --count devices on each."`
	Retries int    `placeholder:"N" help:"Retry up to N times after a host or device failure. Default: 3 for --preemptible or --requeue jobs that keep their results between attempts, otherwise 0."`
	Sync    string `placeholder:"DIR" help:"Upload a snapshot of this local directory and run the job in it."`
	In      string `placeholder:"HOLD" help:"Run inside your hold (GPU reservation), given by hold ID or device."`
	Explain bool   `help:"Preview matching GPUs, expected start time and files to upload, without submitting."`
	Stale   bool   `help:"With --explain, use the last known cluster state and print its age. Works without a leader."`
	setupFlags
	projectFlags
	jobFlags
	resultsFlags
	changesFlag
	Interactive bool        `negatable:"" help:"Allocate a pseudo-terminal and forward keyboard input if rc runs in a terminal. Logs are still stored."`
	Name        string      `placeholder:"NAME" help:"Job name, for display and filtering in job lists."`
	Priority    priority    `default:"0" help:"Queue priority from -10 to 10; higher starts sooner."`
	GraceSignal graceSignal `placeholder:"S" help:"Signal the job before its time limit: USR1@2m sends SIGUSR1 two minutes early. The flag alone means TERM@30s."`
	endFlags
	Timeout   time.Duration `placeholder:"D" help:"Cancel the job if it stays queued this long. With --in, wait at most this long for that GPU reservation to start."`
	NoWait    bool          `help:"Fail immediately if no device is free, or if the GPU reservation named by --in has not started."`
	RequestID string        `placeholder:"ID" help:"Idempotency key: submitting again with this ID returns the existing job."`
	sessionFlags
	arrayFlags
	runFormat

	exec    bool           // rc exec: the job ends with rc
	secrets *model.JobSpec // set by variables
	service *serviceRun    // rc service set; else nil
}

// check returns an error for an invalid combination of flags.
func (v *runCmd) check() error {
	refuse := func(format string, args ...any) error {
		return &failure.Usage{Text: fmt.Sprintf(format, args...)}
	}
	switch {
	case v.In != "" && (v.Select != "" || v.GPUs != 0 || v.Count > 0 || v.Hosts > 0 || v.Retries > 0 || v.explainsNothing()):
		return refuse("--in cannot be combined with --select, --gpus, --count, --hosts, --retries or --explain; use --device to choose devices of the hold")
	case v.In != "" && v.dependent():
		return refuse("--in cannot be combined with --after or --after-any; jobs in a hold are not queued, so use rc wait first")
	case v.NoWait && v.dependent():
		return refuse(noWaitAfter)
	case v.In != "" && v.endFlags != endFlags{}:
		return refuse("--in cannot be combined with --requeue, --preemptible or --keep; the hold keeps the devices")
	case v.In != "" && v.Session:
		return refuse("--in cannot be combined with --session; use --session with rc hold")
	case v.In != "" && v.Priority != 0:
		return refuse("--in cannot be combined with --priority; jobs in a hold are not queued")
	case v.Device != "" && v.Hosts > 0:
		return refuse("--hosts cannot be combined with --device; use --gpus or --select")
	case v.Stale && !v.Explain:
		return refuse("--stale requires --explain; a job cannot be submitted without a leader")
	case v.Device != "" && v.explainsNothing() && v.Each == nil:
		return refuse("--explain cannot be combined with --device; show the device with rc describe")
	case v.Hosts > 1 && v.TTY:
		return refuse("--tty cannot be combined with --hosts; a terminal has one host")
	case v.DetachTimeout != "" && !v.TTY:
		return refuse("--detach-timeout requires --tty")
	case len(v.Command) == 0 && v.exec && !v.TTY && !v.hasProgram():
		return refuse("no command given; add it after --, or use --tty for a shell")
	case len(v.Command) == 0 && !v.Explain && !v.TTY && (!v.hasProgram() || v.defaultImage):
		return refuse("no command given; add it after --")
	case v.NoStdin && v.TTY:
		return refuse("--tty cannot be combined with --no-stdin")
	}
	if text := shellLine(v.withEntrypoint(v.Command)); text != "" {
		return refuse("%s", text)
	}
	if v.In == "" {
		if err := v.complete(v.Device, v.Image); err != nil {
			return err
		}
	}
	if err := cmp.Or(joboption.CheckLimit("--max-runtime", v.MaxRuntime), joboption.CheckLimit("--idle-timeout", v.IdleTimeout), joboption.CheckLimit("--keep", v.Keep)); err != nil {
		return err
	}
	if _, err := model.DetachTimeout(v.DetachTimeout); err != nil {
		return refuse("--detach-timeout: %v", err)
	}
	return nil
}

// variables applies the file of the project, returns the environment of the job, and sets v.secrets.
// It comes before the other checks, whose messages quote the command line.
func (v *runCmd) variables(a *app) (map[string]string, error) {
	asTyped := a.typedJob(v.Command, v.Each, v.containerFlags)
	var assignments []string
	if v.Entrypoint == nil {
		assignments = takeAssignments(&v.Command, &a.command, v.Each)
	}
	v.Env = append(v.Env, assignments...)
	env, err := a.fileVariables(v.EnvFile, v.Env)
	if err != nil {
		return nil, err
	}
	if env, err = environment(env, v.Env, ""); err != nil {
		return nil, err
	}
	if env, err = v.useProject(a, env); err != nil {
		return nil, err
	}
	if v.GraceSignal != "" {
		env[model.GraceSignalEnv] = string(v.GraceSignal)
	}
	if v.secrets, err = job.TakeSecrets(v.Secret, env); err != nil {
		return nil, err
	}
	if err := asTyped.checkTokens(len(assignments), env, v.secrets); err != nil {
		return nil, err
	}
	v.warnOfVariables(a, env)
	return env, job.CheckSecretsUnshown(v.secrets, slices.Concat(v.Command, a.command), v.Each)
}

// fileVariables returns the variables of --env-file, where a later file wins. It prints the warnings of
// the files, also with -o json. It sets a.variableFiles, without the variables that the pairs of --env replace.
func (a *app) fileVariables(paths, pairs []string) (map[string]string, error) {
	a.variableFiles = map[string]string{}
	env := map[string]string{}
	for _, path := range paths {
		file, err := envfile.Read(path)
		if err != nil {
			return nil, &failure.Usage{Text: "--env-file " + err.Error()}
		}
		if file.Warning != "" {
			_, _ = fmt.Fprintf(a.stderr, "rc: warning: --env-file %s\n", file.Warning)
		}
		a.leaveOutGPUs(path, file.Variables)
		for name, value := range file.Variables {
			env[name], a.variableFiles[name] = value, path
		}
	}
	for _, pair := range pairs {
		name, _, _ := strings.Cut(pair, "=")
		delete(a.variableFiles, name)
	}
	return env, nil
}

// environment adds the variables of --env and --grace-signal to env, and returns it.
func environment(env map[string]string, pairs []string, grace graceSignal) (map[string]string, error) {
	refuse := func(format string, args ...any) (map[string]string, error) {
		return nil, &failure.Usage{Text: fmt.Sprintf(format, args...)}
	}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			value, ok = os.LookupEnv(key)
		}
		switch {
		case key == "":
			return refuse("--env has no name; use KEY=VALUE, or KEY for a variable of your environment")
		case !ok:
			return refuse("--env %q: your environment has no such variable; use KEY=VALUE", key)
		}
		env[key] = value
	}
	if grace != "" {
		env[model.GraceSignalEnv] = string(grace)
	}
	return env, nil
}

func (v *runCmd) Run(a *app) error {
	defer a.endRoutine()
	env, err := v.variables(a)
	if err != nil {
		return err
	}
	if err := v.checkArray(a); err != nil {
		return err
	}
	if v.Command, err = a.program(v.Command); err != nil {
		return err
	}
	if err := v.check(); err != nil {
		return err
	}
	if err := cmp.Or(job.CheckSync(v.Sync), v.parseResults()); err != nil {
		return err
	}
	if err := v.readEach(a, env); err != nil {
		return err
	}
	if err := v.checkSetup(); err != nil {
		return err
	}
	if err := a.checkRedirect(); err != nil {
		return err
	}
	v.warnOfSbatch(a)
	a.interactive = v.Interactive && !v.Detach && !v.NoStdin && v.each == nil && v.service == nil && term.Interactive()
	r, err := v.runner(a, v.As, describe.Requested(&wire.Job{DeviceID: v.Device, Selector: v.Select, NoGPU: v.GPUs == noGPUs, VRAMBytes: int64(v.VRAM), Count: int(v.Count), Hosts: int(v.Hosts)}), v.Timeout)
	if err != nil {
		return err
	}
	a.follow(func() *wire.Job { return r.Job })
	a.fetches, r.Mirror = v.Fetch, v.Mirror
	r.MirrorHome = v.MirrorHome
	r.IgnoreChanges = v.IgnoreChanges
	r.Detached = v.Detach
	r.LocalPackages, r.DeclinesPackages = v.LocalPackages, v.declinesPackages
	r.AnyGPU, r.Files, r.CountFlag = v.anyGPU, v.Sync, v.countFlag()
	r.Volumes, r.VolumeSources = v.volumes, v.sources
	if v.project != nil {
		r.Here = v.project.Here
	}
	if v.Explain { // it only reads, also without a leader
		a.outcome = nil // the explanation replaces the final object
		return v.explain(r, env)
	}
	switch {
	case v.TTY:
		if err := v.setTerminal(a, env); err != nil {
			return err
		}
		r.Stdio = job.StdioTTY
	case v.NoStdin || v.each != nil || !term.StdinIsData():
	case v.exec:
		r.Stdio = job.StdioPipe
		if _, own := env[model.DetachTimeoutEnv]; !own {
			env[model.DetachTimeoutEnv] = detachTimeout
		}
	case !v.Detach:
		r.Stdio = job.StdioStdin
	case term.StdinUnread():
		return &failure.Usage{Text: "stdin has data, but --detach exits before the job can read it; remove --detach, or add -n to run the job without stdin"}
	case term.StdinOpen():
		a.logf("--detach exits before the job can read stdin, so the job gets an empty stdin; add -n if this is intended")
	}
	r.merge, r.Exec, r.detachAfter = v.Merge, v.exec, human.FirstOf(v.DetachTimeout, detachTimeout)
	r.useKeyboard(a.interactive)
	o := r.Complete(client.SubmitOptions{
		Name: v.Name, DeviceID: v.Device, Selector: v.Select, Command: v.Command, Cwd: v.Cwd, Env: env, Secrets: v.Secret,
		NoGPU: v.GPUs == noGPUs, MemoryBytes: int64(v.Mem), CPUs: int(v.CPUs), VRAMBytes: int64(v.VRAM),
		Priority: int(v.Priority), MaxRuntime: v.MaxRuntime, IdleTimeout: v.IdleTimeout, NoWait: v.NoWait, RequestID: v.RequestID,
		Count: int(v.Count), Hosts: int(v.Hosts), Retries: int(v.Retries), Image: v.Image, Mounts: v.Mount, Notify: r.notify,
		Entrypoint: v.Entrypoint, Pull: v.Pull, Requeue: v.Requeue, Preemptible: v.Preemptible, Keep: v.Keep,
		Results: v.Results, NoResults: v.NoResults, From: v.From, Setup: v.Setup, Rebuild: v.Rebuild,
		Merge:   wantsOnePipe(v.Merge, !v.Detach && v.each == nil),
		Screen:  r.Screen,
		Survive: (v.Requeue || v.Preemptible) && !a.given("retries") && !v.project.Sets("retries"),
	})
	if !v.Detach && r.NeedsQueueSession() {
		o.QueueSession = job.QueueSession
	}
	if v.Sync != "" {
		r.meter = newMeter(a, a.forPrograms)
		defer r.meter.close()
		r.Progress = r.meter.update
	}
	if v.service != nil {
		return v.service.run(r, o)
	}
	if v.each != nil {
		return v.runArray(r, o)
	}
	if v.In != "" {
		o.NoWait = false // applies to the hold
		return r.RunInside(v.In, v.NoWait, o, func(o client.SubmitOptions) error { return r.run(v.Detach, o) })
	}
	return r.run(v.Detach, o)
}

// wantsOnePipe reports whether to request one pipe for a job: with --merge, or if rc prints its stdout and stderr
// to the same place anyway.
func wantsOnePipe(merge, printsOutput bool) bool {
	return merge || printsOutput && term.OneOutput()
}

// warnOfSbatch prints a warning if the script of the job has lines for Slurm, also with -o json.
func (v *runCmd) warnOfSbatch(a *app) {
	dir := v.Cwd
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(v.Sync, dir)
	}
	if text := foreign.BatchWarning(v.Command, dir, os.Stdin); text != "" {
		fmt.Fprintf(a.stderr, "rc: warning: %s\n", a.layOut(a.stderr, suggest.Text(text)))
	}
}

func (r *runner) run(detach bool, o client.SubmitOptions) error {
	if err := r.Submit(o); err != nil {
		return err
	}
	return r.followJob(detach, o)
}

// followJob prints the ID of the job that was submitted with o, with detach. Otherwise it follows it to its end.
func (r *runner) followJob(detach bool, o client.SubmitOptions) error {
	if r.Session > 0 {
		defer r.KeepSession()()
	} else if o.QueueSession > 0 || r.Copies { // also if the job has a device: it returns to the queue if its host fails before the start
		defer r.KeepQueued()()
	}
	if r.Copies {
		if err := r.SendFiles(); err != nil {
			return err
		}
		if client.Terminal(r.Job) {
			return r.exit()
		}
	}
	if r.meter != nil {
		r.meter.close() // the output of the job is not a message
	}
	if detach {
		id := r.Job.ID
		err := r.detach(suggest.RC("Follow", "logs", "-f", id), suggest.RC("Wait", "wait", id), suggest.RC("Stop", "kill", id))
		if err == nil && term.OnTerminal(os.Stdout) { // a script does not wait for advice
			r.Advise()
		}
		return err
	}
	stopAdvice := r.AdviseLater()
	err := r.WaitInQueue()
	if stopAdvice(); err != nil {
		return err
	}
	if r.Job.StartedAt == nil && client.Terminal(r.Job) {
		return r.exit() // it never started, so it has no output
	}
	if !r.Exec && !r.Copies {
		r.app.logRoutine(fmt.Sprintf("job %s %s", r.Job.ID, describe.Assignment(r.Job)))
	}
	r.app.endRoutine()
	defer r.app.prepareFetch(r.Job.Volumes)()
	defer r.WatchContact()()
	defer r.promptJobChoice(o.Env)()
	show := r.follow
	switch r.Stdio {
	case job.StdioTTY:
		show = r.attach
	case job.StdioPipe:
		show = r.pipe
	case job.StdioStdin:
		show = r.followWithStdin
	}
	if err := show(); err != nil {
		return err
	}
	if r.stdinRead && term.StdinOfShell() && r.app.verb != "srun" { // its -n is another option
		r.app.logf("job %s received the rest of the shell's stdin; in a loop or a script, use -n", r.Job.ID)
	}
	if err := r.AwaitEnd(); err != nil {
		return err
	}
	return r.exit()
}

// follow prints the stored output. The result of the job decides the exit code,
// so an error is only reported.
func (r *runner) follow() error {
	return r.ReportOutputError(r.Stream(r.app.stdout, r.app.stderr, r.merge))
}

// exit prints the result of the job and returns the exit code. Missing output
// changes the exit code only if the job succeeded, because scripts need the
// exit code of the job.
func (r *runner) exit() error {
	r.ReportAttempts()
	job := r.Job
	if r.app.outcome != nil {
		r.app.outcome.set(failure.Result{}) // the end of the job replaces earlier messages
	}
	if job.Background != "" {
		r.app.logf("ended %s", human.Clean(job.Background))
	}
	if text := r.Disturbance(); text != "" {
		r.app.say(suggest.Text(text).With(steps.ShowJob(job.ID)))
	}
	exited := (job.Code == "" || job.Code == model.EndExited.String()) && !job.SetupFailed
	if !exited || job.ExitCode == nil || job.KillReason != "" || job.CutShort { // otherwise the exit code is enough
		r.app.logf("job %s: %s", job.ID, describe.EndText(job))
	}
	code := failure.JobCode(job)
	if code == failure.ExitOK && r.Missing {
		r.app.logf("job %s succeeded, but its logs are incomplete", job.ID)
		code = failure.ExitFailed
	}
	if code == failure.ExitOK && r.stdinLost != nil {
		r.app.logf("job %s succeeded, but may not have received all of stdin: %s", job.ID, failure.Text(r.stdinLost))
		code = failure.CodeOf(r.stdinLost)
	}
	r.hint()
	if r.app.stopped.Load() {
		code = failure.ExitInterrupted
	}
	if code = r.app.afterJob(r.Client, job, fetch.Options{Submitter: r.Submitter, Ended: job}, code); code != failure.ExitOK {
		return failure.Exit(code)
	}
	return nil
}

// detach prints the job ID to stdout, and the next commands to stderr.
func (r *runner) detach(next ...suggest.Step) error {
	where := "queued for " + r.Target
	if r.Job.State != "queued" {
		where = describe.Assignment(r.Job)
	} else if after := describe.AfterText(r.Job); after != "" {
		where += ", " + after
	}
	if _, err := fmt.Fprintln(r.app.stdout, r.Job.ID); err != nil {
		return r.LeaveRunning(err, "could not print its ID: "+failure.Text(err))
	}
	if r.Job.Code == model.EndDependency.String() { // a parent had already failed
		return r.exit()
	}
	r.app.say(suggest.Text(describe.JobName(r.Job) + " " + where).With(next...))
	return nil
}

// runner is a tracker with the stdin, stdout and terminal of rc.
type runner struct {
	*job.Tracker
	app         *app
	meter       *meter   // prints the progress of --sync; nil without it
	notify      []string // names to notify of the job
	merge       bool     // print the job's stderr to stdout
	stdinLost   error    // why the job may not have received all of its stdin
	stdinRead   bool     // rc has read data from stdin; written by the goroutine of Attach
	detachAfter string   // --detach-timeout
	// replayed: an earlier client had the terminal of the job, see term.Replay.
	replayed bool
}

// cluster returns the access to jobs through c, and prints its events.
func (a *app) cluster(c *client.Client) job.Cluster {
	return job.Cluster{Client: c, Config: a.conf, Now: a.now, StateCache: &a.volumeState, WaitForNetwork: a.waitsForNetwork(), Events: func(e job.Event) {
		if _, assigned := e.(job.Assigned); assigned {
			if m, copying := a.stderr.(*meter); copying {
				m.restart() // the wait in the queue is not a part of the copy
			}
		}
		if unopened, ok := e.(job.GPUUnopened); ok {
			a.warnOfUnopenedGPU(unopened.UnopenedGPU)
			return
		}
		if note, ok := e.(job.PackageNote); ok {
			w, warns := note.Event.(job.Warning)
			if a.outcome != nil {
				if warns { // its steps are only the wrapped lines of its text
					a.outcome.warn(suggest.Text(suggest.Message(w).String()))
				}
				return
			}
			if !markShown(note.Topic) {
				return
			}
			e = note.Event
		}
		if w, warns := e.(job.Warning); warns && a.outcome != nil {
			a.outcome.warn(suggest.Message(w))
			return
		}
		if tip, ok := e.(job.Tip); ok {
			if a.outcome == nil && markShown(tip.Topic) {
				a.sayAhead(tip.Message())
			}
			return
		}
		switch e.(type) {
		case job.Warning, job.CopyNote, job.VolumeNote:
			a.sayAhead(job.MessageOf(e))
			return
		case job.Routine:
			if !a.routine.quiet {
				a.logRoutine(e.String())
			}
			return
		case job.Stored:
			if a.routine.on || a.routine.quiet {
				return // the meter shows a slow upload
			}
		case job.ResultsAvailable, job.ArrayResultsAvailable:
			if a.outcome != nil || a.fetches {
				return
			}
		case job.Noted, job.ArrayNote:
			if a.outcome != nil {
				return // the final object, or the table of an array, has the state of the results
			}
		}
		if advised, ok := e.(job.Advised); ok && a.outcome != nil {
			a.outcome.advise(advised.All)
			return
		}
		a.say(job.MessageOf(e))
	}}
}

// runner returns a runner for the submitter in as, or that of the configuration.
func (a *app) runner(c *client.Client, as string) *runner {
	tracker := a.cluster(c).Track(a.ctx, human.FirstOf(as, a.conf.Submitter))
	tracker.VariableFiles = a.variableFiles
	return &runner{Tracker: tracker, app: a}
}

// restart delays the next line of progress as at the start.
func (m *meter) restart() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = time.Now()
}
