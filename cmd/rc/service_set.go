package main

import (
	"cmp"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
)

type serviceSetCmd struct {
	Service    string        `arg:"" help:"Name of the service: up to 40 characters of a-z, 0-9 and -."`
	Ready      string        `placeholder:"PATH" help:"Readiness check: route requests once this HTTP path returns 2xx. Default: once the port is open."`
	YieldAfter time.Duration `placeholder:"D" help:"Release the GPUs to queued jobs after this long without a request. The next request restarts the service."`
	Share      []string      `placeholder:"NAME" help:"Let these users call the service, e.g. ann,bob, or all."`

	Device string `short:"d" placeholder:"DEV" help:"Devices to use, as HOST:NAME (comma-separated)."`
	placementFlags
	Sync       string `placeholder:"DIR" help:"Upload a snapshot of this local directory. Each service start uses a fresh copy."`
	Mirror     bool   `negatable:"" help:"Upload the project and previously downloaded results, and run at the same path as on your machine."`
	MirrorHome bool   `negatable:"" help:"Like --mirror, but also use your local home path on the host, so that ../data and ~/data work."`
	Setup      string `placeholder:"COMMANDS" help:"Build the service's environment with these commands, cached on each host."`

	LocalPackages bool `negatable:"" help:"Install the packages of your local Python environment before --setup."`
	projectFlags
	changesFlag
	Cwd     string   `placeholder:"DIR" help:"Working directory on the host. With --sync, relative paths start in the synced project."`
	Env     []string `placeholder:"K[=V]" sep:"none" help:"Set an environment variable; omit =V to use your local value. Repeatable."`
	EnvFile []string `placeholder:"FILE" sep:"none" help:"Load environment variables from a .env file; --env takes precedence. Repeatable."`
	Secret  []string `placeholder:"NAME" help:"Pass an environment variable from your shell or --env-file, and hide its value. Repeatable."`
	From    []string `placeholder:"ID" sep:"none" help:"Start the service with result files from this job or array; ID:PATH selects one path. Repeatable."`
	containerFlags
	MaxRuntime  time.Duration `placeholder:"D" help:"Restart the service after it runs this long, e.g. 24h."`
	IdleTimeout time.Duration `placeholder:"D" help:"Restart the service if it prints nothing for this long."`
	GraceSignal graceSignal   `placeholder:"S" help:"Signal the job before its time limit: USR1@2m sends SIGUSR1 two minutes early. The flag alone means TERM@30s."`
	Priority    priority      `default:"0" help:"Queue priority from -10 to 10; higher starts sooner."`
	Preemptible bool          `negatable:"" help:"Use only idle GPUs, and return to the queue when another job needs them."`
	Notify      recipients    `placeholder:"NAMES" help:"Mention you in notifications to the cluster's chat webhook. To mention others, use --notify=ann,bob."`
	As          string        `placeholder:"NAME" help:"Act as this service owner (overrides RC_SUBMITTER)."`
	RequestID   string        `placeholder:"ID" help:"Idempotency key: repeating the command with this ID changes nothing."`
	startFlags
	runOnlyFlags
	Command []string `arg:"" optional:"" passthrough:"" help:"Server command and arguments, after --. rc replaces {port} with the port to listen on."`
}

// runOnlyFlags are the flags of rc run that a service does not have. They are parsed, so that the error can
// give a reason. The first two state what is true of every service.
type runOnlyFlags struct {
	NoResults bool `hidden:""`
	NoStdin   bool `hidden:"" short:"n"`

	TTY, Session, Requeue, NoWait, Explain, Rebuild bool     `hidden:""`
	Hosts, In, Keep, Retries, Timeout, Name         string   `hidden:""`
	Each, After, AfterAny, Results                  []string `hidden:"" sep:"none"`
}

// notForServices are the reasons why a service cannot have a flag of rc run.
var notForServices = []struct{ flag, reason string }{
	{"each", "a service has one job; set one service for each value"},
	{"hosts", "a service runs on one host; use --gpus for several GPUs"},
	{"in", "a service gets devices of its own; for a server inside a hold, use rc run --in and rc forward"},
	{"interactive", "a service has no terminal; use rc exec --tty with the ID of its job"},
	{"tty", "a service has no terminal; use rc exec --tty with the ID of its job"},
	{"keep", "a service restarts after a failure; read its logs with rc logs"},
	{"after", "a service starts many times; use rc wait first, or --from"},
	{"after-any", "a service starts many times; use rc wait first, or --from"},
	{"session", "a service continues without rc; end it with rc service stop"},
	{"requeue", "a service already restarts at its time limit; remove the flag"},
	{"retries", "a service already restarts after each failure; remove the flag"},
	{"timeout", "a service stays in the queue until it has its devices; use --detach to return immediately"},
	{"no-wait", "a service stays in the queue until it has its devices; use --detach to return immediately"},
	{"results", "a service always starts from a fresh copy and stores no results; write to a volume, see: rc help volume"},
	{"name", "a service's jobs are named after it; remove the flag"},
	{"rebuild", "each start of a service would build again; first use rc run --rebuild with the same setup and device, or change the setup"},
	{"explain", "only rc run explains where a job could start; use rc run --explain with the same flags"},
}

func (a *app) checkServiceFlags() error {
	for _, refused := range notForServices {
		if a.given(refused.flag) {
			return &failure.Usage{Text: "--" + refused.flag + " is not possible, because " + refused.reason}
		}
	}
	return nil
}

func (v *serviceSetCmd) check(a *app) error {
	if err := cmp.Or(a.checkServiceFlags(), checkServiceNames(v.Service), joboption.CheckLimit("--yield-after", v.YieldAfter)); err != nil {
		return err
	}
	emptyShare := a.given("share") && len(v.Share) == 0
	emptyReady := a.given("ready") && v.Ready == ""
	if emptyShare || emptyReady { // in a script, a variable without a value
		return &failure.Usage{Text: "--share or --ready is empty; omit it, or give it a value"}
	}
	return nil
}

func (v *serviceSetCmd) Run(a *app) error {
	if err := v.check(a); err != nil {
		return err
	}
	run := &runCmd{
		Device: v.Device, placementFlags: v.placementFlags, Sync: v.Sync, projectFlags: v.projectFlags, changesFlag: v.changesFlag,
		setupFlags: setupFlags{Setup: v.Setup, LocalPackages: v.LocalPackages},
		jobFlags: jobFlags{
			NoStdin: true, Cwd: v.Cwd, Env: v.Env, EnvFile: v.EnvFile, Secret: v.Secret, As: v.As,
			MaxRuntime: v.MaxRuntime, IdleTimeout: v.IdleTimeout, containerFlags: v.containerFlags, Command: v.Command,
		},
		resultsFlags: resultsFlags{From: v.From, Mirror: v.Mirror, MirrorHome: v.MirrorHome}, Priority: v.Priority, GraceSignal: v.GraceSignal,
		endFlags: endFlags{Preemptible: v.Preemptible}, RequestID: v.RequestID, sessionFlags: sessionFlags{Detach: true, Notify: v.Notify},
	}
	run.service = &serviceRun{
		ServiceSetup: job.ServiceSetup{Name: v.Service, Options: client.ServiceOptions{Ready: v.Ready, YieldAfter: v.YieldAfter, Share: v.Share}},
		startFlags:   v.startFlags,
	}
	return run.Run(a)
}

// serviceRun makes a runCmd set a service.
type serviceRun struct {
	job.ServiceSetup
	startFlags
}

// run sets the service with the job o, and waits for it.
func (v *serviceRun) run(r *runner, o client.SubmitOptions) error {
	r.Service = &v.ServiceSetup
	replaced := r.app.jobOfService(r.Client, v.Name)
	if err := r.Submit(o); err != nil {
		return err
	}
	if r.meter != nil {
		r.meter.close() // the output of the job is not a message
	}
	if old := v.Result.Replaces; old != "" && !table.IsData(v.Output) {
		r.app.say(suggest.Text("this replaces " + old).With(suggest.RC("To roll back", "again", old)))
	}
	r.app.remindToFetch(r.Client, replaced, r.Submitter)
	return v.await(r.app, r.Client, v.Result)
}

// setBack is rc again for the job of a service. It waits and prints as rc service set does.
func (v *againCmd) setBack(r *runner, name string, o client.SubmitOptions) error {
	a := r.app
	if err := a.checkServiceFlags(); err != nil {
		return err
	}
	r.Service = &job.ServiceSetup{Name: name}
	replaced := a.jobOfService(r.Client, name)
	if err := r.Submit(o); err != nil {
		return err
	}
	if r.meter != nil {
		r.meter.close()
	}
	s, err := r.Client.Service(a.ctx, name)
	if err != nil {
		return err
	}
	a.logf("rolled back to %s; %s", v.Job, describe.ServiceOptions(s))
	a.remindToFetch(r.Client, replaced, r.Submitter)
	a.outcome = nil // the service replaces the final object
	return startFlags{Detach: v.Detach, format: format{Output: v.Output}}.await(a, r.Client, s)
}
