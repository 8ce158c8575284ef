package main

import (
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/wire"
)

type changeCmd struct {
	Jobs        []string      `arg:"" name:"job" help:"Full IDs of queued jobs, GPU reservations or arrays."`
	MaxRuntime  time.Duration `placeholder:"D" help:"New time limit, e.g. 2h; 0 uses the device's limit."`
	Priority    priority      `placeholder:"N" help:"New priority from -10 to 10; higher starts sooner."`
	Name        string        `placeholder:"NAME" help:"New job name; '' removes the name."`
	AtOnce      int           `placeholder:"N" help:"Run at most N array members concurrently; 0 means no limit."`
	StopWaiting bool          `help:"Let the job start without result files that are currently unavailable. Future results are still stored."`
	NoResults   bool          `help:"Let the job start on any host without the result files it is waiting for, and stop storing its results."`
	As          string        `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	resultFlag
}

func (v *changeCmd) Run(a *app, c *client.Client) error {
	o := client.ChangeOptions{
		MaxRuntime: ifGiven(a, "max-runtime", v.MaxRuntime), Priority: ifGiven(a, "priority", int(v.Priority)), Name: ifGiven(a, "name", v.Name),
		NoResults: v.NoResults, StopWaiting: v.StopWaiting, AtOnce: ifGiven(a, "at-once", v.AtOnce),
	}
	if o == (client.ChangeOptions{}) {
		return &failure.Usage{Text: "nothing to change; add --max-runtime, --priority, --name, --at-once, --stop-waiting or --no-results"}
	}
	if v.AtOnce < 0 {
		return &failure.Usage{Text: "--at-once is negative; use a number of jobs, or 0 for no limit"}
	}
	if err := joboption.CheckLimit("--max-runtime", v.MaxRuntime); err != nil {
		return err
	}
	o.Submitter = human.FirstOf(v.As, a.conf.Submitter)
	return a.each(v.Jobs, func(id string) error {
		changed, text, err := a.cluster(c).Change(a.ctx, id, o)
		if err != nil {
			return err
		}
		a.follow(func() *wire.Job { return changed })
		a.logf("%s", text)
		return nil
	})
}
