package samepath

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"rcd/internal/text/slashpath"
)

// Plan is what a job should see.
type Plan struct {
	Directory string // the job's own
	Path      string // as in model.Mirror; "" mounts only the volumes inside the project
	Volumes   []Volume
	Home      Home // requires a Path
	// Warning is written to the job's stderr if the mounts succeed.
	Warning string
	// Needed has the paths that must stay visible, and what each is, for a message.
	Needed map[string]string
	// AsAccount calls a function with the file permissions of the job's account.
	AsAccount func(func() error) error
}

var (
	// systemTrees have no project at any depth.
	systemTrees = []string{"/proc", "/sys", "/dev", "/etc", "/boot", "/bin", "/sbin", "/lib", "/lib64",
		"/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/libexec", "/usr/include", "/usr/local/bin", "/usr/local/lib", "/usr/local/cuda"}
	// systemDirs can have a project below them.
	systemDirs = []string{"/usr/share", "/var/lib", "/var/tmp", "/tmp", "/run", "/opt", "/home"}
)

// Moved returns what a path becomes if the directory from moves to another place.
func Moved(path, from, to string) string {
	if !slashpath.Within(path, from) {
		return path
	}
	return to + path[len(from):]
}

// Check returns why a job cannot have its path, as far as the names show that.
func (p Plan) Check() error {
	if !filepath.IsAbs(p.Path) || filepath.Clean(p.Path) != p.Path {
		return errors.New("it is not a Linux path")
	}
	hides := func(dir string) bool { return slashpath.Within(dir, p.Path) }
	overlaps := func(dir string) bool { return hides(dir) || slashpath.Within(p.Path, dir) }
	if slices.ContainsFunc(systemDirs, hides) || slices.ContainsFunc(systemTrees, overlaps) {
		return errors.New("that would hide system files")
	}
	if overlaps(p.Directory) {
		return errors.New("that would hide the agent's files")
	}
	var hidden []string
	for path, what := range p.Needed {
		if hides(path) {
			hidden = append(hidden, what)
		}
	}
	if len(hidden) > 0 {
		return fmt.Errorf("that would hide %s", slices.Min(hidden))
	}
	return nil
}

// existing returns the plan with the needed paths that exist, and with what their links lead to.
func (p Plan) existing() Plan {
	needed := map[string]string{}
	for path, what := range p.Needed {
		if _, err := os.Stat(path); err != nil {
			continue
		}
		needed[path] = what
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			needed[resolved] = what
		}
	}
	p.Needed = needed
	return p
}

// automounterError means that a path would need a new entry in a directory that an automounter
// manages. The value is that directory.
type automounterError string

func (dir automounterError) Error() string { return dir.cause() + "; " + dir.advice() }

func (dir automounterError) cause() string {
	return "that would hide the automounter of " + string(dir)
}

func (dir automounterError) advice() string {
	return fmt.Sprintf("on your machine, move the project out of %s or into a directory that the host has there, "+
		"or ask the host's administrator to add yours to the automounter", string(dir))
}

// Cause returns the text of an error without its advice, which applies only to the project's path.
func Cause(why error) string {
	if dir, ok := errors.AsType[automounterError](why); ok {
		return dir.cause()
	}
	return why.Error()
}

// Notice returns the warning for a job that cannot run at the project's path because of why, and
// runs in its job directory instead. The warning ends with advice.
func (p Plan) Notice(why error) string {
	advice := "try the project in another directory on your machine"
	if dir, ok := errors.AsType[automounterError](why); ok {
		advice = dir.advice()
	}
	if errors.Is(why, errNoRight) {
		advice = "for the fix, run on the host: rcd agent doctor"
	}
	return fmt.Sprintf("the job cannot run at %s, because %s; it runs at %s, so files written to absolute paths that an earlier job recorded, such as MLflow artifacts, will not be fetched; %s",
		p.Path, Cause(why), p.Directory, advice)
}

// NoticeInContainer is like Notice, for an agent that runs in a container. It does not advise
// granting the permission to mount, which someone who rents the container cannot do.
func (p Plan) NoticeInContainer(why error) string {
	if !errors.Is(why, errNoRight) {
		return p.Notice(why)
	}
	return fmt.Sprintf("the job cannot run at %s, because the host is a container without permission to mount; to hide this warning, set mirror: false in .rc.yaml", p.Path)
}
