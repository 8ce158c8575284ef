package main

import (
	"errors"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/term"
)

type execCmd struct {
	Hold   string `arg:"" help:"Hold or running job of yours to run in: its complete ID, or its device (HOST:NAME)."`
	Device string `short:"d" placeholder:"DEV" help:"Use only this device of it, or several separated by commas."`
	jobFlags
	resultFlag
	Timeout time.Duration `placeholder:"D" help:"Fail if it is still queued after this time."`
	NoWait  bool          `help:"Fail immediately if it is still queued."`
}

// Help is shown by rc exec --help.
func (execCmd) Help() string {
	return `Runs a command on the devices of your hold, or inside your running job, as ssh does: rc forwards stdin if it is a pipe or a file, prints the stdout and stderr of the command, and exits with its exit code. Several commands can run at the same time.

With --tty the command runs on a terminal; the default command is a shell. To detach, type ~. at the start of a line; ~~ sends one ~.

In a job, the command has the environment, the directory and the user of the job, for example to find out what it waits for. In a job with a container, it runs in a new container of the same image, which shows the processes of the job.

Waits if the hold or job is still queued. Ctrl-C kills the command; the hold or job continues. All commands are killed when it ends. To start a job that continues without rc, use rc run --in.

Examples:

    rc exec j-48213 -- nvidia-smi
    rc exec j-48213 -- sh -c 'py-spy dump --pid $(pgrep -f train.py)'
    rc exec box:gpu0 -- python train.py
    rc exec j-48213 -d box:gpu1 -- python eval.py
    tar c . | rc exec j-48213 --cwd /work -- tar x
    rc exec --tty j-48213
    rc exec --tty j-48213 -- python`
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
	stderr := r.app.stderr
	if r.merge {
		stderr = r.app.stdout
	}
	_, end, err := r.Client.Attach(r.app.ctx, r.Job.ID, client.AttachOptions{
		Stdout: r.app.stdout, Stderr: stderr, In: r.readStdin(in), Submitter: r.Submitter, Gap: r.Gap,
	})
	if errors.Is(err, client.ErrInputLost) {
		r.stdinLost, err = err, nil
	}
	return r.ReportOutputError(r.OutputEnded(end, err))
}
