package agent

import (
	"path/filepath"

	"rcd/agent/devlock"
)

// deviceLocks is where the locks of simulated devices are, below the data directory.
const deviceLocks = "devices"

// simulated returns the simulated devices of a job, nil if it has none.
func (a *agent) simulated(j *job) *devlock.Devices {
	devices := devlock.Devices{Dir: filepath.Join(a.config.DataDir, deviceLocks)}
	for _, d := range a.config.Devices {
		for _, name := range j.devices {
			switch card, parts := a.gpus.Card(name); {
			case !d.Simulated || card != d.Name:
			case parts > 1:
				devices.Names = append(devices.Names, devlock.PartName(name))
			default:
				devices.Names = append(devices.Names, name)
			}
		}
	}
	if devices.Names == nil {
		return nil
	}
	return &devices
}
