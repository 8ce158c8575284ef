package stored

import (
	"path"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// NotSavedText refuses --saved for a path in a volume.
const NotSavedText = "rc save does not cover volumes; omit --saved to read the volume's current contents"

// InVolume converts a clean path that a job sees in one of its volumes into a path from the
// volume's top. For an array member, out/best.pt becomes a-12/j-13/best.pt.
func InVolume(job *wire.Job, v model.Volume, name string) string {
	subdir := ""
	if v.Mode == model.VolumeOutputs {
		subdir = job.VolumeSubdir
	}
	return path.Join(".", subdir, strings.TrimPrefix(name, v.Path))
}

// VolumePath is InVolume as a path for a copy, which does not see the job's mounts.
func VolumePath(job *wire.Job, v model.Volume, name string) string {
	onHost := path.Join(v.Dir, InVolume(job, v, name))
	if path.IsAbs(onHost) {
		return onHost
	}
	return "~/" + onHost
}
