package slurm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
)

// Foreground is the job of an srun that runs outside of a job. It is a job like that of sbatch, whose script is one step.
type Foreground struct {
	Cluster  job.Cluster
	Options  client.SubmitOptions
	Terminal bool // the job needs the terminal on stdin
	Stdin    bool // the tasks read stdin
	Quiet    bool // print nothing about the wait in the queue
	// Submit submits the job with a tracker of Cluster.
	Submit func(context.Context, *job.Tracker, client.SubmitOptions) error
	// SetStderr redirects the messages of srun, such as those about its connection. Call it before Submit.
	SetStderr func(io.Writer)
}

// Prepare sets the session, the input and the events of the tracker of the job, and returns the options for Submit.
func (f *Foreground) Prepare(t *job.Tracker) client.SubmitOptions {
	o := f.Options
	t.Exec, t.FirstRank = true, true
	if f.Quiet {
		report := t.Events
		t.Events = func(e job.Event) {
			switch e.(type) {
			case job.Queued, job.Waiting, job.Advised:
			default:
				report(e)
			}
		}
	}
	if f.Terminal { // rc attach can take it over, so it has no session after its start
		t.Stdio, o.QueueSession = job.StdioTTY, job.QueueSession
		return o
	}
	t.Session = job.QueueSession // for an srun that was killed
	if f.Stdin && (term.StdinIsData() || term.InForeground()) {
		t.Stdio = job.StdioStdin
	}
	return o
}

// Follower submits a job and follows it, as rc run does. After the submit, its error is a failure.Exit.
type Follower func(context.Context, *Foreground) error

// stepOnlyOptions describe the step of an srun outside of a job. The others describe its job.
var stepOnlyOptions = strings.Fields(
	"distribution error exact gpu-bind input kill-on-bad-exit label mpi open-mode output overcommit overlap quiet unbuffered wait whole")

// srunJobVariables are the variables from which Slurm's srun reads options of its job. A later one overrides an earlier one.
var srunJobVariables = [][2]string{
	{"SLURM_CONSTRAINT", "constraint"}, {"SLURM_CPUS_PER_GPU", "cpus-per-gpu"}, {"SRUN_CPUS_PER_TASK", "cpus-per-task"},
	{"SLURM_DEPENDENCY", "dependency"}, {"SLURM_EXPORT_ENV", "export"}, {"SRUN_EXPORT_ENV", "export"}, {"SLURM_GPUS", "gpus"},
	{"SLURM_GPUS_PER_NODE", "gpus-per-node"}, {"SLURM_GPUS_PER_TASK", "gpus-per-task"}, {"SLURM_GRES", "gres"},
	{"SLURM_JOB_NAME", "job-name"}, {"SLURM_MEM_PER_CPU", "mem-per-cpu"}, {"SLURM_MEM_PER_GPU", "mem-per-gpu"},
	{"SLURM_MEM_PER_NODE", "mem"}, {"SLURM_NNODES", "nodes"}, {"SLURM_JOB_NUM_NODES", "nodes"}, {"SLURM_NPROCS", "ntasks"},
	{"SLURM_NTASKS", "ntasks"}, {"SLURM_NTASKS_PER_GPU", "ntasks-per-gpu"}, {"SLURM_NTASKS_PER_NODE", "ntasks-per-node"},
	{"SLURM_PARTITION", "partition"}, {"SLURM_SIGNAL", "signal"}, {"SLURM_TIMELIMIT", "time"},
}

// outsideRequest is the options of an srun outside of a job.
type outsideRequest struct {
	job      *sbatchSettings
	step     []given
	terminal bool
	jobID    string // of --jobid
}

// readOutsideRequest divides options between the job and its step.
func (c *Call) readOutsideRequest(options []given) outsideRequest {
	q, table := outsideRequest{job: &sbatchSettings{subset: sbatchSubset()}}, srunSubset()
	s := q.job
	for _, v := range srunJobVariables {
		if value := c.getenv(v[0]); value != "" {
			s.add(fromVariable, v[0], []given{{v[1], value, true}})
		}
	}
	for _, name := range []string{"SLURM_CLUSTERS", "SLURM_EXCLUSIVE", "SLURM_IMMEDIATE", "SLURM_RESERVATION"} {
		if c.getenv(name) != "" {
			s.ignore("%s", name)
		}
	}
	s.add(fromCommandLine, "", []given{{long: "no-requeue"}}) // its input and output cannot be repeated
	for _, o := range options {
		inStep := table.rule(o.long)
		i := slices.IndexFunc(s.subset.rules, func(r rule) bool { return r.long == o.long })
		switch {
		case o.long == "pty":
			q.terminal = true
		case o.long == "jobid":
			q.jobID = o.value
		case slices.Contains(stepOnlyOptions, o.long):
			q.step = append(q.step, o)
		case i >= 0 && (inStep.treatment != ignored || s.subset.rules[i].treatment != refused):
			s.add(fromCommandLine, "", []given{o})
		case inStep.treatment == refused:
			s.problems = append(s.problems, inStep.refusal())
		default:
			s.ignore("--%s", o.long)
		}
	}
	return q
}

// srunOutside submits a job for one step, and follows it.
func (c *Call) srunOutside(ctx context.Context, options []given, command []string, follow Follower) error {
	q := c.readOutsideRequest(options)
	s := q.job
	if id := cmp.Or(q.jobID, c.getenv("SLURM_JOB_ID")); id != "" {
		return errOtherJob(id, q, command)
	}
	step, err := readStepRequest(srunSubset(), q.step, func(string) string { return "" })
	if err != nil {
		return err
	}
	r, err := q.submission(c, command)
	if err == nil {
		err = c.checkTokens(r)
	}
	connect := sync.OnceValues(func() (job.Cluster, error) { return c.connectToSubmit(true) })
	if err == nil && len(s.problems) == 0 {
		err = r.resolve(ctx, s, connect)
	}
	if err != nil {
		return err
	}
	r.checkTerminal(s)
	if len(s.problems) > 0 {
		return c.reportProblems(s.problems)
	}
	o, err := r.submitOptions(c.getenv("PATH"))
	if err != nil {
		return err
	}
	if s.has("test-only") {
		c.reportChanges(s, r)
		if cluster, err := connect(); err == nil {
			c.reportObstacles(ctx, cluster, o)
		}
		c.logf("nothing was submitted; unlike srun, this command starts once on each host, and sets no SLURM_* variables")
		_, err := fmt.Fprintln(c.Stdout, strings.Replace(r.runLine(), " --detach", ttyFlag(q.terminal), 1))
		return err
	}
	cluster, err := connect()
	if err != nil {
		return err
	}
	defer cluster.Client.Close()
	send := func(ctx context.Context, t *job.Tracker, o client.SubmitOptions) error {
		err := r.submit(ctx, s, t, o)
		if err == nil && !step.Quiet {
			c.reportChanges(s, r)
		}
		return err
	}
	return follow(ctx, &Foreground{
		Cluster: cluster, Options: o, Terminal: r.Terminal, Stdin: step.ReadsStdin(), Quiet: step.Quiet, Submit: send,
		SetStderr: func(w io.Writer) { c.Stderr = w },
	})
}

// submission returns the job, before its size is chosen.
func (q outsideRequest) submission(c *Call, command []string) (*submission, error) {
	r := &submission{label: "srun", command: command}
	r.Name, r.Attached = path.Base(command[0]), true
	if stdin, isFile := c.Stdin.(*os.File); q.terminal && isFile && term.IsTerminal(int(stdin.Fd())) {
		r.Terminal = true
	} else if q.terminal { // as in Slurm
		q.job.ignore("--pty (stdin is not a terminal)")
	}
	var args []string
	for _, o := range q.step {
		if r.Terminal && o.long != "unbuffered" && o.long != "quiet" {
			q.job.ignore("--%s (with --pty)", o.long)
		} else {
			args = append(args, o.word())
		}
	}
	for _, word := range slices.Concat(args, []string{"--"}, command) {
		r.Args = append(r.Args, []byte(word))
	}
	return r, r.translate(c, q.job)
}

// checkTerminal adds what a job with a terminal cannot do.
func (r *submission) checkTerminal(s *sbatchSettings) {
	switch {
	case !r.Terminal:
	case r.shape.hosts > 1:
		s.problems = append(s.problems, fmt.Errorf(
			"--pty needs a job on one host, not on %d; submit the job with sbatch --wrap='sleep 2h', and enter it with rc exec --tty JOB", r.shape.hosts))
	case r.Signal != "":
		s.reject("signal", errors.New("a job with --pty gets no signal before its time limit; remove one of the two"))
	case r.Tasks > 1:
		r.notes = append(r.notes, fmt.Sprintf("with --pty, only task 0 starts; an srun in it starts %d tasks", r.Tasks))
	}
}

// errOtherJob returns the error for a step in a job whose token srun does not have.
func errOtherJob(id string, q outsideRequest, command []string) error {
	args := []string{"exec"}
	if q.terminal {
		args = append(args, "--tty")
	}
	args = slices.Concat(args, []string{"j-" + id, "--"}, command)
	if q.jobID == "" {
		return suggest.Text("SLURM_JOB_ID is set, but RC_JOB_TOKEN is not; unset it for a new job").
			With(suggest.RC("Or run the command in that job", args...)).Err()
	}
	return suggest.Text("--jobid works only inside that job").With(suggest.RC("Run the command from here", args...)).Err()
}

func ttyFlag(terminal bool) string {
	if terminal {
		return " --tty"
	}
	return ""
}
