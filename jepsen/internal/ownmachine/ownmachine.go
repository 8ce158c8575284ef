// Package ownmachine keeps the agent of a test from mistaking the jobs of other tests for its own.
//
// An agent with an empty data directory treats each unsupervised job process on the machine as a
// leftover of its earlier jobs. Devices that leave service then stay out until that process exits.
package ownmachine

import (
	"os"

	"rcd/agent/proc"
	"rcd/agent/state"
)

// Prepare creates an agent's data directory, with a record that no earlier job has left processes.
func Prepare(dataDir string) error {
	boot, err := proc.BootID()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return err
	}
	store, _, _, err := state.Open(dataDir, boot)
	if err != nil {
		return err
	}
	return store.UpdateMarks(boot, nil, nil)
}
