package main

import (
	"errors"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/term"
)

type execCmd struct {
	Hold   string `arg:"" help:"Your running job or hold (GPU reservation), given by full ID or device (HOST:NAME)."`
	Device string `short:"d" placeholder:"DEV" help:"Use only these devices from the hold or job (comma-separated)."`
	jobFlags
	resultFlag
	Timeout time.Duration `placeholder:"D" help:"Fail if the hold or job stays queued this long."`
	NoWait  bool          `help:"Fail immediately if the hold or job is still queued."`
}

func (v *execCmd) Run(a *app) error {
	in := runCmd{In: v.Hold, Device: v.Device, Timeout: v.Timeout, NoWait: v.NoWait, jobFlags: v.jobFlags, runFormat: runFormat(v.resultFlag), exec: true}
	return in.Run(a)
}

// pipe is follow for a job that receives stdin and whose output is not stored.
func (r *runner) pipe() error {
	in, err := term.OpenInput()
	if err != nil {
		return err
	}
	defer in.Close()
	stdout, stderr := term.JobOutput(r.app.stdout, r.app.stderr, r.merge)
	_, end, err := r.Client.Attach(r.app.ctx, r.Job.ID, client.AttachOptions{
		Stdout: stdout, Stderr: stderr, In: r.readStdin(in), Submitter: r.Submitter, Gap: r.Gap,
	})
	if errors.Is(err, client.ErrInputLost) {
		r.stdinLost, err = err, nil
	}
	return r.ReportOutputError(r.OutputEnded(end, err))
}
