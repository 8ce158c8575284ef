package shim

import (
	"fmt"
	"os"

	"rcd/agent/container"
	"rcd/agent/samepath"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/text/slashpath"
	"rcd/model"
)

// openVolume is a volume of a container with its open directory.
type openVolume struct {
	samepath.Volume
	dir *os.File
}

func closeVolumes(all []openVolume) {
	for _, v := range all {
		_ = v.dir.Close() // opened only as a path
	}
}

// openVolumes opens the volumes of a container. It creates their mount points in the job's directory,
// which the engine would do as root. The caller closes them, even after an error.
func (f *finder) openVolumes() (all []openVolume, err error) {
	plan := f.samePath()
	for _, v := range plan.Volumes {
		dir, err := plan.OpenVolume(v)
		if err != nil {
			return all, err
		}
		all = append(all, openVolume{v, dir})
		// Without root, the engine mounts the directory, and may make only the top mount read-only.
		if v.Mode == model.VolumeReadOnly && (os.Getuid() != 0 || !samepath.HasRecursiveReadOnly()) {
			if err := samepath.CheckSingleMount(dir); err != nil {
				return all, v.Failure(samepath.DirUnusable, err)
			}
		}
		if v.InProject() {
			point, err := plan.OpenMountPoint(v.Path)
			if err != nil {
				return all, v.Failure(samepath.BadMountPoint, err)
			}
			_ = point.Close() // opened only as a path
		}
	}
	return all, nil
}

// addVolumes gives a container its volumes. roots are the paths at which it has the job's directory.
func (s *supervisor) addVolumes(p *container.Program, in *setting, volumes []openVolume, roots []string) error {
	for _, v := range volumes {
		mount := container.Mount{Dir: v.dir, ReadOnly: v.Mode == model.VolumeReadOnly, Moved: true}
		if v.InProject() {
			for _, root := range roots {
				mount.Target = v.Point(root)
				p.Mounts = append(p.Mounts, mount)
			}
			continue
		}
		mount.Target = v.Point(s.order.Spec.Project.Path)
		for _, other := range p.Mounts {
			isHome := other.Target == p.Env[hostenv.MirrorHomeEnv]
			if other.Moved && !isHome && slashpath.Within(mount.Target, other.Target) {
				return v.Failure(samepath.BadMountPoint, fmt.Errorf("it overlaps %s", other.Target))
			}
		}
		point, err := s.order.Spec.mountPointInContainer(p, in, mount.Target)
		if err != nil {
			return v.Failure(samepath.BadMountPoint, err)
		}
		s.mount.Store(samepath.Join(s.mount.Load(), point))
		p.Mounts = append(p.Mounts, mount)
	}
	return nil
}
