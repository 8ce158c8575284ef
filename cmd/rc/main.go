package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/config"
	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/cmd/rc/internal/term"
)

// cli is the command line.
type cli struct {
	Run      runCmd      `cmd:"" help:"Run a command on a device and exit with its exit code."`
	Again    againCmd    `cmd:"" help:"Submit a job or an array again, with the same files and options."`
	Status   statusCmd   `cmd:"" help:"Show whether the cluster is healthy and devices are free."`
	Ps       psCmd       `cmd:"" help:"List running and queued jobs."`
	Devices  devicesCmd  `cmd:"" help:"List the devices and their holders."`
	Hosts    hostsCmd    `cmd:"" help:"List the device hosts, their state and version."`
	Jobs     jobsCmd     `cmd:"" help:"List jobs, including finished ones, newest first."`
	Describe describeCmd `cmd:"" help:"Show the details of a device or a job."`
	Why      whyCmd      `cmd:"" help:"Show how a job or a device came into its state."`
	Logs     logsCmd     `cmd:"" help:"Print the output of a job."`
	Attach   attachCmd   `cmd:"" help:"Follow the output of a job from the start, or control its terminal."`
	Cp       cpCmd       `cmd:"" help:"Copy files to or from the host of a device."`
	Wait     waitCmd     `cmd:"" help:"Wait until jobs have finished, or have a device."`
	Hold     holdCmd     `cmd:"" help:"Reserve a device without running a job."`
	Exec     execCmd     `cmd:"" help:"Run a command or a shell in your hold or running job."`
	Ssh      sshCmd      `cmd:"" help:"Open an SSH session in your hold or running job."`
	Forward  forwardCmd  `cmd:"" help:"Use a port of your hold or job on this machine, for example for Jupyter."`
	Extend   extendCmd   `cmd:"" help:"Extend the time limit of a job or a hold."`
	Release  releaseCmd  `cmd:"" help:"End a hold or a job early and free its device."`
	Kill     killCmd     `cmd:"" help:"Stop a running job, or cancel a queued one."`
	Events   eventsCmd   `cmd:"" help:"Follow the events of jobs and devices."`
	Clear    clearCmd    `cmd:"" help:"Return a quarantined device to service (admin)."`
	Drain    drainCmd    `cmd:"" help:"Drain a host or a rack, and wait for its jobs (admin)."`
	Undrain  undrainCmd  `cmd:"" help:"End the drain of a host or a rack (admin)."`
	Retire   retireCmd   `cmd:"" help:"Remove a device, or a dead host, from the cluster (admin)."`
	Usage    usageCmd    `cmd:"" help:"Show who uses the devices, and how long jobs wait."`
	Settings settingsCmd `cmd:"" help:"Show the cluster settings, or change one (admin)."`
	Quota    quotaCmd    `cmd:"" help:"Show the quotas of users, or change them (admin)."`
	Token    tokenCmd    `cmd:"" help:"Create, list and revoke tokens (admin)."`
	Audit    auditCmd    `cmd:"" help:"List who changed what, and when (admin)."`
	Raft     raftCmd     `cmd:"" help:"Inspect the controllers and the replicated log."`
	Ca       caCmd       `cmd:"" help:"Print the certificate of the cluster, or its pin."`
	Login    loginCmd    `cmd:"" help:"Store access to a cluster, with a join code."`
	Ui       uiCmd       `cmd:"" help:"Serve the dashboard and the API on this machine."`
	Mcp      mcpCmd      `cmd:"" help:"Give a coding agent tools to use the devices (MCP)."`
	Whoami   whoamiCmd   `cmd:"" help:"Show the role of your token and your submitter name."`
	Version  versionCmd  `cmd:"" help:"Print the versions of rc and of the controllers."`
	Help     helpCmd     `cmd:"" help:"Show the help of a command, or a guide for AI agents."`

	Context    contextCmd    `cmd:"" help:"List the configured clusters, and select one."`
	Completion completionCmd `cmd:"" help:"Print the completion script for a shell."`

	globalFlags
}

// globalFlags apply to all commands.
type globalFlags struct {
	ContextName string `name:"context" placeholder:"NAME" help:"Cluster to use; rc context list shows them."`
}

const description = `Lease whole devices and run jobs on them.

RC_CONTROLLER contains the addresses of one or more controllers, separated by
commas. RC_TOKEN contains the token, and RC_SUBMITTER the name under which jobs
are submitted. You can also store these settings, for one or more clusters, in a
configuration file: see rc context --help.

Examples:

    rc devices
    rc run -- python train.py
    rc ps
    rc logs -f j-48213
    rc kill j-48213`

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
	outcome        *outcome         // for the final object of -o json; may be nil
	// ctx ends with job.ErrInterrupted at the first SIGINT, SIGTERM or SIGHUP.
	ctx context.Context
	// choice, if not nil, handles SIGINT, and returns false if that ends ctx.
	choice  atomic.Pointer[func() bool]
	signals chan os.Signal // that end ctx
	ctrlC   atomic.Bool    // the last signal was SIGINT
	stopped atomic.Bool    // the user has stopped the job of rc run with Ctrl-C
}

// clock is replaced in tests.
var clock = time.Now

func main() { os.Exit(run()) }

// run executes the command line and returns the exit code.
func run() int {
	term.ShowEscapes()
	stdout := &table.Output{File: os.Stdout}
	clusterTime := &client.Clock{Local: clock}
	a := &app{stdout: stdout, stderr: os.Stderr, env: os.Getenv, now: clusterTime.Now}
	args := os.Args[1:]
	if len(args) == 0 {
		args = []string{"--help"}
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
		return a.fail(&failure.Usage{Text: a.parseError(err)})
	}
	if err := checkValues(parsed); err != nil {
		return a.fail(err)
	}
	a.conf = config.Load(c.ContextName, a.env, a.stderr)
	a.conf.Clock = clusterTime
	ctx, stop := a.interruptible(context.Background())
	defer stop()
	a.ctx = ctx
	if err := parsed.BindToProvider(a.client); err != nil {
		panic(err) // invalid signature
	}
	a.outcome = newOutcome(parsed)
	err = parsed.Run(a)
	a.reportAge()
	if err == nil {
		a.conf.UpdateAddresses(ctx)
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
	if at < 0 || !slices.ContainsFunc(args[:at], runs) {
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
		return slices.Concat(parsed, []string{"--"}, a.command), nil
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
			if slices.Contains([]string{"device", "select", "in", "user"}, v.Name) && parsed.Value(step).String() == "" {
				return &failure.Usage{Text: v.Name + " is empty; leave it out, or give it a value"}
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
	options := append(valueMappers(), kong.Name("rc"), kong.Description(description),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true, WrapUpperBound: helpWidth}),
		kong.Writers(stdout, stderr))
	for field, value := range reflect.ValueOf(c).Elem().Fields() {
		_, command := field.Tag.Lookup("cmd")
		if command && strings.ToLower(field.Name) == word && word != "help" { // the help of a command needs that command
			options = append(options, kong.DynamicCommand(word, field.Tag.Get("help"), "", value.Addr().Interface()))
			return kong.New(&c.globalFlags, options...)
		}
	}
	return kong.New(c, options...)
}

// helpWidth limits the line length of the help, in characters.
const helpWidth = 100

// client returns a client that prints its notices. The Run methods of commands
// receive it as a parameter.
func (a *app) client() (*client.Client, error) {
	c, err := a.conf.NewClient(client.Options{Stale: a.stale, Notify: func(n client.Notice) {
		text := n.String()
		if step := a.staleStep(); step != "" && n.StaleHelps {
			text += ". " + step
		}
		a.logf("%s", text)
	}})
	if out, ok := a.stdout.(*table.Output); ok && a.stale && err == nil {
		out.Stale = c.StaleRead
	}
	return c, err
}

// logf prints one message to stderr, or stores it for the final object. Control characters are escaped.
func (a *app) logf(format string, args ...any) {
	text := human.Clean(fmt.Sprintf(format, args...))
	if a.outcome != nil {
		a.outcome.set(failure.Result{Message: text})
		return
	}
	if term.OnTerminal(a.stderr) {
		text = stepsBelow(text)
	}
	fmt.Fprintf(a.stderr, "rc: %s\n", text)
}

// nextStep is the start of a next step at the end of a message, such as "Stop: rc kill j-1".
var nextStep = regexp.MustCompile(`(?:\. |   )([A-Z][a-z ]*: rc )`)

// stepsBelow puts each next step on a line of its own, so that a terminal does not break the command.
func stepsBelow(text string) string { return nextStep.ReplaceAllString(text, "\n    $1") }
