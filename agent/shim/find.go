package shim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/probe"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/script"
	"rcd/model"
)

// defaultPath is used to find the command if the job's environment has no PATH.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// finder finds the directories and the program of a job. Its methods run with the file permissions of
// the job's user, see proc.User.Do.
type finder struct {
	Spec
	waitFor func(path string) // called with each path before it is used
	fork    forker
}

// find sets Cwd, and HOME and PATH in Env. notice contains warnings for the job's log, one line
// each, if the job cannot enter its home directory, cannot start in the client's directory, or
// cannot use the client's Python environment.
func (f *finder) find() (notice string, err error) {
	if f.Env = maps.Clone(f.Env); f.Env == nil {
		f.Env = map[string]string{}
	}
	home := "/"
	if f.Home != "" {
		f.waitFor("home directory " + f.Home)
		denied := f.enter(f.Home)
		if denied == nil {
			home = f.Home
		}
		if _, own := f.Env["HOME"]; !own {
			f.Env["HOME"] = home
			notice = f.deniedHomeNotice(denied)
		}
	}
	switch {
	case f.Cwd != "":
		f.waitFor("working directory " + f.Cwd)
		f.createCwdForVolumes()
		// On the host, the mount helper checks a directory in a volume, after the volume itself.
		if source, inVolume := f.volumeSource(f.Cwd); !inVolume || f.Container != nil {
			err = f.enter(source)
		}
	case f.ClientCwd != "":
		f.waitFor("working directory " + f.ClientCwd)
		if f.Cwd = f.ClientCwd; f.enter(f.Cwd) != nil {
			f.Cwd = home
			notice += fmt.Sprintf("rc: directory %s is not accessible on the host; the job starts in %s\n", f.ClientCwd, home)
		}
	default:
		f.Cwd = home
	}
	switch {
	case errors.Is(err, unix.EACCES):
		return "", fmt.Errorf("working directory: %s: %w for user %d that the job runs as; submit the job with another directory", f.Cwd, err, unix.Geteuid())
	case errors.Is(err, unix.ENOTDIR):
		return "", fmt.Errorf("working directory: %s is not a directory; submit the job with one that is", f.Cwd)
	case err != nil && f.inMirroredHome(f.Cwd):
		return "", markMissing(fmt.Errorf("working directory: %s: %w; --cwd does not see the mirrored home, so use cd in the job's command instead", f.Cwd, err))
	case err != nil:
		return "", markMissing(fmt.Errorf("working directory: %s: %w; submit the job with a directory that exists on the host", f.Cwd, err))
	}
	if f.ClientVenv != "" {
		bin := filepath.Join(f.ClientVenv, "bin")
		f.waitFor("directory " + bin)
		entered := f.enter(bin) == nil
		if entered {
			f.Env["PATH"] = bin + string(filepath.ListSeparator) + f.path()
		}
		if !entered || dangling(filepath.Join(bin, "python")) {
			notice += fmt.Sprintf("rc: Python environment %s is not accessible on the host; the job uses the host's Python\n", f.ClientVenv)
		}
	}
	f.followScriptsForJAX()
	return notice, nil
}

// deniedHomeNotice returns the warning for a job that could not enter its home directory, or "". A
// missing directory causes no warning, because service accounts such as nobody deliberately have no
// home.
func (f *finder) deniedHomeNotice(why error) string {
	hasNone := errors.Is(why, unix.ENOENT) || errors.Is(why, unix.ENOTDIR)
	if why == nil || hasNone || f.Kind == model.KindCopy {
		return ""
	}
	return fmt.Sprintf("rc: home directory %s is not accessible on the host (%v), so HOME is /; rc does not forward Kerberos tickets; to use another directory, pass --env HOME=DIR\n", f.Home, why)
}

// dangling reports whether path is a link to a missing file. In a shared home directory, the python of a
// virtual environment can be a link to an interpreter that only the client has.
func dangling(path string) bool {
	var stat unix.Stat_t
	return unix.Lstat(path, &stat) == nil && errors.Is(unix.Stat(path, &stat), unix.ENOENT)
}

// path returns the PATH of the job.
func (f *finder) path() string {
	if path, ok := f.Env["PATH"]; ok {
		return path
	}
	return defaultPath
}

// enter returns an error number unless the user can start a program in the directory.
func (f *finder) enter(dir string) error {
	err := unix.Faccessat(unix.AT_FDCWD, dir+"/", unix.X_OK, unix.AT_EACCESS)
	if errors.Is(err, unix.EACCES) {
		return f.chdir(dir)
	}
	return err
}

// unexecutable is longer than any path, so that execve fails with ENAMETOOLONG.
var unexecutable = strings.Repeat("/", unix.PathMax+1)

// chdir returns the error number of chdir(2) in a new process of the user. Private FUSE mounts, such
// as those of sshfs, reject the threads of the shim: their real user stays root, so that the job
// cannot signal them.
func (f *finder) chdir(path string) error {
	if f.User == nil {
		return unix.EACCES
	}
	failed := make(chan error)
	go func() { // on a thread of root
		_, err := f.fork(unexecutable, []string{""}, &syscall.ProcAttr{Dir: path, Sys: (&streams{peer: -1}).attributes(f.User)})
		failed <- err
	}()
	if err := <-failed; !errors.Is(err, unix.ENAMETOOLONG) {
		return err
	}
	return nil
}

// lookUp finds the command like execvp, with the job's environment and directory. Its messages contain no part of
// PATH: everyone can read the reason of a failed start, but only the owner of a job may read its variables.
func (f *finder) lookUp() (string, error) {
	name := f.Command[0]
	if strings.Contains(name, "/") {
		return name, nil // relative to Cwd, which is the child's working directory
	}
	if file := f.search(name, f.path()); file != "" {
		return file, nil
	}
	if f.RC != "" {
		f.waitFor("program " + f.RC)
		return f.RC, f.checkRC()
	}
	return "", programMissing{fmt.Errorf("%s: command not found in PATH; %s", name, f.missingAdvice(name))}
}

// missingAdvice returns what to do about a program that is not in the PATH of the job.
func (f *finder) missingAdvice(name string) string {
	ofHost := hostenv.In(f.Env)["PATH"]
	file := cmp.Or(f.search(name, ofHost), f.search(name, defaultPath), f.search(name, probe.WSLDriverDir))
	switch {
	case file == "":
		return cmp.Or(script.StartAdvice(name, f.Cwd), "install it on the host, or give its path")
	case ofHost != "" && strings.HasSuffix(f.path(), ofHost): // a Python environment comes before it
		return fmt.Sprintf("the host's agent.yaml sets PATH; run %s, or ask an operator to add :%s there", file, filepath.Dir(file))
	}
	// The agent's own PATH, which the shim does not know, may lack the directory too.
	return fmt.Sprintf("if --env PATH has replaced the host's PATH, add :%s to that value; or run %s", filepath.Dir(file), file)
}

// search returns the first program with a name in a list of directories, or "".
func (f *finder) search(name, path string) string {
	var dirs []string
	for _, dir := range filepath.SplitList(path) {
		dirs = append(dirs, f.inDirectory(dir), dir)
	}
	for _, dir := range slices.Compact(dirs) {
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(f.Cwd, dir)
		}
		file := filepath.Join(dir, name)
		f.waitFor("a directory in PATH")
		source, _ := f.volumeSource(file)
		info, err := os.Stat(source)
		if err == nil && info.Mode().IsRegular() && unix.Faccessat(unix.AT_FDCWD, source, unix.X_OK, unix.AT_EACCESS) == nil ||
			errors.Is(err, unix.EACCES) && errors.Is(f.chdir(source), unix.ENOTDIR) {
			return file
		}
	}
	return ""
}
