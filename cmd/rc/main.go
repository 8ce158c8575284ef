package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/help"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/slurm"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// cli is the command line.
type cli struct {
	Run     runCmd     `cmd:"" group:"Run" help:"Run a command on a GPU and return its exit code."`
	Again   againCmd   `cmd:"" group:"Run" help:"Rerun a job or job array with the same files and options."`
	Wait    waitCmd    `cmd:"" group:"Run" help:"Wait for jobs to finish or be scheduled."`
	Push    pushCmd    `cmd:"" group:"Run" help:"Upload local edits to a running job."`
	Fetch   fetchCmd   `cmd:"" group:"Run" help:"Download a job's result files."`
	Volume  volumeCmd  `cmd:"" group:"Run" help:"Store large datasets and checkpoints on a host."`
	Change  changeCmd  `cmd:"" group:"Run" help:"Change the time limit, priority or name of a queued job."`
	Extend  extendCmd  `cmd:"" group:"Run" help:"Extend the time limit of a job or a hold."`
	Requeue requeueCmd `cmd:"" group:"Run" help:"Stop a job and queue it again, keeping its ID and logs."`
	Kill    killCmd    `cmd:"" group:"Run" help:"Stop a running job, or cancel a queued one."`
	Service serviceCmd `cmd:"" group:"Run" help:"Run an HTTP server that can yield its GPUs when idle."`
	Sbatch  sbatchCmd  `cmd:"" group:"Run" passthrough:"" help:"Submit a Slurm batch script."`

	Status   statusCmd   `cmd:"" group:"Inspect" help:"Show cluster health and GPU availability."`
	Ps       psCmd       `cmd:"" group:"Inspect" help:"List running and queued jobs."`
	Jobs     jobsCmd     `cmd:"" group:"Inspect" help:"List jobs, including finished ones, newest first."`
	Logs     logsCmd     `cmd:"" group:"Inspect" help:"Print a job's logs."`
	Files    filesCmd    `cmd:"" group:"Inspect" help:"List the files that a job created or changed."`
	Diff     diffCmd     `cmd:"" group:"Inspect" help:"Compare two jobs, or a job and your local project."`
	Devices  devicesCmd  `cmd:"" group:"Inspect" help:"List GPUs and who is using them."`
	Hosts    hostsCmd    `cmd:"" group:"Inspect" help:"List GPU hosts with their state and version."`
	Describe describeCmd `cmd:"" group:"Inspect" help:"Show details of a job, device, host or service."`
	Why      whyCmd      `cmd:"" group:"Inspect" help:"Explain why a job or device is in its current state."`
	Events   eventsCmd   `cmd:"" group:"Inspect" help:"Stream job and device events."`
	Usage    usageCmd    `cmd:"" group:"Inspect" help:"Report GPU usage and queue wait times."`
	Ui       uiCmd       `cmd:"" group:"Inspect" help:"Serve the dashboard and the API on this machine."`

	Hold    holdCmd    `cmd:"" group:"Interact" help:"Reserve GPUs for interactive work."`
	Ssh     sshCmd     `cmd:"" group:"Interact" help:"Open an SSH session in your hold or running job."`
	Exec    execCmd    `cmd:"" group:"Interact" help:"Run a command or a shell in your hold or running job."`
	Attach  attachCmd  `cmd:"" group:"Interact" help:"Replay and follow a job's logs, or control its terminal."`
	Forward forwardCmd `cmd:"" group:"Interact" help:"Forward a local port to a job, hold or service."`
	Cp      cpCmd      `cmd:"" group:"Interact" help:"Copy files to or from a GPU host."`
	Save    saveCmd    `cmd:"" group:"Interact" help:"Store results in the cluster from inside a running job."`
	Release releaseCmd `cmd:"" group:"Interact" help:"End a hold or job early and free its GPUs."`

	Drain    drainCmd    `cmd:"" group:"Administer" help:"Drain a host or rack and wait for its jobs (admin)."`
	Undrain  undrainCmd  `cmd:"" group:"Administer" help:"Let a drained host or rack accept jobs again (admin)."`
	Clear    clearCmd    `cmd:"" group:"Administer" help:"Return a device to service (admin)."`
	Retire   retireCmd   `cmd:"" group:"Administer" help:"Remove a device, or a dead host, from the cluster (admin)."`
	Settings settingsCmd `cmd:"" group:"Administer" help:"Show the cluster settings, or change one (admin)."`
	Quota    quotaCmd    `cmd:"" group:"Administer" help:"Show quotas and hard limits, or change them (admin)."`
	Group    groupCmd    `cmd:"" group:"Administer" help:"Show the teams that own hosts, or change them (admin)."`
	Issuer   issuerCmd   `cmd:"" group:"Administer" help:"Configure single sign-on with OpenID Connect (admin)."`
	Token    tokenCmd    `cmd:"" group:"Administer" help:"Create, list and revoke tokens (admin)."`
	Audit    auditCmd    `cmd:"" group:"Administer" help:"List who changed what, and when (admin)."`
	Raft     raftCmd     `cmd:"" group:"Administer" help:"Manage the controllers and inspect the Raft log."`
	Debug    debugCmd    `cmd:"" group:"Administer" help:"Collect diagnostics for a bug report (admin)."`
	Ca       caCmd       `cmd:"" group:"Administer" help:"Print the cluster certificate or its pin."`

	Login      loginCmd      `cmd:"" group:"Set up" help:"Log in to a cluster with a join code or sign-in link."`
	Logout     logoutCmd     `cmd:"" group:"Set up" help:"Remove a saved login from this machine."`
	Init       initCmd       `cmd:"" group:"Set up" help:"Set up this project by creating .rc.yaml."`
	Context    contextCmd    `cmd:"" group:"Set up" help:"List configured clusters and switch between them."`
	Whoami     whoamiCmd     `cmd:"" group:"Set up" help:"Show your submitter name and token role."`
	Mcp        mcpCmd        `cmd:"" group:"Set up" help:"Run an MCP server for coding agents."`
	Slurm      slurmCmd      `cmd:"" group:"Set up" help:"Use Slurm commands such as sbatch, srun and squeue."`
	Completion completionCmd `cmd:"" group:"Set up" help:"Print the completion script for a shell."`
	Version    versionCmd    `cmd:"" group:"Set up" help:"Print the client and controller versions."`
	Help       helpCmd       `cmd:"" group:"Set up" help:"Show help for a command, or the guide for AI agents."`

	globalFlags
}

// globalFlags apply to all commands.
type globalFlags struct {
	ContextName string `name:"context" placeholder:"NAME" help:"Cluster to use, from rc context list."`
}

// app contains what all commands need.
type app struct {
	stdout, stderr io.Writer
	env            func(string) string
	conf           config.Config
	now            func() time.Time // the time of the cluster, for ages
	line           *kong.Context    // the parsed command line
	verb           string           // command that runs, such as "raft log"
	forPrograms    bool             // print errors as JSON
	args           []string         // the command line after rc, without command
	stale          bool             // --stale was given
	command        []string         // the words behind -- of a command that runs a program
	fetches        bool             // --fetch: the results of a job are fetched at its end
	volumeState    job.StateCache
	outcome        *outcome // for the final object of -o json; may be nil
	routine        routineLine
	interactive    bool // --interactive was requested where it can apply
	// variableFiles is job.Tracker.VariableFiles.
	variableFiles map[string]string
	// ctx ends with job.ErrInterrupted at the first SIGINT, SIGTERM or SIGHUP.
	ctx context.Context
	// choice, if not nil, handles SIGINT, and returns false if that ends ctx.
	choice  atomic.Pointer[func() bool]
	signals chan os.Signal // that end ctx
	ctrlC   atomic.Bool    // the last signal was SIGINT
	stopped atomic.Bool    // the user has stopped the job of rc run with Ctrl-C
	// unopened is the first warning about a job that has not opened its GPU, or nil.
	unopened atomic.Pointer[wire.UnopenedGPU]
}

// clock is replaced in tests.
var clock = time.Now

func main() { os.Exit(run()) }

// run executes the command line and returns the exit code.
func run() int {
	if call, ok := slurm.Find(os.Args); ok {
		return call.Run(context.Background(), followSrun)
	}
	term.ShowEscapes()
	stdout := &table.Output{File: os.Stdout}
	clusterTime := &client.Clock{Local: clock}
	a := &app{stdout: stdout, stderr: term.Stream{File: os.Stderr}, env: os.Getenv, now: clusterTime.Now}
	args := os.Args[1:]
	if len(args) == 0 {
		args = []string{"--help"}
	}
	if args[0] == "--version" {
		args = append([]string{"version", "--client"}, args[1:]...)
	}
	if args[0] != completeVerb {
		args, a.command = splitCommand(args)
	}
	var c cli
	parser, err := newParser(&c, args[0], a.stdout, a.stderr)
	if err != nil {
		panic(err) // invalid struct tags
	}
	if args[0] == completeVerb {
		return a.complete(parser, args[1:])
	}
	for _, word := range slices.Concat(args, a.command) {
		if !utf8.ValidString(word) { // the parser would change it, and JSON cannot contain it
			return a.fail(&failure.Usage{Text: fmt.Sprintf("argument %.100q is not UTF-8; to copy a file with such a name, copy its directory", word)})
		}
	}
	parsed, err := parser.Parse(args) // also prints the help
	if stdout.Failure() != nil {
		return a.fail(stdout.Failure())
	}
	var invalid *kong.ParseError
	if errors.As(err, &invalid) {
		parsed = invalid.Context
	}
	a.line, a.verb, a.forPrograms = parsed, verbIn(parsed), forPrograms(parsed)
	a.args, a.stale = args, readsStale(parsed)
	if err != nil {
		return a.fail(a.parseError(err))
	}
	if err := cmp.Or(checkValues(parsed), a.checkSwitches()); err != nil {
		return a.fail(err)
	}
	a.conf = config.Load(c.ContextName, a.env, a.stderr)
	a.conf.Clock = clusterTime
	a.conf.Follows = a.follows()
	a.conf.Overloaded = func(n client.Notice) { a.logf("%s", n) }
	ctx, stop := a.interruptible(context.Background())
	defer stop()
	a.ctx = ctx
	if err := parsed.BindToProvider(a.client); err != nil {
		panic(err) // invalid signature
	}
	a.outcome = newOutcome(parsed)
	if err = a.expandNumbers(); err == nil {
		a.resendReceipts(parsed.Command())
		err = a.explainArguments(parsed.Run(a))
	}
	a.reportAge()
	if err == nil {
		err = a.finish(failure.ExitOK)
		a.outcome = nil
	}
	if err == nil {
		err = stdout.Close()
	}
	code := a.fail(err)
	a.endLoop(code)
	return code
}

// splitCommand removes the words behind -- of a command that runs a program. The time that the parser
// needs grows with the square of their number.
func splitCommand(args []string) (rest, command []string) {
	at := slices.Index(args, "--")
	runs := func(word string) bool { return slices.Contains([]string{"run", "again", "exec", "hold", "ssh"}, word) }
	if at < 0 {
		return args, nil
	}
	setsService := slices.Contains(args[:at], "service") && slices.Contains(args[:at], "set")
	if !setsService && !slices.ContainsFunc(args[:at], runs) {
		return args, nil
	}
	return args[:at], args[at+1:]
}

// program returns the program of the command line and its arguments. parsed contains the words
// that the parser has read: all of them if there is no --.
func (a *app) program(parsed []string) ([]string, error) {
	switch {
	case len(parsed) == 0:
		return a.command, nil
	case strings.HasPrefix(parsed[0], "-"):
		if text := a.foreignFlag(parsed[0]); text != "" {
			return nil, &failure.Usage{Text: text}
		}
		if meant := didYouMean(parsed[0], flagsOf(a.line.Selected())); meant != "" {
			return nil, &failure.Usage{Text: "unknown flag " + parsed[0] + meant}
		}
		return nil, &failure.Usage{Text: fmt.Sprintf("unknown flag %s; add -- before a command that begins with -", parsed[0])}
	case a.command != nil && strings.Trim(parsed[0], "0123456789") == "" && a.given("no-stdin"): // srun -n 4
		return nil, &failure.Usage{Text: "-n means --no-stdin and takes no number; use --gpus or --hosts for a larger job"}
	case a.command != nil:
		command := slices.Concat(parsed, []string{"--"}, a.command)
		a.showEarlyCommand(parsed, command)
		return command, nil
	}
	return parsed, nil
}

// given reports whether the command line contains a flag.
func (a *app) given(name string) bool {
	return a.line != nil && slices.ContainsFunc(a.line.Path, func(step *kong.Path) bool { return step.Flag != nil && step.Flag.Name == name })
}

// checkValues returns an error if a flag for one value is given several times, because the parser would
// silently use the last value, or if the device of a command is empty. In a script, that is a variable
// without a value, and the command would use another device.
func checkValues(parsed *kong.Context) error {
	seen := map[*kong.Flag]bool{}
	for _, step := range parsed.Path {
		for _, v := range valuesIn(step) {
			if slices.Contains([]string{"device", "select", "in", "user", "profile"}, v.Name) && parsed.Value(step).String() == "" {
				return &failure.Usage{Text: v.Name + " is empty; omit it, or give it a value"}
			}
		}
		flag := step.Flag
		if flag == nil || flag.IsBool() || flag.IsCumulative() {
			continue
		}
		if seen[flag] {
			return &failure.Usage{Text: fmt.Sprintf("--%s can be given only once", flag.Name)}
		}
		seen[flag] = true
	}
	return nil
}

// valuesIn returns the value of a step, if it has one.
func valuesIn(step *kong.Path) []*kong.Value {
	switch {
	case step.Flag != nil:
		return []*kong.Value{step.Flag.Value}
	case step.Positional != nil:
		return []*kong.Value{step.Positional}
	}
	return nil
}

// newParser returns the parser of a command line that starts with word. If that is a command, it parses
// no other commands, because their struct tags take a quarter of the time that rc needs to start.
func newParser(c *cli, word string, stdout, stderr io.Writer) (*kong.Kong, error) {
	options := slices.Concat(valueMappers(), help.Options(), []kong.Option{kong.Name("rc"), kong.Writers(stdout, stderr)})
	for field, value := range reflect.ValueOf(c).Elem().Fields() {
		_, command := field.Tag.Lookup("cmd")
		if command && strings.ToLower(field.Name) == word && word != "help" { // the help of a command needs that command
			options = append(options, kong.DynamicCommand(word, field.Tag.Get("help"), "", value.Addr().Interface()))
			return kong.New(&c.globalFlags, options...)
		}
	}
	return kong.New(c, options...)
}

// follows reports whether the command keeps running to follow a job or a hold, or to watch for
// changes; see config.Config.Follows.
func (a *app) follows() bool {
	switch a.verb {
	case "run", "again", "hold", "exec":
		return !a.given("detach") && !a.given("explain")
	case "attach", "wait", "ssh", "forward":
		return true
	}
	return a.given("follow") || a.given("watch")
}

// client returns a client that prints its notices. The Run methods of commands
// receive it as a parameter.
func (a *app) client() (*client.Client, error) { return a.clientAs("") }

// clientAs is client for requests that name no submitter themselves.
func (a *app) clientAs(submitter string) (*client.Client, error) {
	c, err := a.conf.NewClient(client.Options{Submitter: submitter, Stale: a.stale, WaitForNetwork: a.waitsForNetwork(), Notify: func(n client.Notice) {
		notice := suggest.Text(n.String())
		if stale, ok := a.staleStep(); ok && n.StaleHelps {
			notice = notice.With(stale)
		}
		a.say(notice)
	}})
	if out, ok := a.stdout.(*table.Output); ok && a.stale && err == nil {
		out.Stale = c.StaleRead
	}
	return c, err
}

// logf is say for a message without steps.
func (a *app) logf(format string, args ...any) { a.say(suggest.Textf(format, args...)) }

// say prints one message to stderr, or stores it for the final object. Control characters are escaped.
func (a *app) say(m suggest.Message) {
	a.endRoutine()
	a.sayAhead(m)
}

// layOut returns a message as it is printed to w, with the scope in its commands.
func (a *app) layOut(w io.Writer, m suggest.Message) string {
	return term.LayOut(w, a.scope().message(m))
}

// sayAhead is say for a message that can precede those of logRoutine.
func (a *app) sayAhead(m suggest.Message) {
	if a.outcome != nil {
		a.outcome.set(failure.Result{Message: cleaned(m)})
		return
	}
	text := a.layOut(a.stderr, m)
	if term.OnTerminal(a.stderr) {
		term.EndRow(a.stderr)
		if a.routine.on && strings.HasPrefix(text, "warning: ") && !strings.Contains(text, "\n") {
			text = wrapped(text)
		}
	}
	fmt.Fprintf(a.stderr, "rc: %s\n", text)
}
