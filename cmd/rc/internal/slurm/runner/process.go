package runner

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"rcd/client"
	"rcd/internal/auth/login"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Commands are the commands of Slurm that rc supports. Scripts and tasks find them in their PATH.
var Commands = []string{"sbatch", "srun", "squeue", "sacct", "scancel", "scontrol"}

// Process is one run of rc as a command of Slurm, or as a program of this package.
type Process struct {
	Name    string   // begins its messages
	Args    []string // after the name
	Context string   // the cluster to use; "": the selected one
	Environ []string

	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// Logf prints one message to stderr. Control characters are escaped.
func (c *Process) Logf(format string, args ...any) {
	_, _ = fmt.Fprintf(c.Stderr, "%s: %s\n", c.Name, textfmt.Line(fmt.Sprintf(format, args...)))
}

// Getenv returns a variable of the command, or "".
func (c *Process) Getenv(name string) string {
	for _, pair := range slices.Backward(c.Environ) {
		if key, value, _ := strings.Cut(pair, "="); key == name {
			return value
		}
	}
	return ""
}

// OwnJobView returns the job whose token a client has. For a job on several hosts, that is rank 0.
func OwnJobView(ctx context.Context, api *client.Client) (*wire.JobView, error) {
	who, err := api.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	view, err := api.JobView(ctx, who.Job)
	if err != nil || view.Job.Rank == 0 {
		return view, err
	}
	number, _ := model.ParseJobID(view.Job.ID)
	return api.JobView(ctx, model.JobID(number-uint64(view.Job.Rank)))
}

// OwnJobClient returns a client with the token of the job in which the command runs, or nil outside of a job.
func (c *Process) OwnJobClient() (*client.Client, error) {
	conf := login.OfJob(c.Getenv)
	if conf.Err != nil || c.Context != "" {
		return nil, nil
	}
	return client.New(client.Options{Controllers: conf.Controllers, Token: conf.Token, Pin: conf.Pin, Notify: func(n client.Notice) { c.Logf("%s", n) }})
}
