package shim

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/agent/probe"
	"rcd/agent/samepath"
	"rcd/agent/setupenv"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/text/slashpath"
	"rcd/model"
)

// Project is how a job with --mirror sees its Directory.
type Project struct {
	model.Mirror `cbor:"1,keyasint"`
	Program      string `cbor:"2,keyasint"` // rcd
	// Zones is the directory of the host's time zones, if the job needs it.
	Zones string `cbor:"3,keyasint,omitempty"`
	// Inherited: the job runs inside another, which has reported a path that it cannot have.
	Inherited bool `cbor:"4,keyasint,omitempty"`
	// Offers: the next submit has the job's results, and nothing else stores them.
	Offers bool `cbor:"5,keyasint,omitempty"`
	// OuterMounted means that the outer job got its path, so an Inherited job must report a refusal itself.
	OuterMounted bool `cbor:"6,keyasint,omitempty"`
	// HomeSubdir is the submitter's directory in the home of a shared account, which is mounted instead of that home.
	HomeSubdir string `cbor:"7,keyasint,omitempty"`
}

// mountedName is an empty file in the shim's directory, which exists if the job got its path.
const mountedName = "mounted"

// Inherit returns the Project for a job inside the one whose shim has the directory dir.
func (p Project) Inherit(dir string) *Project {
	_, err := os.Stat(filepath.Join(dir, mountedName))
	return &Project{Mirror: p.Mirror, HomeSubdir: p.HomeSubdir, Inherited: true, OuterMounted: err == nil}
}

// samePath returns the plan of a job with a Project or volumes, without what it needs only on the host or in a container.
func (s Spec) samePath() samepath.Plan {
	needed := map[string]string{s.Home: "its home directory", s.Stop.File: "the agent's files"}
	if s.Environment != nil {
		needed[s.Environment.Plan.Store] = "its environment"
	}
	plan := samepath.Plan{Directory: s.Directory, Volumes: s.volumes(), Needed: needed, AsAccount: s.User.Do}
	if s.Project != nil {
		plan.Path = s.Project.Path
	}
	return plan
}

// inDirectory returns where the shim finds a path of the job.
func (s Spec) inDirectory(path string) string {
	if s.Project == nil {
		return path
	}
	return samepath.Moved(path, s.Project.Path, s.Directory)
}

// pathNotice returns the output for a job that cannot have its path.
func (s Spec) pathNotice(why error) string {
	if s.Project.Inherited && !s.Project.OuterMounted {
		return ""
	}
	if !probe.SeesHostPIDs() {
		return "rc: " + oneLine(s.samePath().NoticeInContainer(why)) + "\n"
	}
	return "rc: " + oneLine(s.samePath().Notice(why)) + "\n"
}

// forkInProject is fork at the path of the job's project, if it has one and the host allows that. over reports
// whether the job has got its result meanwhile.
func (s *supervisor) forkInProject(path string, argv []string, attr *syscall.ProcAttr, over func() bool) (int, error) {
	spec := s.order.Spec
	if spec.Container != nil || path == unexecutable {
		return s.fork(path, argv, attr)
	}
	if spec.Project == nil {
		return s.forkInDirectory(path, argv, attr)
	}
	plan := spec.samePath()
	plan.Needed[spec.Project.Program] = "the agent's files"
	plan.Needed[attr.Dir] = "its working directory"
	usesHostPackages := spec.Setup != "" && !setupenv.HasCommands(spec.Setup) && !setupenv.HasLocalPackages(spec.Directory)
	if spec.Environment == nil || usesHostPackages {
		_ = spec.User.Do(func() error { // the start reports a missing program
			if _, err := os.Lstat(spec.inDirectory(path)); err != nil {
				plan.Needed[path] = "its program"
			}
			return nil
		})
		plan.Needed[spec.ClientVenv] = "the active environment"
		for _, dir := range filepath.SplitList(spec.Env["PATH"]) {
			plan.Needed[filepath.Join(dir, "python")] = "the active environment"
		}
	}
	for _, used := range []string{attr.Dir, path} {
		if _, inVolume := spec.volumeSource(spec.inDirectory(used)); inVolume {
			delete(plan.Needed, used)
		}
	}
	home, err := spec.homeOnHost()
	plan.Home, plan.Warning = home, spec.homeNotice(err)
	s.recordNeighbors(home)
	helper := samepath.Helper{Env: s.order.marks(), Fork: s.fork}
	pid, mount, err := plan.Start(helper, path, argv, attr)
	if home.Path != "" && errors.As(err, new(samepath.RefusedError)) && !over() {
		plan.Home, plan.Warning = samepath.Home{}, spec.homeNotice(err)
		s.recordNeighbors(plan.Home)
		pid, mount, err = plan.Start(helper, path, argv, attr)
	}
	s.mount.Store(mount)
	if !errors.As(err, new(samepath.RefusedError)) || over() {
		return pid, err
	}
	if err := spec.requirePath(err); err != nil {
		return 0, err
	}
	_, _ = unix.Write(int(attr.Files[2]), []byte(spec.pathNotice(err))) // a new pipe or terminal has room for it
	return s.forkInDirectory(path, argv, attr)
}

// forkInDirectory is fork for a job that runs without its project's path, but never without its volumes.
func (s *supervisor) forkInDirectory(path string, argv []string, attr *syscall.ProcAttr) (int, error) {
	if len(s.order.Spec.Volumes) == 0 {
		return s.fork(path, argv, attr)
	}
	plan := s.order.Spec.samePath()
	plan.Path = ""
	pid, mount, err := plan.Start(samepath.Helper{Env: s.order.marks(), Fork: s.fork}, path, argv, attr)
	if err == nil {
		mount.Close() // there is no mount point on the host to watch
	}
	return pid, err
}

// addProject gives a container the job's directory at the path of its project. The caller closes the last mount,
// unless there is an error. It also closes point, which is nil unless there is a mount point on the host.
func (s Spec) addProject(p *container.Program, in *setting) (point *samepath.Mount, err error) {
	var project container.Mount
	err = s.User.Do(func() (err error) {
		project, err = openMount(s.Directory, false)
		return err
	})
	if err == nil {
		point, err = s.mountPointInContainer(p, in, s.Project.Path)
	}
	if err != nil {
		_ = project.Dir.Close() // may be nil
		return nil, err
	}
	project.Target, project.Moved = s.Project.Path, true
	p.Mounts, p.Dir = append(slices.Clip(p.Mounts), project), samepath.Moved(p.Dir, s.Directory, project.Target)
	p.Env[hostenv.MirrorEnv] = project.Target
	return point, nil
}

// mountPointInContainer checks that a mount at path hides nothing that a container needs. If the path is
// in a host directory, it creates and returns the mount point.
func (s Spec) mountPointInContainer(p *container.Program, in *setting, path string) (point *samepath.Mount, err error) {
	plan := s.samePath()
	plan.Path, plan.Volumes = path, nil
	for _, m := range p.Mounts {
		plan.Needed[m.Target] = m.Target
	}
	if _, inVolume := s.volumeSource(p.Dir); !inVolume {
		plan.Needed[p.Dir] = "its working directory"
	}
	for _, entry := range in.image.Env {
		if list, isPath := strings.CutPrefix(entry, "PATH="); isPath {
			for _, dir := range filepath.SplitList(list) {
				plan.Needed[dir] = "programs of its image"
			}
		}
	}
	if err := plan.Check(); err != nil {
		return nil, err
	}
	var above container.Mount
	for _, m := range p.Mounts {
		if slashpath.Within(plan.Path, m.Target) && (above.Dir == nil || slashpath.Within(above.Target, m.Target)) {
			above = m // the outermost, because the others are mounted into it
		}
	}
	if above.Dir == nil {
		return nil, nil
	}
	plan.RemoveLeftovers()
	err = s.User.Do(func() (err error) {
		point, err = plan.MountPointBelow(above.Path(), above.Target)
		return err
	})
	return point, err
}
