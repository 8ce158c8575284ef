package agent

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"rcd/agent/config"
	"rcd/agent/samepath"
	"rcd/agent/shim"
	"rcd/agent/workdir"
	"rcd/internal/files/volumedir"
	"rcd/model"
	"rcd/wire"
)

// Volumes are mounted only in a job's own mount namespace. The agent sees empty mount points, so its
// cleanup, eviction and result scans cannot enter a volume.

// prepareVolumes completes the volumes of a job, and makes their directories absolute. A job that
// uses the directory of another job inherits that job's volumes.
func (a *agent) prepareVolumes(j *job, spec *shim.Spec, as config.Account) error {
	if spec.Kind == model.KindCopy {
		a.reportMountRefusal(spec.Env)
		a.inventory.Watch(a.inventoryAccount(accountName(as), as)) // rc volume add creates volumes with a copy
		spec.Env[volumedir.UnmountedEnv] = a.mounts.Unmounted().String()
	}
	if j.hold != 0 && j.directory != "" && spec.Kind == model.KindJob {
		outer, err := shim.Load(a.dirOf(key{j.hold, j.lease}))
		if err != nil {
			return err
		}
		if outer.Directory == j.directory {
			spec.Volumes, spec.VolumeSubdir = outer.Volumes, outer.VolumeSubdir
		}
	}
	if len(spec.Volumes) == 0 {
		return nil
	}
	spec.Site = shim.Site{Host: a.config.Host, Account: accountName(as)}
	spec.Volumes = slices.Clone(spec.Volumes)
	for i, v := range spec.Volumes {
		if !v.IsOn(a.config.Host) {
			return fmt.Errorf("volume %q is not on %s; submit the job to one of the volume's hosts", v.Path, a.config.Host)
		}
		spec.Volumes[i].Dir = volumedir.Resolve(spec.Home, v.Dir)
		if spec.Project != nil {
			spec.Volumes[i].Path = mountPath(v, &spec.Project.Mirror)
		}
	}
	points := mountPoints(&spec.StartJob)
	if ownsDirectory := j.kind == model.KindJob && j.filesOf != 0; ownsDirectory {
		spec.Warnings = append(spec.Warnings, workdir.HiddenFiles(a.ctx, j.directory, points)...)
	}
	if spec.Environment != nil {
		spec.Environment.Plan.Volumes = points
	}
	loadUnifiedMemory(a.ctx)
	return spec.Volumes.Validate() // two spellings of a path can overlap
}

// reportMountRefusal tells a copy if the host cannot mount, so that rc volume add fails before it uploads
// anything. Only success is cached, because an operator can fix the host while the agent runs.
func (a *agent) reportMountRefusal(env map[string]string) {
	if a.canMount.Load() {
		return
	}
	if err := TryMount(); err != nil {
		env[volumedir.CannotMountEnv] = err.Error()
		return
	}
	a.canMount.Store(true)
}

// TryMount returns why an agent with the privileges of this process could not mount volumes, or nil.
func TryMount() error { return samepath.Try() }

// mountPoints returns the paths at which volumes are mounted in a job's directory.
func mountPoints(start *wire.StartJob) (paths []string) {
	for _, v := range start.Volumes {
		if path := mountPath(v, start.Mirror); filepath.IsLocal(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// seededPoints returns the mount points of the volumes that rc volume add has seeded with the results of
// earlier jobs. An array member's subdirectory was not seeded.
func seededPoints(start *wire.StartJob) (paths []string) {
	for _, v := range start.Volumes {
		inSubdir := v.Mode == model.VolumeOutputs && start.VolumeSubdir != ""
		if v.InProject() && volumedir.IsManaged(v.Dir) && !inSubdir {
			paths = append(paths, v.Path)
		}
	}
	return paths
}

// mountPath returns the Path of a volume. A path that leads back into the project, such as an absolute
// one, becomes relative to the project. mirror may be nil.
func mountPath(v model.Volume, mirror *model.Mirror) string {
	if mirror == nil {
		return v.Path
	}
	project := model.HostPath(mirror.Path)
	if below, inside := strings.CutPrefix(samepath.Volume{Path: v.Path}.Point(project), project+"/"); inside {
		return below
	}
	return v.Path
}
