package main

import (
	"os"
	"os/signal"
	"syscall"

	"rcd/cmd/rcd/internal/dev"
)

type devCmd struct {
	Controllers int    `default:"3" placeholder:"N" help:"Number of controllers: 1, 3 or 5."`
	Hosts       int    `default:"1" placeholder:"N" help:"Number of hosts, at most 16: dev, dev2, dev3, …"`
	Devices     int    `default:"2" placeholder:"N" help:"Number of simulated devices per host: dev:gpu0, dev:gpu1, …"`
	Parts       int    `xor:"parts" placeholder:"N" help:"Divide the last simulated device of each host into N parts, 2 to 16."`
	Gpus        bool   `xor:"parts" help:"Use the GPUs of this machine instead of simulated devices."`
	Data        string `type:"path" placeholder:"DIR" help:"Store cluster data in DIR and reuse it at the next start."`
	Output      string `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"Output format; json prints one line when the cluster is ready."`
}

// Help is shown by rcd dev --help.
func (devCmd) Help() string {
	return `Starts controllers and agents as separate processes on the loopback interface,
prints the environment variables for rc, and stays in the foreground. Ctrl-C or
closing the terminal stops all jobs and processes. Killed processes are not restarted.

Each host runs its own agent and stores synced project files in its own data directory.
All hosts share the rest of this machine's filesystem. --gpus requires a single host.

RC_WEBHOOK_URL, RC_WEBHOOK_SECRET and RCD_WEBHOOK_FORMAT configure webhooks, as they
do for rcd serve.

Examples:
  rcd dev
  rcd dev --gpus
  rcd dev --controllers 1 --devices 8
  rcd dev --hosts 2
  rcd dev --parts 4
  rcd dev --data ./cluster
  rcd dev -o json`
}

func (c *devCmd) Run(s *session) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	// The reader of the output can end first (rcd dev | tee, a closed terminal). A
	// write must then fail instead of ending this process before its children.
	// signal.Ignore would be inherited by all jobs.
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	defer signal.Stop(broken)
	return dev.Run(s.ctx, dev.Config{
		Binary:      self,
		Controllers: c.Controllers,
		Hosts:       c.Hosts,
		Devices:     c.Devices,
		Parts:       c.Parts,
		GPUs:        c.Gpus,
		DataDir:     c.Data,
		JSON:        c.Output == "json",
		Stdout:      s.stdout,
		Stderr:      s.stderr,
	})
}
