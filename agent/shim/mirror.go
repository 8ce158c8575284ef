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
	"rcd/agent/internal/samepath"
	"rcd/internal/hostenv"
	"rcd/internal/setupenv"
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
}

// mountedName is an empty file in the shim's directory, which exists if the job got its path.
const mountedName = "mounted"

// Inherit returns the Project for a job inside the one whose shim has the directory dir.
func (p Project) Inherit(dir string) *Project {
	_, err := os.Stat(filepath.Join(dir, mountedName))
	return &Project{Mirror: p.Mirror, Inherited: true, OuterMounted: err == nil}
}

// samePath returns the plan of a job with a Project, without what it needs only on the host or in a container.
func (s Spec) samePath() samepath.Plan {
	needed := map[string]string{s.Home: "its home directory", s.Stop.File: "the agent's files"}
	if s.Environment != nil {
		needed[s.Environment.Plan.Store] = "its environment"
	}
	return samepath.Plan{Directory: s.Directory, Path: s.Project.Path, Needed: needed, AsAccount: s.User.Do}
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
	return "rc: " + oneLine(s.samePath().Notice(why)) + "\n"
}

// forkInProject is fork at the path of the job's project, if it has one and the host allows that. over reports
// whether the job has got its result meanwhile.
func (s *supervisor) forkInProject(path string, argv []string, attr *syscall.ProcAttr, over func() bool) (int, error) {
	spec := s.order.Spec
	if spec.Project == nil || spec.Container != nil || path == unexecutable {
		return s.fork(path, argv, attr)
	}
	plan := spec.samePath()
	plan.Needed[spec.Project.Program] = "the agent's files"
	plan.Needed[attr.Dir] = "its working directory"
	if spec.Environment == nil || spec.Setup != "" && !setupenv.HasCommands(spec.Setup) {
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
	pid, mount, err := plan.Start(samepath.Helper{Env: s.order.marks(), Fork: s.fork}, path, argv, attr)
	s.mount.Store(mount)
	if !errors.As(err, new(samepath.RefusedError)) || over() {
		return pid, err
	}
	_, _ = unix.Write(int(attr.Files[2]), []byte(spec.pathNotice(err))) // a new pipe or terminal has room for it
	return s.fork(path, argv, attr)
}

// addProject gives a container the job's directory at the path of its project. The caller closes the last mount,
// unless there is an error. It also closes point, which is nil unless there is a mount point on the host.
func (s Spec) addProject(p *container.Program, in *setting) (point *samepath.Mount, err error) {
	plan := s.samePath()
	for _, m := range p.Mounts {
		plan.Needed[m.Target] = m.Target
	}
	plan.Needed[p.Dir] = "its working directory"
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
	var project, above container.Mount
	for _, m := range p.Mounts {
		if samepath.Within(plan.Path, m.Target) && (above.Dir == nil || samepath.Within(above.Target, m.Target)) {
			above = m // the outermost, because the others are mounted into it
		}
	}
	if above.Dir != nil {
		plan.RemoveLeftovers()
	}
	err = s.User.Do(func() (err error) {
		if project, err = openMount(s.Directory, false); err == nil && above.Dir != nil {
			point, err = plan.MountPointBelow(above.Path(), above.Target)
		}
		return err
	})
	if err != nil {
		_ = project.Dir.Close() // may be nil
		return nil, err
	}
	project.Target, project.Moved = plan.Path, true
	p.Mounts, p.Dir = append(slices.Clip(p.Mounts), project), samepath.Moved(p.Dir, s.Directory, plan.Path)
	p.Env[hostenv.MirrorEnv] = plan.Path
	return point, nil
}
