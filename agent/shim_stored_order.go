package agent

import "rcd/wire"

// orderForShim returns an order without the fields that only the agent uses. The shim stores the result, and
// an earlier build, which may run or adopt the job, rejects fields that it does not know.
func orderForShim(start wire.StartJob) wire.StartJob {
	start.Bundle, start.Mirror = nil, nil
	start.Volumes, start.VolumeSubdir = nil, ""
	start.Owner = ""
	start.Identity = ""
	start.LostAttempt = 0
	start.Name = ""
	start.NoGPU = false
	start.MemoryBytes = 0
	start.CPUs = 0
	start.NoResults = false
	start.Results, start.From, start.Resume = nil, nil, 0
	start.FromPaths, start.ResumeSaved = nil, false
	start.Workdir = nil
	start.Serves = nil
	start.Merge, start.Screen = false, ""
	start.ConfinedBy = ""
	return start
}
