package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"strconv"
	"sync"
	"text/tabwriter"
	"time"

	"rcd/agent"
	"rcd/agent/config"
	"rcd/agent/gpu"
	"rcd/agent/probe"
	"rcd/agent/systemd"
	"rcd/cmd/rcd/internal/sdnotify"
	"rcd/model"
)

type agentCmd struct {
	Run_    agentRunCmd     `cmd:"" name:"run" default:"withargs" help:"Run the agent (the default)."`
	Status  agentStatusCmd  `cmd:"" help:"Show the local agent's state and jobs."`
	Devices agentDevicesCmd `cmd:"" help:"List the devices that an agent would register on this host."`
	Doctor  agentDoctorCmd  `cmd:"" help:"Check whether this host can run jobs, and suggest fixes."`
	Drain   agentDrainCmd   `cmd:"" help:"Drain this host before maintenance, and wait for its jobs."`
	Witness agentWitnessCmd `cmd:"" help:"Check simulated devices for overlapping leases."`

	Shutdown agentShutdownCmd `cmd:"" help:"Stop jobs during host shutdown (used by rcd-jobs.service)."`
}

// agentConfig is the flag of all agent commands.
type agentConfig struct {
	Config string `short:"c" type:"path" default:"/etc/rc/agent.yaml" placeholder:"FILE" help:"Agent configuration file."`
}

type agentRunCmd struct {
	agentConfig
}

// Help is shown by rcd agent --help.
func (agentCmd) Help() string {
	return `Run rcd join first to store this host's credentials.

Jobs keep running when the agent stops, and the agent reattaches to them when it
restarts. During a host shutdown, the agent stops its jobs first.

Send SIGHUP to reload the configuration. The agent logs which keys changed and
which require a restart.

Example that detects all GPUs and creates an account for each user:
  run_as: per-user
  devices: auto

Example with settings for each device:
  run_as: submitter
  devices:
    - name: gpu0
      max_runtime: 24h
      labels: {vram: 80G}
    - gpu1`
}

func (c *agentRunCmd) Run(s *session) error {
	hideSecrets(s.logger)
	manager := serviceManager(s.logger)
	config, err := config.Load(c.Config)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(s.ctx)
	// At a shutdown of the host, the agent continues after the signal until its jobs have ended.
	serving, stop := context.WithCancel(context.WithoutCancel(s.ctx))
	reload := make(chan agent.Reload)
	var wait sync.WaitGroup
	wait.Go(func() {
		defer stop()
		c.reloads(ctx, s, manager, reload)
		if s.ctx.Err() != nil && systemd.ShuttingDown() {
			stopJobsOfAgent(s, config, manager, stop)
		}
	})
	wait.Go(func() { warnOfRemoveIPC(s, config) })
	defer wait.Wait()
	defer cancel()
	return agent.Run(serving, config, agent.Deps{
		Logger: s.logger, Version: build(), GPUs: probe.All(), Containers: true, Reload: reload, ShimProgram: shimProgram,
		Ready: func() { manager.Send(sdnotify.Ready) },
		Status: func(status agent.Status) {
			manager.Send(sdnotify.Status(status.Line()), sdnotify.Alive)
		},
		StatusEvery: manager.Watchdog() / 3,
	})
}

// warnOfRemoveIPC logs the result of agent.CheckRemoveIPC. An invalid account is the error of agent.Run.
func warnOfRemoveIPC(s *session, c config.Config) {
	if err := agent.CheckRemoveIPC(c); err != nil && !errors.Is(err, config.ErrInvalid) {
		s.logger.Warn("RemoveIPC is on", "err", err)
	}
}

// reloads reloads the configuration at each SIGHUP until ctx ends. An invalid
// configuration changes nothing.
func (c *agentRunCmd) reloads(ctx context.Context, s *session, manager *sdnotify.Notifier, reload chan<- agent.Reload) {
	for {
		select {
		case <-s.hangup:
		case <-ctx.Done():
			if !errors.Is(context.Cause(ctx), errNewDriver) { // otherwise this process continues as a new agent
				manager.Send(sdnotify.Stopping)
			}
			return
		}
		manager.Send(sdnotify.Reloading())
		config, err := config.Load(c.Config)
		if err != nil {
			s.logger.Error("invalid configuration; the previous one remains active", "err", err)
			manager.Send(sdnotify.Ready)
			continue
		}
		done := make(chan struct{})
		select {
		case reload <- agent.Reload{Config: config, Done: func() { close(done) }}:
			select {
			case <-done:
			case <-ctx.Done():
			}
		case <-ctx.Done():
		}
		if ctx.Err() == nil {
			manager.Send(sdnotify.Ready)
		}
	}
}

type agentDevicesCmd struct {
	agentConfig
	Output string `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"Output format."`
	Forget string `placeholder:"DEVICE" help:"Forget which physical GPU is recorded for DEVICE. Stop the agent first."`
}

// Help is shown by rcd agent devices --help.
func (agentDevicesCmd) Help() string {
	return `Shows which physical GPU each device name refers to. Requires no running agent or
controller, and changes nothing unless you pass --forget.

With devices: auto, a replacement GPU inherits the name of the previous GPU in its
slot. If you list devices explicitly, follow these steps after replacing a GPU:
stop the agent, run rcd agent devices --forget DEVICE, start the agent, and return
the device to service with rc clear.`
}

func (c *agentDevicesCmd) Run(s *session) error {
	host, err := config.Load(c.Config)
	if err != nil && !errors.Is(err, config.ErrNotJoined) { // an operator checks the devices before the host joins
		return err
	}
	if c.Forget != "" {
		return agent.ForgetGPU(host.DataDir, c.Forget)
	}
	devices, notices, err := agent.InspectGPUs(s.ctx, host, probe.All())
	for _, n := range notices {
		fmt.Fprintln(s.stderr, "rcd:", n)
	}
	if err != nil {
		if !errors.Is(err, probe.ErrAbsent) && !errors.Is(err, probe.ErrHung) {
			return err
		}
		fmt.Fprintln(s.stderr, "rcd: no GPU found:", err)
	}
	if c.Output == "json" {
		if devices == nil {
			devices = []gpu.View{}
		}
		return json.NewEncoder(s.stdout).Encode(devices)
	}
	t := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NAME\tGPU\tUUID\tPCI\tMODEL\tVRAM\tDETAIL")
	for _, d := range devices {
		if d.Detail == "" && len(d.Parts) > 0 {
			d.Detail = fmt.Sprintf("%d parts", len(d.Parts))
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", d.Name, cmp.Or(d.GPU, "-"), cmp.Or(d.UUID, "-"), cmp.Or(d.PCI, "-"), cmp.Or(d.Model, "-"), cmp.Or(d.VRAM, "-"), d.Detail)
	}
	return t.Flush()
}

type agentDrainCmd struct {
	agentConfig
	Wait       bool          `xor:"how" help:"Wait for this host's jobs to finish (default)."`
	Kill       bool          `xor:"how" help:"Stop this host's jobs instead of letting them finish."`
	Cancel     bool          `xor:"how" help:"Cancel the drain so that this host accepts jobs again."`
	Timeout    time.Duration `placeholder:"D" help:"Stop waiting after this time; the host remains drained."`
	Reason     string        `placeholder:"TEXT" help:"Reason for the drain, shown by rc devices."`
	LeaderWait time.Duration `default:"15s" placeholder:"D" help:"How long to wait for the cluster to have a leader."`
	Output     string        `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"Output format; json prints the remaining jobs on one line."`
}

// Help is shown by rcd agent drain --help.
func (agentDrainCmd) Help() string {
	return `Prevents new jobs from starting on this host and waits for running jobs to finish.
Unlike rc drain, this command needs no admin token, because the agent sends the
request. rc audit lists the request under USER@HOST. The host remains drained
after Ctrl-C.

--kill stops the remaining jobs even if no agent is running. In that case, the
controllers receive no request, so rc audit cannot list it.

Examples:
  rcd agent drain --reason 'swap the power supply'
  rcd agent drain --timeout 2h || rcd agent drain --kill
  rcd agent drain --cancel`
}

func (c *agentDrainCmd) Run(s *session) error {
	config, err := config.Load(c.Config)
	if err != nil {
		return err
	}
	ctx := s.ctx
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	status, err := agent.DrainHost(ctx, config, agent.DrainOptions{
		Off: c.Cancel, Kill: c.Kill, Reason: c.Reason, By: loginName(), LeaderWait: c.LeaderWait, Logger: s.logger,
		Progress: func(line string) { fmt.Fprintln(s.stderr, line) },
	})
	switch {
	case c.Output == "json":
		if printed := json.NewEncoder(s.stdout).Encode(struct {
			Drained bool `json:"drained"`
			agent.Status
		}{err == nil && !c.Cancel && status.PID != 0, status}); printed != nil {
			return printed
		}
	case err == nil && c.Cancel:
		fmt.Fprintf(s.stdout, "host %s accepts new jobs again\n", config.Host)
	case err == nil:
		fmt.Fprintf(s.stdout, "host %s is drained\n", config.Host)
	}
	return err
}

// loginName returns the user who ran this command, looking through sudo.
func loginName() string {
	if name := os.Getenv("SUDO_USER"); name != "" && os.Geteuid() == 0 {
		return name
	}
	if current, err := user.Current(); err == nil {
		return current.Username
	}
	return strconv.Itoa(os.Geteuid())
}

type agentStatusCmd struct {
	agentConfig
	Output string `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"Output format; json prints the status on one line."`
}

// Help is shown by rcd agent status --help.
func (agentStatusCmd) Help() string {
	return `Queries the local agent instead of the cluster. If the agent is stopped, lists the
jobs that are still running on this host.

Examples:
  rcd agent status
  rcd agent status -o json`
}

func (c *agentStatusCmd) Run(s *session) error {
	config, err := config.Load(c.Config)
	if err != nil {
		return err
	}
	status, err := agent.StatusOf(s.ctx, config)
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return json.NewEncoder(s.stdout).Encode(status)
	}
	return printStatus(s.stdout, status)
}

func printStatus(w io.Writer, s agent.Status) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	switch {
	case s.PID == 0:
		fmt.Fprintf(t, "host %s: no agent running, %s\n", s.Host, s.Line())
	case s.LeaderHeard.IsZero():
		fmt.Fprintf(t, "host %s: agent %d (%s), no contact with a leader yet, %s\n", s.Host, s.PID, s.Build, s.Line())
	default:
		fmt.Fprintf(t, "host %s: agent %d (%s), last contact with the leader %s ago, %s\n", s.Host, s.PID, s.Build, model.FormatDuration(time.Since(s.LeaderHeard).Round(time.Second)), s.Line())
	}
	if len(s.Jobs) > 0 {
		fmt.Fprintln(t, "\nJOB\tPHASE")
	}
	for _, j := range s.Jobs {
		phase := j.Phase
		if j.Survivors != "" {
			phase += " (" + j.Survivors + ")"
		}
		fmt.Fprintf(t, "%s\t%s\n", j, phase)
	}
	return t.Flush()
}
