package agent

import (
	"io"
	"os"
	"path/filepath"

	"rcd/agent/script"
	"rcd/agent/shim"
	"rcd/internal/disk/durable"
)

// shimProgramFile is the name of Deps.ShimProgram in the data directory.
const shimProgramFile = "rcd-shim"

// newStandby returns the source of shims. They run Deps.ShimProgram if this host can, and otherwise rcd.
func (a *agent) newStandby() *shim.Standby {
	path := filepath.Join(a.config.DataDir, shimProgramFile)
	if a.deps.ShimProgram == "" {
		_ = os.Remove(path) // of another build
		return shim.NewStandby(a.deps.Exec)
	}
	failed := func(err error) {
		a.log.Warn("shims run all of rcd, which needs more time and memory for each job; "+
			"to avoid that, use a data directory that is private and can contain programs, and restart the agent", "err", err)
	}
	if err := script.CheckAccess(a.config.DataDir); err != nil { // another user could choose the program
		failed(err)
		return shim.NewStandby(a.deps.Exec)
	}
	// The file is replaced, not overwritten, because running shims use the earlier one. Containers
	// run it for --setup, as the user of their job.
	if err := durable.Write(path, 0o755, func(w io.Writer) error {
		_, err := io.WriteString(w, a.deps.ShimProgram)
		return err
	}); err != nil {
		failed(err)
		return shim.NewStandby(a.deps.Exec)
	}
	a.shimAlone = path
	return shim.NewStandbyOf(a.deps.Exec, path, failed)
}
