package agent

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/fileserver"
	"rcd/agent/mounttable"
	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/slashpath"
	"rcd/model"
	"rcd/wire"
)

// The agent checks the file systems that a job needs before it prepares the job. Otherwise, every
// job that needs a dead file server would occupy its devices while its shim hangs. The errors in
// this file are visible to all users, so they must not reveal a volume's directory or any part of
// PATH.

// neededPath is a path that a job uses when it starts. name describes the path in error messages.
type neededPath struct {
	path, name string
	// covered means that a mount will hide the path, so the job uses none of the host's files there.
	covered bool
}

// checkMounts refuses a job that needs a file system that hangs or is not mounted. It sets
// j.volumes and j.mountWarnings.
func (a *agent) checkMounts(j *job, start *wire.StartJob, as config.Account) error {
	if start.Kind == model.KindHold {
		return nil
	}
	a.mounts.NoteJob()
	ctx, cancel := a.contextOf(j)
	defer cancel()
	err := a.checkVolumes(ctx, j, start, as)
	if err == nil {
		err = a.checkPaths(ctx, start, as)
	}
	switch {
	case err == nil:
		return nil
	case a.ctx.Err() != nil:
		return errStopping
	case ctx.Err() != nil:
		return errKilled
	}
	return cannotStart(err, model.OriginHost)
}

func noResponse(name string) error {
	return refusedError{fmt.Errorf("%s %w", name, proc.ErrNoResponse), model.RefusalNoResponse}
}

func notMounted(name, point string) error {
	return refusedError{fmt.Errorf("%s is on a file system that is not mounted; %s; see: rc status", name, mountAdvice(point)), model.RefusalDirectory}
}

// mountAdvice returns what to do about a mount point that lacks its file system.
func mountAdvice(point string) string {
	fstab, _ := os.ReadFile("/etc/fstab") // containers have none
	if line := mounttable.FstabLine(string(fstab), point); line > 0 {
		return fmt.Sprintf("ask an operator to mount it, or to remove line %d of /etc/fstab if that is obsolete", line)
	}
	return "ask an operator to mount it"
}

func volumeRequest(v model.Volume, user *proc.User, home string) fileserver.Request {
	r := fileserver.Request{User: user, Path: volumedir.Resolve(home, v.Dir), Access: unix.R_OK | unix.X_OK}
	r.Shared = len(v.Hosts) != 1 && filepath.IsAbs(v.Dir)
	if v.Mode == model.VolumeOutputs {
		r.Access |= unix.W_OK
	}
	return r
}

// checkVolumes refuses a job if one of its volumes is on an unresponsive or unmounted file system.
// A missing or inaccessible directory is left to the shim, which can name the directory in the
// job's log.
func (a *agent) checkVolumes(ctx context.Context, j *job, start *wire.StartJob, as config.Account) error {
	for _, v := range start.Volumes {
		request := volumeRequest(v, as.User, cmp.Or(as.Home, "/"))
		found, err := a.mounts.Check(ctx, request)
		name := fmt.Sprintf("the directory of volume %q", v.Path)
		j.volumes = append(j.volumes, request)
		switch {
		case err != nil:
			return err
		case found.State == fileserver.Unresponsive:
			return noResponse(name)
		case found.State == fileserver.Unmounted:
			return notMounted(name, found.Point)
		case found.Bare:
			j.mountWarnings = append(j.mountWarnings, fmt.Sprintf(
				"volume %q is an empty directory on the local disk of %s; if %s should be a share, stop the job and ask an operator to mount it", v.Path, a.config.Host, v.Dir))
		case found.Automounts && v.Mode == model.VolumeReadOnly:
			j.mountWarnings = append(j.mountWarnings, fmt.Sprintf(
				"file systems that are automounted in read-only volume %q while the job runs will be writable; to protect one, make it a volume of its own", v.Path))
		}
	}
	return nil
}

func (a *agent) checkPaths(ctx context.Context, start *wire.StartJob, as config.Account) error {
	check := func(p neededPath) (exists bool, err error) {
		if !filepath.IsAbs(p.path) {
			return false, nil
		}
		found, err := a.mounts.Check(ctx, fileserver.Request{User: as.User, Path: p.path})
		switch {
		case found.State == fileserver.Unresponsive:
			return false, noResponse(p.name)
		case found.State == fileserver.Unmounted && found.Exists && !p.covered: // the job would use the local disk instead
			return false, notMounted(p.name, found.Point)
		}
		return found.Exists, err
	}
	for _, p := range neededPaths(start, as) {
		if _, err := check(p); err != nil {
			return err
		}
	}
	if start.Image != "" || len(start.Command) == 0 {
		return nil
	}
	program := start.Command[0]
	if filepath.Base(program) != program {
		_, err := check(neededPath{path: program, name: "program " + program})
		return err
	}
	for _, dir := range filepath.SplitList(start.Env["PATH"]) {
		if exists, err := check(neededPath{path: filepath.Join(dir, program), name: "a directory in PATH"}); exists || err != nil {
			return err
		}
	}
	return nil
}

// neededPaths returns the directories other than volumes that the shim uses. Some may be relative or empty.
func neededPaths(start *wire.StartJob, as config.Account) []neededPath {
	cwd := cmp.Or(start.Cwd, start.ClientCwd)
	paths := []neededPath{{path: as.Home, name: "home directory " + as.Home}, {path: start.ClientVenv, name: "the active Python environment"}}
	if m := start.Mirror; m != nil {
		project := model.HostPath(m.Path)
		paths = append(paths, neededPath{path: project, name: "the project's path", covered: true},
			neededPath{path: model.HostPath(m.Home), name: "the path of the mirrored home", covered: true})
		for _, v := range start.Volumes {
			if point := (samepath.Volume{Path: v.Path}).Point(project); !slashpath.Within(point, project) {
				paths = append(paths, neededPath{path: point, name: fmt.Sprintf("the mount point of volume %q", v.Path), covered: true})
			}
		}
		if slashpath.Within(cwd, project) {
			cwd = ""
		}
	}
	for _, text := range start.Mounts {
		if path, _, err := model.ParseMount(text); err == nil {
			paths = append(paths, neededPath{path: path, name: "directory " + path})
		}
	}
	return append(paths, neededPath{path: cwd, name: "working directory " + cwd})
}

// suspectVolumes asks the mount monitor to check all volumes of a job that the shim has refused
// because of a directory. The outcome does not identify the faulty volume.
func (a *agent) suspectVolumes(j *job, o model.Outcome) {
	if o.Refusal != model.RefusalDirectory || j.handle == nil {
		return
	}
	for i, request := range j.volumes {
		a.mounts.Suspect(request, model.JobVolume{Job: j.job, Index: i})
	}
}

// hasJobs reports whether any job on this host is unfinished.
func (a *agent) hasJobs() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range a.jobs {
		if j.outcome == nil {
			return true
		}
	}
	return false
}

func (a *agent) reportMounts(faults model.MountFaults) {
	labels := faults.Labels()
	switch changed := a.facts.Pin("mounts", labels); {
	case changed && len(labels) == 0:
		a.log.Info("no file system or volume is known to be unavailable anymore")
	case changed:
		a.log.Warn("jobs cannot use some file systems or volumes", "unresponsive", faults.Unresponsive, "unmounted", faults.Unmounted, "volumes", faults.Volumes)
	}
}
