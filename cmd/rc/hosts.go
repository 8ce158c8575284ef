package main

import (
	"io"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
)

type hostsCmd struct {
	format
	staleFlag
	watching
}

// Help is shown by rc hosts --help.
func (hostsCmd) Help() string {
	return `The states are ready, draining (it gets no new jobs, and some still run), drained, and unreachable. VERSION is that of the agent. Jobs on an unreachable host may still run.

Hosts are grouped by their rack, if any has one. The rack is the label rack of their devices.

SHARES lists what the host divides among its jobs: cpu, memory and pids (processes). In a narrow terminal, these three are "all". With "none", nothing is enforced, and one job can take the CPUs and the memory of the others. Older agents do not report it.

"through c2" means that the host cannot connect to the leader and uses the controller c2 to reach it. Everything works, but check the network between the host and the leader.

"clock +1.5 s" means that the clock of the host is ahead of those of the controllers. The times of job output are those of the host.

Without a leader, use --stale. A host is then shown as unknown if the controller that responds has no contact with it.

Examples:

    rc hosts
    rc hosts -o wide
    rc hosts --stale
    rc hosts -o json`
}

func (v *hostsCmd) Run(a *app, c *client.Client) error {
	return v.watching.show(a, v.Output, func(since client.Since) (func(io.Writer) error, uint64, error) {
		hosts, index, err := c.HostsSince(a.ctx, since)
		if err != nil {
			return nil, 0, err
		}
		return func(w io.Writer) error { return describe.HostListing(a.now(), hosts).Print(w, v.Output, hosts, nil) }, index, nil
	})
}
