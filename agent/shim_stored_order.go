package agent

import "rcd/wire"

// orderForShim returns an order without the fields that only the agent uses. The shim stores the result, and
// an earlier build, which may run or adopt the job, rejects fields that it does not know. Volumes stay
// for that reason: an earlier shim must refuse the job instead of running it without them.
func orderForShim(start wire.StartJob) wire.StartJob {
	start.Bundle, start.Mirror = nil, nil
	if len(start.Volumes) == 0 {
		start.VolumeSubdir = ""
	}
	start.Owner = ""
	start.Identity = ""
	start.LostAttempt = 0
	start.Name = ""
	start.NoGPU = false
	start.MemoryBytes = 0
	start.VRAMBytes = 0
	start.CPUs = 0
	start.NoResults = false
	start.Results, start.From, start.Resume = nil, nil, 0
	start.FromPaths, start.ResumeSaved = nil, false
	start.Workdir = nil
	start.Serves = nil
	start.Merge, start.Screen = false, ""
	start.Umask, start.PrivateGroup = "", false
	start.ConfinedBy = ""
	start.ImageDigest = ""
	return start
}
