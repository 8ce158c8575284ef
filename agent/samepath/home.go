package samepath

import (
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/text/slashpath"
)

// Home is a directory of the job's account that the job sees at the path of the submitter's home.
// The zero value mounts nothing.
type Home struct {
	Path string `cbor:"1,keyasint"`
	Dir  string `cbor:"2,keyasint"`
	// KeepVariable leaves HOME unchanged, because the submitter has set it.
	KeepVariable bool `cbor:"3,keyasint,omitempty"`
}

// homeKey identifies the home among the watched mounts. No volume outside the project has this path.
const homeKey = "~"

// Variables returns the environment variables of a job that has the mount.
func (h Home) Variables() map[string]string {
	switch {
	case h.Path == "":
		return nil
	case h.KeepVariable:
		return map[string]string{hostenv.MirrorHomeEnv: h.Path}
	}
	return map[string]string{hostenv.MirrorHomeEnv: h.Path, "HOME": h.Path}
}

// withVariables returns a copy of env with the home's variables.
func (h Home) withVariables(env []string) []string {
	env = slices.Clone(env)
	for name, value := range h.Variables() {
		env = slices.DeleteFunc(env, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
		env = append(env, name+"="+value)
	}
	return env
}

// HostHasHome reports whether path is a directory that the account can enter, other than a mount point
// that rc has created. The caller must run as the job's account.
func HostHasHome(path string) bool {
	return unix.Faccessat(unix.AT_FDCWD, path+"/", unix.X_OK, unix.AT_EACCESS) == nil && !isMarked(modeOf(path))
}

// mountHome must run before the project and the outside volumes are mounted, because they can be below it.
func (m *mounter) mountHome() error {
	if m.Home.Path == "" {
		return nil
	}
	if err := m.checkAt(m.Home.Path); err != nil {
		return err
	}
	point, err := walk("", m.Home.Path, func(entry, rest string) error {
		if rest == "" && !m.owners.isExposed(entry) && m.checkAt(entry) == nil {
			// The mode tells later jobs that this is not a real home. secure handles any failure.
			_ = os.Mkdir(entry, temporaryMode)
		}
		return m.secure(entry, rest)
	})
	if err != nil {
		return err
	}
	if err := m.checkAt(point); err != nil {
		return err
	}
	if stillMounted := idOf(point) == idOf(m.Home.Dir); !stillMounted {
		m.unbind(point)
		if err := attach(m.Home.Dir, point, unix.MS_BIND|unix.MS_REC); err != nil {
			return err
		}
	}
	maps.DeleteFunc(m.owners, func(hidden string, _ uint32) bool { return slashpath.Within(hidden, point) })
	m.Needed[point] = "its home directory"
	m.outside = append(m.outside, mountedVolume{Path: homeKey, Point: m.Home.Path, ID: idOf(point)})
	return nil
}

// Home returns the mounted home of a job without a container.
func (m *Mount) Home() Home { return m.plan.Home }
