package shim

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/agent/samepath"
	"rcd/agent/spool"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// Site names the host and the account of a job with volumes or a Project, for messages.
type Site struct {
	Host    string `cbor:"1,keyasint"`
	Account string `cbor:"2,keyasint"`
}

// checkVolumes rejects volumes without a Directory or Project, which are lost if the extras are damaged.
func (s Spec) checkVolumes() error {
	for _, v := range s.Volumes {
		lacksProject := !v.InProject() && s.Project == nil
		if s.Directory == "" || lacksProject {
			return fmt.Errorf("volume %q has no project to be mounted in; submit the job again with --mirror", v.Path)
		}
	}
	return nil
}

// volumes returns what to mount. The agent has made the directories absolute.
func (s Spec) volumes() (all []samepath.Volume) {
	for _, v := range s.Volumes {
		mount := samepath.Volume{Path: v.Path, Dir: v.Dir, Mode: v.Mode}
		if v.Mode == model.VolumeOutputs {
			mount.Subdir = s.VolumeSubdir
		}
		all = append(all, mount)
	}
	return all
}

// volumeSource returns where the shim, which does not see the job's mounts, finds a path of the job.
func (s Spec) volumeSource(path string) (source string, inVolume bool) {
	for _, v := range s.volumes() {
		point := v.Point(s.Directory)
		if !v.InProject() {
			point = v.Point(s.Project.Path)
		}
		if slashpath.Within(path, point) {
			return samepath.Moved(path, point, filepath.Join(v.Dir, v.Subdir)), true
		}
	}
	return path, false
}

// awaitVolumes waits for the file systems of the volumes. A helper that hangs in one might not be
// killable, and would block the device.
func (f *finder) awaitVolumes() {
	for _, v := range f.volumes() {
		f.waitFor(fmt.Sprintf("the directory of volume %q", v.Path))
		_, _ = os.Stat(v.Dir + "/.") // the helper reports errors
	}
}

// createCwdForVolumes creates a working directory that exists only because of a volume: above its mount
// point, or inside it. Copies of the job's results also start there, and do not see the volume.
func (f *finder) createCwdForVolumes() {
	cwd, inProject := strings.CutPrefix(filepath.Clean(f.Cwd), f.Directory+"/")
	isRelated := func(v model.Volume) bool { return v.Contains(cwd) || slashpath.Within(v.Path, cwd) }
	if inProject && slices.ContainsFunc(f.Volumes, isRelated) {
		dir, _ := f.samePath().OpenMountPoint(cwd) // the mount reports errors
		_ = dir.Close()
	}
}

// requirePath returns the error of a job that cannot have its project's path, if a volume depends on it.
func (s Spec) requirePath(refusal error) error {
	for _, v := range s.volumes() {
		if !v.InProject() {
			return v.Failure(samepath.BadMountPoint, fmt.Errorf("the job cannot run at %s, because %w", s.Project.Path, refusal))
		}
	}
	return nil
}

// explainVolume replaces a samepath.VolumeError with advice, and returns other errors unchanged. All
// users can read a job's reason, so the directory appears only in the job's output.
func (s *supervisor) explainVolume(writer *spool.Writer, err error) error {
	failure, ok := errors.AsType[*samepath.VolumeError](err)
	if !ok {
		return err
	}
	if s.lostCgroup() { // the real cause: without the cgroup, the mount helper cannot start
		return hostError{errCgroupRemoved}
	}
	output := &earlyOutput{writer: writer, board: s.board, terminal: s.order.Spec.Stdio == model.StdioTTY}
	_, _ = io.WriteString(output, "rc: "+oneLine(failure.Error())+" (on "+s.order.Spec.Site.Host+")\n") // never fails
	if err := s.order.Spec.movedError(failure); err != nil {
		return err
	}
	spec := s.order.Spec
	if v, _ := spec.Volumes.At(failure.Volume.Path); len(v.Hosts) == 1 || failure.Problem == samepath.BadMountPoint {
		return spec.volumeAdvice(failure)
	}
	// Omit the host name: the controller adds it, and merges identical reasons from several hosts.
	// The advice for CannotMount keeps the name, because it includes a command for this host.
	if failure.Problem != samepath.CannotMount {
		spec.Site.Host = "the host"
	}
	return volumeRefused{spec.volumeAdvice(failure)}
}

func (s Spec) volumeAdvice(failure *samepath.VolumeError) error {
	path, host := failure.Volume.Path, s.Site.Host
	switch failure.Problem {
	case samepath.DirMissing:
		return fmt.Errorf("volume %q does not exist on %s; correct its directory, or create it with: %s", path, host, s.addCommand(path))
	case samepath.DirDenied:
		return fmt.Errorf("account %s is denied access to volume %q on %s; grant that account access to the directory, or ask an operator to set run_as: submitter",
			s.Site.Account, path, host)
	case samepath.OverQuota:
		return fmt.Errorf("account %s has exceeded its disk quota on %s, so volume %q cannot be mounted; delete files there, or ask an operator to raise the quota",
			s.Site.Account, host, path)
	case samepath.BadMountPoint:
		return fmt.Errorf("a volume cannot be mounted at %q on %s; choose another path; for the cause, see: rc logs %s", path, host, model.JobID(s.Job))
	case samepath.CannotMount:
		return fmt.Errorf("%s cannot mount volume %q; ask an operator to run rcd agent doctor there, or remove the volume and use an absolute path in your program, after: rc cp %s %[1]s:/NEW/DIRECTORY",
			host, path, textfmt.ShellWord(s.typedPath(path)+"/"))
	}
	return fmt.Errorf("the directory of volume %q is unusable on %s; repair it or choose another; for the cause, see: rc logs %s", path, host, model.JobID(s.Job))
}

// addCommand returns the command that creates a volume. It lists all hosts, because --on replaces them.
func (s Spec) addCommand(path string) string {
	v, _ := s.Volumes.At(path)
	command := "rc volume add " + textfmt.ShellWord(s.typedPath(path))
	if len(v.Hosts) > 0 {
		command += " --on " + textfmt.ShellWord(strings.Join(v.Hosts, ","))
	}
	if v.Mode != model.VolumeReadWrite {
		command += " --" + string(v.Mode)
	}
	return command
}

// typedPath returns a volume's path as an argument for a command in the submitter's working directory.
func (s Spec) typedPath(path string) string {
	if below, inside := strings.CutPrefix(s.Cwd, s.Directory+"/"); inside {
		if relative, err := filepath.Rel(below, path); err == nil {
			path = relative
		}
	}
	if strings.HasPrefix(path, "-") {
		return "./" + path
	}
	return path
}
