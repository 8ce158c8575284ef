package slurm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/config"
	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/job"
)

// Names are the commands of Slurm that rc offers.
var Names = []string{"sbatch", "srun", "squeue", "sacct", "scancel", "scontrol"}

// Call is one run of a command.
type Call struct {
	Name    string   // one of Names, or batch or step
	Args    []string // after the name
	Context string   // the cluster to use; "": the selected one
	Environ []string

	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// Find returns the call in a command line of rc, which begins with the name of the program.
func Find(argv []string) (c *Call, ok bool) {
	c = &Call{Environ: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	switch program := strings.TrimSuffix(filepath.Base(argv[0]), ".exe"); {
	case slices.Contains(Names, program):
		c.Name, c.Args = program, argv[1:]
	case len(argv) > 1 && slices.Contains(Names, argv[1]):
		c.Name, c.Args = argv[1], argv[2:]
	case len(argv) > 2 && argv[1] == "slurm" && (argv[2] == "batch" || argv[2] == "step"):
		c.Name, c.Args = argv[2], argv[3:]
	default:
		return nil, false
	}
	return c, true
}

// Run runs the command and returns its exit code. As in Slurm, that of an error is 1.
func (c *Call) Run(ctx context.Context) int {
	err := c.run(ctx)
	if aborted, ok := errors.AsType[*job.Aborted](err); ok {
		c.logf("error: %s", aborted)
		return failure.ExitFailed
	}
	if code, ok := errors.AsType[failure.Exit](err); ok {
		return int(code)
	}
	if err != nil {
		c.logf("error: %s", failure.Text(err))
		return failure.ExitFailed
	}
	return failure.ExitOK
}

// run returns a failure.Exit to choose the exit code without a message.
func (c *Call) run(ctx context.Context) error {
	switch c.Name {
	case "sbatch":
		return c.sbatch(ctx)
	case "srun":
		return c.srun(ctx)
	case "squeue":
		return c.squeue(ctx)
	case "sacct":
		return c.sacct(ctx)
	case "scancel":
		return c.scancel(ctx)
	case "scontrol":
		return c.scontrol(ctx)
	case "batch":
		return c.batch(ctx)
	case "step":
		return c.step(ctx)
	}
	panic("slurm: unknown command " + c.Name)
}

// logf prints one message to stderr. Control characters are escaped.
func (c *Call) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(c.Stderr, "%s: %s\n", c.Name, human.Clean(fmt.Sprintf(format, args...)))
}

// getenv returns a variable of the command, or "".
func (c *Call) getenv(name string) string {
	for _, pair := range slices.Backward(c.Environ) {
		if key, value, _ := strings.Cut(pair, "="); key == name {
			return value
		}
	}
	return ""
}

// connect returns the cluster as rc finds it: with the login of the user, else with the token of the job.
func (c *Call) connect() (job.Cluster, error) {
	conf := config.Load(c.Context, c.getenv, c.Stderr)
	conf.Clock = &client.Clock{Local: time.Now}
	api, err := conf.NewClient(client.Options{Notify: func(n client.Notice) { c.logf("%s", n) }})
	return job.Cluster{Client: api, Config: conf, Now: conf.Clock.Now, Events: func(e job.Event) { c.logf("%s", e) }}, err
}
