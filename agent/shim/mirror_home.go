package shim

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/agent/samepath"
	"rcd/internal/text/slashpath"
)

// wantsHome reports whether the job has --mirror-home, and neither its project nor a volume provides that path.
func (s Spec) wantsHome() bool {
	p := s.Project
	provides := func(v samepath.Volume) bool { return slashpath.Within(p.Home, v.Point(p.Path)) }
	return p.Home != "" && !slashpath.Within(p.Home, p.Path) && !slices.ContainsFunc(s.volumes(), provides)
}

// inMirroredHome reports whether a path exists only through the home mount. The caller must run as the job's account.
func (s Spec) inMirroredHome(path string) bool {
	return s.Project != nil && s.wantsHome() && slashpath.Within(path, s.Project.Home) && !samepath.HostHasHome(s.Project.Home)
}

// makeHome returns the home to mount, and creates the submitter's directory in a shared account.
// The caller must run as the job's account.
func (s Spec) makeHome() (samepath.Home, error) {
	if s.Home == "/" || unix.Faccessat(unix.AT_FDCWD, s.Home, unix.W_OK|unix.X_OK, unix.AT_EACCESS) != nil {
		return samepath.Home{}, errors.New("its account has no writable home on the host")
	}
	dir := filepath.Join(s.Home, s.Project.HomeSubdir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return samepath.Home{}, err
	}
	if s.Project.HomeSubdir != "" {
		linkIndexSettings(s.Home, dir)
	}
	_, keep := s.Env["HOME"]
	return samepath.Home{Path: s.Project.Home, Dir: dir, KeepVariable: keep}, nil
}

// indexSettings are the files in a home that select a package index.
var indexSettings = []string{".pip/pip.conf", ".config/pip/pip.conf", ".config/uv/uv.toml", ".condarc"}

// linkIndexSettings links a shared account's indexSettings into a user's home. Without them, installers
// would silently use the public index instead of the site's.
func linkIndexSettings(account, home string) {
	for _, name := range indexSettings {
		target, link := filepath.Join(account, name), filepath.Join(home, name)
		if _, err := os.Stat(target); err == nil && os.MkdirAll(filepath.Dir(link), 0o700) == nil {
			_ = os.Symlink(target, link) // an existing file takes precedence
		}
	}
}

// homeOnHost returns the home to mount for a job without a container, or the zero value.
func (s Spec) homeOnHost() (home samepath.Home, err error) {
	if !s.wantsHome() {
		return home, nil
	}
	err = s.User.Do(func() (err error) {
		if !samepath.HostHasHome(s.Project.Home) {
			home, err = s.makeHome()
		}
		return err
	})
	return home, err
}

// addHome mounts the home in a container, unless a host directory is mounted above or below its path.
// It returns the zero value if it adds no mount. The caller closes the mount.
func (s Spec) addHome(p *container.Program, in *setting) (home samepath.Home, err error) {
	overlaps := func(m container.Mount) bool {
		return slashpath.Within(s.Project.Home, m.Target) || slashpath.Within(m.Target, s.Project.Home)
	}
	if !s.wantsHome() || slices.ContainsFunc(p.Mounts, overlaps) {
		return home, nil
	}
	if _, err := s.mountPointInContainer(p, in, s.Project.Home); err != nil {
		return home, err
	}
	var mount container.Mount
	err = s.User.Do(func() (err error) {
		if home, err = s.makeHome(); err == nil {
			mount, err = openMount(home.Dir, false)
		}
		return err
	})
	if err != nil {
		return samepath.Home{}, err
	}
	mount.Target, mount.Moved = home.Path, true
	p.Mounts = append(slices.Clip(p.Mounts), mount)
	maps.Copy(p.Env, home.Variables())
	return home, nil
}

// homeNotice returns the output for a job whose home cannot be mounted, or "" if why is nil.
func (s Spec) homeNotice(why error) string {
	if why == nil || s.Project.Inherited {
		return ""
	}
	notice := fmt.Sprintf("cannot mirror your home directory at %s, because %v; use volumes for paths outside the project, and --no-mirror-home to hide this warning", s.Project.Home, samepath.Cause(why))
	return "rc: " + oneLine(notice) + "\n"
}
