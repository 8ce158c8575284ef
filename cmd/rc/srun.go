package main

import (
	"context"
	"os"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/slurm"
)

// followSrun runs the job of an srun outside of a job. As in Slurm, the job ends with srun.
func followSrun(ctx context.Context, f *slurm.Foreground) error {
	a := &app{stdout: os.Stdout, stderr: os.Stderr, env: os.Getenv, now: f.Cluster.Now, conf: f.Cluster.Config, verb: "srun"}
	ctx, stop := a.interruptible(ctx)
	defer stop()
	a.ctx = ctx
	r := a.runner(f.Cluster.Client, "")
	r.detachAfter = detachTimeout
	o := f.Prepare(r.Tracker)
	o.Merge = term.OneOutput()
	if f.Terminal {
		f.SetStderr(currentStderr{a})
		flags := runCmd{jobFlags: jobFlags{Command: o.Command}}
		if err := flags.setTerminal(a, o.Env); err != nil {
			return err
		}
	}
	err := f.Submit(ctx, r.Tracker, o)
	if err != nil && !a.interrupted() {
		return err
	}
	if err == nil {
		err = r.followJob(false, o)
	}
	code := a.fail(err)
	a.endLoop(code)
	return failure.Exit(code)
}

// currentStderr writes to the stderr of an app, which is replaced while the terminal is in raw mode.
type currentStderr struct{ app *app }

func (w currentStderr) Write(p []byte) (int, error) { return w.app.stderr.Write(p) }
