//go:build firstformat

package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"rcd/agent/shim"
	"rcd/wire"
)

// Export returns the outcomes of the jobs in the data directory of an agent, and the faults that no
// leader has received.
func Export(dir string) (any, error) {
	var pending faults
	if err := readRecord(filepath.Join(dir, faultsFile), kindFaults, &pending); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	outcomes := map[string]wire.Outcome{}
	paths, _ := filepath.Glob(filepath.Join(dir, jobsDir, "*-*"))
	for _, path := range paths {
		k, _ := parseKey(filepath.Base(path))
		var o wire.Outcome
		if readRecord(filepath.Join(path, outcomeFile), kindOutcome, &o) != nil {
			if _, err := os.Stat(filepath.Join(path, "result.cbor")); err != nil { // Adopt would supervise the job
				return nil, fmt.Errorf("j-%d has not ended; start the old cluster, and wait for the job or kill it", k.job)
			}
			h, err := shim.Adopt(path, slog.New(slog.DiscardHandler))
			if err != nil {
				return nil, err
			}
			result, _ := h.Result() // Adopt has read it
			o = outcomeOf(&job{key: k, dir: path}, result)
		}
		outcomes[k.name()] = o
	}
	return map[string]any{"Outcomes": outcomes, "Faults": pending.Details}, nil
}
