package job

import (
	"slices"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// VolumeMoved reports whether v, a volume that the job took from the project's defaults, has since
// moved to another host or directory. It returns false for a job submitted on another machine.
func (c Cluster) VolumeMoved(j *wire.Job, v model.Volume) bool {
	o := originOf(j)
	if c.ProjectVolumes == nil || o.Sync == "" {
		return false
	}
	current, _ := c.ProjectVolumes(c.Config, o.Sync) // an invalid file shows no move
	return hasMoved(v, j.Submitter, o.Volumes, current)
}

// hasMoved compares a job's volume with the project's defaults at submission and now.
func hasMoved(v model.Volume, user string, submitted []string, current model.Volumes) bool {
	samePath := func(entry model.Volume) bool { return entry.Path == v.Path }
	sameCopy := func(entry model.Volume) bool {
		sharesHost := len(v.Hosts) == 0 || slices.ContainsFunc(v.Hosts, entry.IsOn)
		// A repeated array member mounts a subdirectory.
		inDir := strings.HasPrefix(v.Dir+"/", entry.ForUser(user).Dir+"/")
		return samePath(entry) && sharesHost && inDir
	}
	wasDefault := slices.ContainsFunc(submitted, func(text string) bool {
		entry, err := model.ParseVolume(text)
		return err == nil && sameCopy(entry)
	})
	return wasDefault && slices.ContainsFunc(current, samePath) && !slices.ContainsFunc(current, sameCopy)
}
