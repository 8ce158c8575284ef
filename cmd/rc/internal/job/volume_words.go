package job

import (
	"path"
	"path/filepath"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/model"
	"rcd/wire"
)

// This file formats volumes as arguments of suggested commands.

// MountPointArgument returns a mount point as an argument of rc volume.
func (c Cluster) MountPointArgument(root string, v model.Volume) string {
	if !v.InProject() && !strings.HasPrefix(v.Path, "../") {
		return v.Path
	}
	local := filepath.Join(root, v.Path)
	if c.UnknownDirectory {
		return filepath.ToSlash(local)
	}
	return pathArgument(local)
}

// VolumeFlag returns the flag that mounts v, with the path in the form that ApplyVolumeFlags expects.
func (c Cluster) VolumeFlag(root string, v model.Volume) []string {
	if here, inside := localpath.Below(root, localpath.Real(".")); inside && !c.UnknownDirectory {
		if name, err := filepath.Rel(here, v.Path); err == nil {
			v.Path = filepath.ToSlash(name)
		}
	}
	if strings.HasPrefix(v.Path, "-") {
		v.Path = "./" + v.Path
	}
	return []string{"--volume", v.String()}
}

// CopyArgument returns the JOB:PATH argument of rc cp for a path in the
// notation of model.Volume.Path.
func CopyArgument(job *wire.Job, name string) string {
	if short, err := filepath.Rel(path.Clean(job.Cwd), name); err == nil {
		name = filepath.ToSlash(short)
	} else if !path.IsAbs(name) {
		name = path.Join(job.Directory, name)
	}
	return job.ID + ":" + name
}
