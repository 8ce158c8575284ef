package slurm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/foreign"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
)

// Names are the commands of Slurm that rc supports.
var Names = runner.Commands

// Call is one run of a command. Its Name is one of Names or absentNames, or batch, step or address.
type Call runner.Process

// absentNames are other programs of Slurm. Through a link with such a name, rc prints what to use instead.
var absentNames = []string{"sacctmgr", "salloc", "sattach", "sbcast", "sdiag", "seff", "sinfo", "sprio", "sreport", "sshare", "sstat", "sview"}

// exitError is the exit code of an error, as in Slurm.
const exitError = 1

// Find returns the call in a command line of rc, which begins with the name of the program.
func Find(argv []string) (c *Call, ok bool) {
	c = &Call{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	program, words := strings.TrimSuffix(filepath.Base(argv[0]), ".exe"), argv[1:]
	if len(words) > 1 && words[0] == "--context" {
		c.Context, words = words[1], words[2:]
	} else if len(words) > 0 && strings.HasPrefix(words[0], "--context=") {
		c.Context, words = strings.TrimPrefix(words[0], "--context="), words[1:]
	}
	switch {
	case slices.Contains(Names, program), slices.Contains(absentNames, program):
		c.Name, c.Args, c.Context = program, argv[1:], ""
	case len(words) > 0 && slices.Contains(Names, words[0]):
		c.Name, c.Args = words[0], words[1:]
	case len(words) == 2 && words[0] == "help" && slices.Contains(Names, words[1]):
		c.Name, c.Args = words[1], []string{"--help"}
	case len(words) > 1 && words[0] == "slurm" && slices.Contains([]string{"batch", "step", "address"}, words[1]):
		c.Name, c.Args = words[1], words[2:]
	default:
		return nil, false
	}
	c.Environ = os.Environ()
	return c, true
}

// subsets returns the tables of the commands, in the order of Names.
func subsets() []subset {
	return []subset{sbatchSubset(), srunSubset(), squeueSubset(), sacctSubset(), scancelSubset(), scontrolSubset()}
}

// Options yields the options of the command that have an effect, such as "--time", with their descriptions.
func (c *Call) Options(yield func(option, text string) bool) {
	if i := slices.Index(Names, c.Name); i >= 0 {
		for _, r := range subsets()[i].with(translated) {
			if !yield("--"+r.long, withoutTicks(r.text)) {
				return
			}
		}
	}
}

// Run runs the command and returns its exit code. As in Slurm, that of an error is 1. Only an srun outside of a
// job needs follow.
func (c *Call) Run(ctx context.Context, follow Follower) int {
	err := c.run(ctx, follow)
	if aborted, ok := errors.AsType[*job.Aborted](err); ok {
		c.log(suggest.Join(". ", aborted.Messages...).Within("error: ", ""))
		return exitError
	}
	if code, ok := errors.AsType[failure.Exit](err); ok {
		return int(code)
	}
	if err != nil {
		c.logError("error: ", err)
		return exitError
	}
	return failure.ExitOK
}

// run returns a failure.Exit to choose the exit code without a message.
func (c *Call) run(ctx context.Context, follow Follower) error {
	switch c.Name {
	case "sbatch":
		return c.sbatch(ctx)
	case "srun":
		return c.srun(ctx, follow)
	case "squeue":
		return c.squeue(ctx)
	case "sacct":
		return c.sacct(ctx)
	case "scancel":
		return c.scancel(overload.Urgent(ctx))
	case "scontrol":
		return c.scontrol(ctx)
	case "batch":
		return c.process().RunScript(ctx)
	case "step":
		return c.process().RunTasks(ctx)
	case "address":
		return c.process().PrintAddress(ctx)
	}
	return errAbsent(c.Name)
}

// errAbsent returns the error for one of absentNames.
func errAbsent(name string) error {
	return fmt.Errorf("rc does not support this Slurm command; %s", foreign.Command("", name))
}

// connect returns the cluster as rc finds it: with the login of the user, else with the token of the job.
func (c *Call) connect() (job.Cluster, error) { return c.connectFor(false) }

// connectFor is like connect, but sets config.Config.Follows to follows.
func (c *Call) connectFor(follows bool) (job.Cluster, error) {
	conf := config.Load(c.Context, c.getenv, c.Stderr)
	conf.Follows = follows
	conf.Clock = &client.Clock{Local: time.Now}
	api, err := conf.NewClient(client.Options{Notify: func(n client.Notice) { c.logf("%s", n) }})
	return job.Cluster{Client: api, Config: conf, Now: conf.Clock.Now, Events: func(e job.Event) { c.log(job.MessageOf(e)) }}, err
}

// process returns the call for package runner.
func (c *Call) process() *runner.Process { return (*runner.Process)(c) }

// logf prints one message to stderr. Control characters are escaped.
func (c *Call) logf(format string, args ...any) { c.process().Logf(format, args...) }

// log is like logf, for a message with next steps.
func (c *Call) log(m suggest.Message) {
	_, _ = fmt.Fprintf(c.Stderr, "%s: %s\n", c.Name, term.LayOut(c.Stderr, m))
}

// logError prints an error and its next steps after a prefix.
func (c *Call) logError(prefix string, err error) { c.log(failure.Message(err).Within(prefix, "")) }

// getenv returns a variable of the command, or "".
func (c *Call) getenv(name string) string { return c.process().Getenv(name) }
