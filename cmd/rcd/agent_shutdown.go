package main

import (
	"context"
	"fmt"
	"time"

	"rcd/agent"
	"rcd/agent/config"
	"rcd/agent/systemd"
	"rcd/cmd/rcd/internal/sdnotify"
)

// releaseTime is how long the agent may need to stop after its jobs: TimeoutStopSec of its unit.
const releaseTime = 150 * time.Second

// stopJobsOfAgent stops the jobs of the agent in this process, because the host is shutting down. stop
// ends the agent.
func stopJobsOfAgent(s *session, config config.Config, manager *sdnotify.Notifier, stop func()) {
	err := agent.ShutDown(context.WithoutCancel(s.ctx), config, agent.ShutdownOptions{
		Logger: s.logger, Detach: stop,
		Begin: func(limit time.Duration) {
			s.logger.Info("the host is shutting down; stopping its jobs", "limit", limit)
			manager.Send(sdnotify.State(fmt.Sprint("EXTEND_TIMEOUT_USEC=", (limit + releaseTime).Microseconds())))
		},
	})
	if err != nil {
		s.logger.Error("failed to stop all jobs before the shutdown", "err", err)
	}
}

type agentShutdownCmd struct {
	agentConfig
}

// Help is shown by rcd agent shutdown --help.
func (agentShutdownCmd) Help() string {
	return `During a reboot or poweroff, gives jobs their grace period and waits for them to
exit. A running agent does this automatically. At any other time, the command does
nothing. To stop jobs without shutting down, use rcd agent drain --kill.`
}

func (c *agentShutdownCmd) Run(s *session) error {
	if !systemd.ShuttingDown() {
		_, err := fmt.Fprintln(s.stdout, "the host is not shutting down; its jobs continue")
		return err
	}
	config, err := config.Load(c.Config)
	if err != nil {
		return err
	}
	return agent.ShutDown(s.ctx, config, agent.ShutdownOptions{Logger: s.logger})
}
