package slurm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/auth/login"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// sbatch submits a script. It reads the options (sbatch_settings.go, sbatch_script.go), translates them
// (sbatch_request.go), and chooses the hosts (sbatch_size.go, sbatch_labels.go).
func (c *Call) sbatch(ctx context.Context) error {
	s := &sbatchSettings{subset: sbatchSubset()}
	options, words, err := c.parse(s.subset, true)
	if err != nil {
		return err
	}
	r, err := c.readSubmission(s, options, words)
	if err == nil {
		err = c.checkTokens(r)
	}
	if err != nil {
		return err
	}
	// Only labels and dependencies need a cluster for the translation, so --test-only also works without a login.
	connect := sync.OnceValues(func() (job.Cluster, error) { return c.connectToSubmit(s.has("wait")) })
	if len(s.problems) == 0 {
		if err := r.resolve(ctx, s, connect); err != nil {
			return err
		}
	}
	if len(s.problems) > 0 {
		return c.reportProblems(s.problems)
	}
	if !s.has("test-only") {
		if err := c.requireProjectOnHosts(ctx, s, r, connect); err != nil {
			return err
		}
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
		c.logf("nothing was submitted; unlike sbatch, this command sets no SLURM_* variables, does not export your environment, and writes only to rc logs")
		_, err := fmt.Fprintln(c.Stdout, r.runLine())
		return err
	}
	cluster, err := connect()
	if err != nil {
		return err
	}
	t := cluster.Track(ctx, cluster.Config.Submitter)
	if err := r.submit(ctx, s, t, o); err != nil {
		return err
	}
	c.reportChanges(s, r)
	if !s.has("parsable") { // programs read the number together with stderr
		if warning := r.outputWarning(func() []model.AccountKind { return accountKinds(ctx, cluster.Client, o) }); warning != "" {
			c.logf("%s", warning)
		}
	}
	return c.followBatch(ctx, t, s.has("parsable"), s.has("wait"))
}

// reportProblems prints what is wrong with the options, and returns the exit code.
func (c *Call) reportProblems(problems []error) error {
	for _, problem := range problems[:min(len(problems), maxProblems)] {
		c.log(suggest.Of(problem).Within("error: ", ""))
	}
	if len(problems) > maxProblems {
		c.logf("error: stopped after %d errors; correct these, and submit again", maxProblems)
	}
	return failure.Exit(exitError)
}

// connectToSubmit is connectFor, but refuses the token of a job.
func (c *Call) connectToSubmit(follows bool) (job.Cluster, error) {
	cluster, err := c.connectFor(follows)
	if _, inJob := jobtoken.Parse(cluster.Config.Token); inJob {
		err = errors.New("a job cannot submit jobs unless its submitter is logged in; " + login.Advice(c.getenv) + ", " +
			"submit the next job in advance with --dependency, or requeue this job with scontrol requeue $SLURM_JOB_ID")
	}
	return cluster, err
}

// reportChanges prints how the job differs from the request.
func (c *Call) reportChanges(s *sbatchSettings, r *submission) {
	c.reportIgnored(s.ignored)
	for _, note := range r.notes {
		c.logf("%s", note)
	}
}

// reportObstacles prints why a job would not start at once, such as too few hosts.
func (c *Call) reportObstacles(ctx context.Context, cluster job.Cluster, o client.SubmitOptions) {
	ctx, cancel := context.WithTimeout(ctx, job.CleanupTimeout)
	defer cancel()
	e, err := cluster.Track(ctx, cluster.Config.Submitter).Explain(client.ExplainOptions{
		Selector: o.Selector, Count: o.Count, Hosts: o.Hosts, NoGPU: o.NoGPU, MemoryBytes: o.MemoryBytes, CPUs: o.CPUs, MaxRuntime: o.MaxRuntime,
		Preemptible: o.Preemptible, Setup: o.Setup != "",
	})
	if err != nil {
		c.logError("could not check the request with the cluster: ", err)
		return
	}
	for _, reason := range e.Reasons {
		c.logf("the job could not start now: %s", reason.Message)
	}
}

// submit submits the job or the array with a tracker.
func (r *submission) submit(ctx context.Context, s *sbatchSettings, t *job.Tracker, o client.SubmitOptions) error {
	t.Files, t.Members = r.sync, r.members()
	t.Detached = !s.has("wait")
	t.LocalPackages = s.has("local-packages")
	t.IgnoreChanges = r.ignoreChanges
	if err := t.UseProjectVolumes(); err != nil {
		return err
	}
	t.Target = describe.Requested(&wire.Job{Selector: o.Selector, NoGPU: o.NoGPU, Count: o.Count, Hosts: o.Hosts})
	if r.notifySelf {
		name, err := t.Config.Owner(ctx, t.Client, t.Submitter)
		if err != nil {
			return err
		}
		o.Notify = []string{name}
	}
	err := t.Submit(t.Complete(o))
	if o.Notify != nil && failure.HasCode(err, wire.CodeBadRequest) {
		// That is how a cluster without a chat refuses. Any other cause remains in the second try.
		o.Notify = nil
		err = t.Submit(t.Complete(o))
		s.ignore("--mail-type (the cluster sends no notifications)")
	}
	switch {
	case failure.HasCode(err, "env_too_large"):
		return r.tooLarge(len(o.Env[runner.PayloadEnv]), "the max_env_bytes setting allows")
	case failure.HasCode(err, "runtime_above_ceiling"):
		return aboveCeiling(t, o, err)
	case failure.HasCode(err, failure.CodeNoMatch) && !r.Attached && (o.CPUs > 0 || o.MemoryBytes > 0):
		return failure.Message(err).Within("", ". Options before the file override the script, such as: sbatch -c 1 --mem=0 FILE").Err()
	case err == nil && t.Copies:
		defer t.KeepQueued()()
		err = t.SendFiles()
	}
	return err
}

// aboveCeiling returns the error for a time limit that no matching device allows, with the highest one that does.
func aboveCeiling(t *job.Tracker, o client.SubmitOptions, rejection error) error {
	e, err := t.Explain(client.ExplainOptions{Selector: o.Selector, NoGPU: o.NoGPU, MemoryBytes: o.MemoryBytes, CPUs: o.CPUs})
	if err != nil {
		return rejection
	}
	var highest time.Duration
	for _, d := range e.Devices {
		highest = max(highest, time.Duration(d.CeilingSeconds)*time.Second)
	}
	if highest == 0 || highest >= o.MaxRuntime {
		return rejection
	}
	return fmt.Errorf("--time is %s, but the matching devices allow at most %s; request less, or use --time=0 for their limit",
		model.FormatDuration(o.MaxRuntime), model.FormatDuration(highest))
}

// followBatch prints the number of what was submitted. With wait, it then returns the exit code.
func (c *Call) followBatch(ctx context.Context, t *job.Tracker, parsable, wait bool) error {
	var id string
	if t.Array != nil {
		id = t.Array.ID
	} else {
		id = t.Job.ID
	}
	_, number, _ := strings.Cut(id, "-")
	line := "Submitted batch job " + number
	if parsable {
		line = number
	}
	if _, err := fmt.Fprintln(c.Stdout, line); err != nil {
		return fmt.Errorf("job %s was submitted, but its number could not be printed: %w; stop it with scancel %[1]s", number, err)
	}
	if !wait {
		if t.Job != nil && t.Job.Code == model.EndDependency.String() {
			c.logf("job %s: %s", number, describe.EndText(t.Job))
		}
		return nil
	}
	ended, err := awaitBatch(ctx, t)
	if err != nil {
		return failure.Message(err).Within("job "+number+" continues, but its result could not be read: ", "").
			With(suggest.RC("Wait for it", "wait", id)).Err()
	}
	if t.Array != nil {
		t.ReportArray(ctx, t.Array)
	} else {
		t.ReportNotes(t.Job)
		t.ReportResults(ctx, t.Job)
	}
	code := failure.ExitOK
	for _, view := range ended {
		code = max(code, waitCode(&view.Job))
	}
	switch {
	case t.Array != nil && t.Array.State != wire.ArraySucceeded:
		code = max(code, failure.ExitNoCode) // also if the failed member has left the history
		c.logf("%s", describe.ArrayText(t.Array))
	case t.Array != nil && t.Array.CutShort > 0:
		c.logf("%s", describe.ArrayText(t.Array))
	case t.Array != nil:
	case t.Job.CutShort, t.Job.SetupFailed, t.Job.Code != "" && t.Job.Code != model.EndExited.String():
		c.logf("job %s: %s", number, describe.EndText(t.Job))
	}
	return failure.Exit(code)
}

// awaitBatch waits for the end of a job, or of all members of an array, and returns them.
func awaitBatch(ctx context.Context, t *job.Tracker) (_ []*wire.JobView, err error) {
	if t.Array == nil {
		if t.Job, err = t.Client.WaitTerminal(ctx, t.Job.ID, 0); err != nil {
			return nil, err
		}
		return []*wire.JobView{{Job: *t.Job}}, nil
	}
	if t.Array, err = t.Client.WaitArray(ctx, t.Array.ID, func(*wire.Array) {}); err != nil {
		return nil, err
	}
	views, err := job.ViewsOfArray(ctx, t.Client, t.Array.ID)
	if errors.Is(err, client.ErrNotFound) {
		return nil, nil
	}
	return views, err
}

// waitCode returns the exit code of --wait for a job that has ended. As in Slurm, that for a signal is 1.
func waitCode(j *wire.Job) int {
	if code := failure.JobCode(j); code == failure.ExitOK || j.Signal == "" {
		return code
	}
	return failure.ExitNoCode
}
