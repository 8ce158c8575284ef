package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/alecthomas/kong"
	"golang.org/x/sys/unix"

	"rcd/agent/probe"
	"rcd/agent/shim"
	"rcd/agent/tunnel"
	"rcd/cmd/rcd/internal/cuda"
	"rcd/cmd/rcd/internal/sdnotify"
	"rcd/filecopy"
	"rcd/internal/text/typedflag"
	builds "rcd/internal/version"
)

// version is set by scripts/release, with -ldflags "-X main.version=…".
var version string

// build returns the version and the commit, such as 0.6.0-dev+794d2ba1.
func build() string { return builds.Own(version).String() }

type cli struct {
	Init    initCmd    `cmd:"" group:"Set up:" help:"Install rc on this machine, and create or join a cluster."`
	Dev     devCmd     `cmd:"" group:"Set up:" help:"Run a development cluster on this machine."`
	Join    joinCmd    `cmd:"" group:"Set up:" help:"Exchange a join code for this host's cluster credentials."`
	Secrets secretsCmd `cmd:"" group:"Set up:" help:"Generate secrets to set up a cluster without join codes."`
	Serve   serveCmd   `cmd:"" group:"Run:" help:"Run a controller."`
	Agent   agentCmd   `cmd:"" group:"Run:" help:"Run or inspect the agent on a GPU host."`
	Config  configCmd  `cmd:"" group:"Inspect and repair:" help:"Check configuration files."`
	Log     logCmd     `cmd:"" group:"Inspect and repair:" help:"Read or verify a stopped controller's Raft log."`
	Recover recoverCmd `cmd:"" group:"Inspect and repair:" help:"Recover from permanent quorum loss using one controller."`
	Version versionCmd `cmd:"" group:"Inspect and repair:" help:"Print the version."`

	LogLevel string `help:"Minimum log level: debug, info, warn or error." default:"info" enum:"debug,info,warn,error" env:"RCD_LOG_LEVEL" reload:""`
	// LogFormat is only declared and checked here; see logFormatOf.
	LogFormat string `help:"Log format for rcd serve and rcd agent: text, or json for one object per line." default:"text" enum:"text,json" env:"RCD_LOG_FORMAT"`
}

// session contains what all commands need.
type session struct {
	args   []string
	ctx    context.Context  // ends with one of endSignals
	hangup <-chan os.Signal // SIGHUP, for a command that reloads its configuration; else nil
	logger *slog.Logger
	level  *slog.LevelVar // of logger
	format logFormat      // of logger
	stdout io.Writer
	stderr io.Writer
}

type versionCmd struct{}

func (versionCmd) Run(s *session) error {
	_, err := fmt.Fprintln(s.stdout, "rcd", build())
	return err
}

// heapSampleBytes is the distance between two samples of the heap profile for rc debug. With Go's default of
// 512 KiB, the samples cost 1 % of the CPU time of a write.
const heapSampleBytes = 4 << 20

func main() {
	runtime.MemProfileRate = heapSampleBytes
	// The shim bypasses the parser and the setup below, because it must start fast
	// and run longer than its parent. So do the other sides of rc cp, rc forward and rc ssh.
	if len(os.Args) > 1 && os.Args[1] == "shim" {
		os.Exit(shim.Main())
	}
	if len(os.Args) == 3 && os.Args[1] == tunnel.SessionCommand {
		os.Exit(tunnel.Session(os.Args[2]))
	}
	if len(os.Args) == 3 && os.Args[1] == cuda.Command {
		os.Exit(cuda.Main(os.Args[2]))
	}
	if len(os.Args) >= 4 && os.Args[1] == filecopy.ConfinedCommand {
		os.Exit(filecopy.MainConfined(os.Args[2], os.Args[3:]))
	}
	if len(os.Args) == 2 {
		switch os.Args[1] {
		case "copy":
			os.Exit(filecopy.Main())
		case "forward":
			os.Exit(tunnel.Forward())
		case "sshd":
			os.Exit(tunnel.SSHD())
		case probe.CheckCommand:
			os.Exit(probe.CheckMain())
		}
	}
	if len(os.Args) > 1 && os.Args[1] == completeCommand {
		os.Exit(complete(os.Stdout, os.Args[2:]))
	}
	os.Exit(run(os.Args[1:]))
}

// newParser returns a parser that writes to c.
func newParser(c *cli) (*kong.Kong, error) {
	return kong.New(c, append(typedflag.Options(),
		kong.Name("rcd"),
		kong.Description("Run the rc daemons: controllers manage the cluster, and agents run jobs on GPU hosts.\n\nTo try a cluster on this machine: rcd dev\n\nTo set up a cluster that starts at boot: sudo rcd init"),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
		kong.UsageOnError(),
		kong.PostBuild(nameVariables),
	)...)
}

// parse parses a command line, the variables and the configuration file of a controller.
func parse(args []string) (*cli, *kong.Context, error) {
	var c cli
	parser, err := newParser(&c)
	if err == nil {
		err = unsetEmpty(parser.Model)
	}
	if err != nil {
		return nil, nil, err
	}
	kctx, err := parser.Parse(args)
	return &c, kctx, err
}

// exitCode is an error that ends the process with a code. The reason is already printed.
type exitCode int

func (e exitCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

func run(args []string) int {
	if len(args) == 1 && args[0] == "--version" {
		args = []string{"version"}
	}
	environment := os.Environ() // before variables are removed from it
	c, kctx, err := parse(args)
	format := logText
	if err != nil || kctx.Command() == agentRun || kctx.Command() == serveRun {
		format = logFormatOf(args)
	}
	if errors.As(err, new(fileError)) {
		format.fatal(err)
		return 1
	}
	if err != nil {
		format.fatal(fmt.Errorf("%w\nrcd: see rcd --help", err))
		return 2
	}
	var hangup chan os.Signal
	if command := kctx.Command(); command == agentRun || command == serveRun {
		hangup = make(chan os.Signal, 1)
		signal.Notify(hangup, syscall.SIGHUP)
		defer signal.Stop(hangup)
	}
	ctx, stop := signal.NotifyContext(context.Background(), endSignals(hangup != nil)...)
	defer stop()
	signalled := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if kctx.Command() == agentRun {
		probe.FollowUpgrades(func() { cancel(errNewDriver) })
	}
	level := new(slog.LevelVar)
	if err := level.UnmarshalText([]byte(c.LogLevel)); err != nil {
		format.fatal(err)
		return 2
	}
	s := &session{
		args:   args,
		ctx:    ctx,
		hangup: hangup,
		logger: format.logger(os.Stderr, level),
		level:  level,
		format: format,
		stdout: os.Stdout,
		stderr: os.Stderr,
	}
	if format == logJSON {
		slog.SetDefault(s.logger) // libraries use package log
	}
	if err := refuseFirstFormat(kctx); err != nil {
		format.fatal(err)
		return 1
	}
	var code exitCode
	if err := kctx.Run(s); errors.As(err, &code) {
		return int(code)
	} else if err != nil && !errors.Is(err, context.Canceled) {
		format.fatal(err)
		return 1
	}
	if errors.Is(context.Cause(ctx), errNewDriver) && signalled.Err() == nil {
		s.logger.Info("starting the agent again; its jobs continue", "reason", errNewDriver)
		format.fatal(fmt.Errorf("start the agent again: %w", execSelf(environment)))
		return 1
	}
	return 0
}

// errNewDriver is the cause with which the context of an agent ends if it must start again.
var errNewDriver = errors.New("the NVIDIA driver was upgraded, and only a new process can load its library")

// execSelf replaces this process with a new run of its command line. The PID stays, so this needs no
// service manager. It returns only with an error.
func execSelf(environment []string) error {
	path, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(path, os.Args, environment)
}

// agentRun is the command that runs an agent.
const agentRun = "agent run"

// endSignals returns the signals that end a command. They include SIGHUP, which is sent
// when the terminal is closed, unless it is ignored, as under nohup.
func endSignals(reloads bool) []os.Signal {
	signals := []os.Signal{syscall.SIGINT, syscall.SIGTERM}
	if !reloads && !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// hideSecrets prevents jobs of the same user from reading the tokens of the daemon in
// /proc/PID/environ or its memory. Root can still read them.
func hideSecrets(logger *slog.Logger) {
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, dumpable, 0, 0, 0); err != nil {
		logger.Warn("processes of the same user can read the environment of the daemon", "err", err)
	}
}

// serviceManager returns the connection to the service manager, which is nil if there is none. It
// removes its address from the environment.
func serviceManager(logger *slog.Logger) *sdnotify.Notifier {
	notifier, err := sdnotify.FromEnvironment()
	if err != nil {
		logger.Warn("no notifications to the service manager", "err", err)
	}
	return notifier
}
