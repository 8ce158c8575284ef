package main

import (
	"fmt"
	"io"

	"rcd/agent/config"
	"rcd/agent/witness"
)

type agentWitnessCmd struct {
	agentConfig
}

// Help is shown by rcd agent witness --help.
func (agentWitnessCmd) Help() string {
	return `Each job on a simulated device takes a lock and is recorded in the data directory.
This command reads the records and exits with code 1 if two leases ever used the
same device concurrently.

Example for a cluster started with rcd dev --data DIR:
  rcd agent witness --config DIR/agent.yaml`
}

func (c *agentWitnessCmd) Run(s *session) error {
	config, err := config.Load(c.Config)
	if err != nil {
		return err
	}
	devices, err := witness.In(config.DataDir).Read()
	if err != nil {
		return fmt.Errorf("read the logs of simulated devices: %w", err)
	}
	var report, breaches string
	for _, d := range devices {
		report += fmt.Sprintf("%s: leases seen: %d", d.Name, d.Leases)
		if d.Held {
			report += ", the last one still there"
		}
		report += "\n"
		for _, b := range d.Breaches {
			breaches += "\n" + d.Name + ": " + b
		}
	}
	if breaches == "" {
		report += "no double use\n"
	}
	if _, err := io.WriteString(s.stdout, report); err != nil || breaches == "" {
		return err
	}
	return fmt.Errorf("a simulated device was used twice:%s", breaches)
}
