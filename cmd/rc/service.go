package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

type serviceCmd struct {
	Set    serviceSetCmd    `cmd:"" help:"Create a service or replace its job, and start it."`
	Change serviceChangeCmd `cmd:"" help:"Change a service's users or idle time without a restart."`
	List   serviceListCmd   `cmd:"" help:"List the services."`
	Show   serviceShowCmd   `cmd:"" help:"Show the details of a service."`
	Stop   serviceStopCmd   `cmd:"" help:"Stop a service until its owner starts it."`
	Start  serviceStartCmd  `cmd:"" help:"Start a stopped, failed or sleeping service."`
	Rm     serviceRmCmd     `cmd:"" help:"Stop a service and delete it, with its files and secrets."`
}

type serviceChangeCmd struct {
	Service    string        `arg:"" help:"Name of your service."`
	Share      []string      `placeholder:"NAME" help:"Replace the list of other users who can call the service: e.g. ann,bob, or all, or '' for none."`
	YieldAfter time.Duration `placeholder:"D" help:"Release the GPUs to queued jobs after this long without a request; 0 never releases them."`
	As         string        `placeholder:"NAME" help:"Act as this service owner (overrides RC_SUBMITTER)."`
	resultFlag
}

func (v *serviceChangeCmd) Run(a *app, c *client.Client) error {
	if err := cmp.Or(checkServiceNames(v.Service), joboption.CheckLimit("--yield-after", v.YieldAfter)); err != nil {
		return err
	}
	o := client.ServiceChanges{
		Share: ifGiven(a, "share", v.Share), YieldAfter: ifGiven(a, "yield-after", v.YieldAfter), Submitter: human.FirstOf(v.As, a.conf.Submitter),
	}
	if o.Share == nil && o.YieldAfter == nil {
		return &failure.Usage{Text: "nothing to change; give --share or --yield-after, or use rc service set for other options"}
	}
	s, err := c.ChangeService(a.ctx, v.Service, o)
	if err != nil {
		return err
	}
	return a.done("%s", describe.ServiceOptions(s))
}

type serviceListCmd struct {
	Mine bool `help:"List only your services."`
	format
	staleFlag
	watching
}

func (v *serviceListCmd) Run(a *app, c *client.Client) error {
	mine, err := mineFlag{v.Mine}.submitter(a, c)
	if err != nil {
		return err
	}
	return v.watching.show(a, v.Output, func(since client.Since) (func(io.Writer) error, uint64, error) {
		all, index, err := c.ServicesSince(a.ctx, since)
		var listed []wire.Service
		for _, s := range all {
			if !v.Mine || s.Owner == mine {
				listed = append(listed, s)
			}
		}
		return func(w io.Writer) error { return describe.ServiceListing(a.now()).Print(w, v.Output, listed, nil) }, index, err
	})
}

type serviceShowCmd struct {
	Service string `arg:"" help:"Name of the service."`
	format
	staleFlag
}

func (v *serviceShowCmd) Run(a *app, c *client.Client) error {
	if err := checkServiceNames(v.Service); err != nil {
		return err
	}
	s, err := c.Service(a.ctx, v.Service)
	if err != nil {
		return err
	}
	return a.showService(c, v.format, s)
}

func (a *app) showService(c *client.Client, f format, s *wire.Service) error {
	d := a.cluster(c).DescribeService(a.ctx, s)
	return f.show(a.stdout, d, s.Name, func() error { return describe.PrintService(a.stdout, d, a.now()) })
}

// checkServiceNames refuses words that cannot name a service. An empty one would select another route.
func checkServiceNames(names ...string) error {
	for _, name := range names {
		if err := model.CheckServiceName(name); err != nil {
			return &failure.Usage{Text: err.Error()}
		}
	}
	return nil
}

// startFlags are the flags of the commands that start a service.
type startFlags struct {
	Detach bool `help:"Print the URL and exit, without waiting until the service is ready."`
	format
}

// await waits until a service that was started is ready, unless --detach is given, and prints its URL.
func (v startFlags) await(a *app, c *client.Client, s *wire.Service) (err error) {
	cluster, output := a.cluster(c), a.stderr
	if table.IsData(v.Output) {
		cluster.Events, output = nil, nil
	}
	if !v.Detach {
		s, err = cluster.AwaitService(a.ctx, s, output)
	}
	switch {
	case err != nil && a.interrupted():
		return a.endInterrupted("interrupted; service "+s.Name+" continues to start",
			suggest.RC("Check", "service", "show", s.Name), suggest.RC("Stop", "service", "stop", s.Name))
	case err != nil:
		return err
	}
	d := &describe.ServiceDescription{Service: *s, URL: cluster.ServiceURL(s)}
	if table.IsData(v.Output) {
		d = cluster.DescribeService(a.ctx, s)
	}
	err = v.show(a.stdout, d, s.Name, func() error {
		if text := describe.ServiceKeeps(s); text != "" {
			a.logf("%s", text)
		}
		if s.Off() {
			return nil
		}
		for _, warning := range s.Warnings {
			a.logf("warning: %s", warning)
		}
		a.say(suggest.Text(describe.ServiceSentence(s, a.now())).
			With(suggest.RC("Logs", "logs", "-f", s.Name), suggest.RC("In a browser", "forward", s.Name)))
		_, err := fmt.Fprintln(a.stdout, human.FirstOf(d.URL, s.Path))
		return err
	})
	if err == nil && s.Off() {
		a.hintForService(c, s)
		m := suggest.Text(describe.ServiceSentence(s, a.now())).With(suggest.RC("Show the service", "service", "show", s.Name))
		return failure.Refusal(failure.ExitNoCode, "service_"+s.State, m)
	}
	return err
}

type serviceStartCmd struct {
	Service string `arg:"" help:"Name of your service."`
	As      string `placeholder:"NAME" help:"Act as this service owner (overrides RC_SUBMITTER)."`
	startFlags
}

func (v *serviceStartCmd) Run(a *app, c *client.Client) error {
	if err := checkServiceNames(v.Service); err != nil {
		return err
	}
	s, err := c.StartService(a.ctx, v.Service, human.FirstOf(v.As, a.conf.Submitter))
	if err != nil {
		return err
	}
	return v.await(a, c, s)
}

// serviceTargets are the arguments of the commands that stop services.
type serviceTargets struct {
	Services []string `arg:"" name:"service" help:"Names of services."`
	As       string   `placeholder:"NAME" help:"Act as this service owner (overrides RC_SUBMITTER)."`
	resultFlag
}

func (v *serviceTargets) each(a *app, change func(name, by string) error) error {
	if err := checkServiceNames(v.Services...); err != nil {
		return err
	}
	return a.each(v.Services, func(name string) error { return change(name, human.FirstOf(v.As, a.conf.Submitter)) })
}

type serviceStopCmd struct{ serviceTargets }

func (v *serviceStopCmd) Run(a *app, c *client.Client) error {
	return v.each(a, func(name, by string) error { return a.stopService(c, name, client.KillOptions{Submitter: by}) })
}

func (a *app) stopService(c *client.Client, name string, o client.KillOptions) error {
	s, err := c.StopServiceWith(a.ctx, name, o)
	switch {
	case err != nil:
		return err
	case len(s.Devices) > 0:
		a.say(suggest.Text("stopped service " + name + "; its job finishes the open requests").
			With(suggest.RC("Wait for it", "wait", s.Job)))
	default:
		a.logf("stopped service %s", name)
	}
	a.remindToFetch(c, s.Job, o.Submitter)
	return nil
}

type serviceRmCmd struct{ serviceTargets }

func (v *serviceRmCmd) Run(a *app, c *client.Client) error {
	return v.each(a, func(name, by string) error {
		last := a.jobOfService(c, name)
		err := c.RemoveService(a.ctx, name, by)
		if err == nil {
			a.logf("removed service %s", name)
			a.remindToFetch(c, last, by)
		}
		return err
	})
}

// ofService prints the output of the newest job of a service, and with -f that of all later ones.
func (v *logsCmd) ofService(a *app, c *client.Client, s *wire.Service) error {
	err := a.cluster(c).EachJobOf(a.ctx, s, v.Follow, func(view *wire.JobView) error {
		if view.Job.ID != s.Job { // a later job is shown from its start
			v.Tail, v.period.since = nil, ""
		}
		return v.ofJob(a, c, view)
	})
	if errors.Is(err, job.ErrStoppedFollowing) {
		return a.stoppedWatching()
	}
	return err
}

// stopServices stops the services of an owner that the end of its jobs has not stopped, because they sleep or
// wait for a restart. It returns how many there were.
func (v *killCmd) stopServices(a *app, cluster job.Cluster, owner, by string) (int, error) {
	names, err := cluster.StartedServicesOf(a.ctx, owner, v.Name)
	if err != nil || len(names) == 0 {
		return 0, err
	}
	if len(v.Jobs) > 0 && v.Output == table.FormatJSON { // after those of the jobs, the services get final objects of their own
		if err := a.finish(failure.ExitOK); err != nil {
			return 0, err
		}
		a.outcome = &outcome{}
	}
	return len(names), a.each(names, func(name string) error { return a.stopService(cluster.Client, name, v.options(by)) })
}
