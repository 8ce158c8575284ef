package stored

import (
	"context"
	"path"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// NotSavedText refuses --saved for a path in a volume.
const NotSavedText = "rc save does not cover volumes; omit --saved to read the volume's current contents"

// VolumeLocation is the current location of one of a job's volumes, for use by a file transfer.
type VolumeLocation struct {
	Host string
	// DeviceID is set to one of Host's devices if the volume has left the job's host. A transfer
	// must then address that device instead of the job, in order to reach Host.
	DeviceID string
	Hosts    []string // all current hosts, as in model.Volume
	Moves    int      // see volumestate.Copies
}

// VolumeLocator returns the current location of a volume that a rank has used. It is safe for
// concurrent use.
type VolumeLocator func(ctx context.Context, rank *wire.Job, v model.Volume) (VolumeLocation, error)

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
