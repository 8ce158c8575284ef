package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"rcd/agent/probe"
	"rcd/controller"
)

// Machine is all that Run uses of the machine.
type Machine struct {
	Root     string // of the file system
	UID      int    // of this process
	SudoUser string // may be ""
	Self     string // path of this program; see OwnPath
	Version  string
	NVIDIA   bool // see SupportsNVIDIA
	GPUs     probe.Library

	Exec        func(ctx context.Context, as *user.User, command ...string) (string, error) // see Exec
	LookupUser  func(name string) (*user.User, error)
	TryAccounts func(context.Context) (base string, err error) // see TryAccounts
	Sharing     func(ctx context.Context, dir string) string   // see Sharing
	// Controller returns the configuration of a controller with these variables. If it would not start,
	// there is an error, and DataDir is set only if the settings could be read.
	Controller func(env map[string]string) (controller.Config, error)

	Stdout, Stderr io.Writer
}

// Exec runs a command, as another user unless as is nil. It returns the stdout, also with an error. The error
// contains the stderr, but not the arguments, which can be secret.
func Exec(ctx context.Context, as *user.User, command ...string) (string, error) {
	program := command[0]
	if _, err := exec.LookPath(program); err != nil && exists("/usr/sbin/"+program) { // su keeps the user's PATH
		program = "/usr/sbin/" + program
	}
	cmd := exec.CommandContext(ctx, program, command[1:]...)
	cmd.Dir = "/"
	if as != nil {
		groups, _ := as.GroupIds() // the own group is enough for most home directories
		var ids []uint32
		for _, text := range append([]string{as.Uid, as.Gid}, groups...) {
			id, err := strconv.ParseUint(text, 10, 32)
			if err != nil {
				return "", fmt.Errorf("read the IDs of user %q: %w", as.Username, err)
			}
			ids = append(ids, uint32(id))
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}}
		cmd.Env = []string{"HOME=" + as.HomeDir, "USER=" + as.Username}
	}
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", filepath.Base(program), err, strings.TrimSpace(string(exit.Stderr)))
	}
	return strings.TrimSpace(string(out)), err
}

func (m *Machine) path(parts ...string) string { return filepath.Join(m.Root, filepath.Join(parts...)) }

// exists is also true for a dangling link, and if the answer is not known: such a file must not be replaced.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func (m *Machine) run(ctx context.Context, command ...string) error {
	_, err := m.Exec(ctx, nil, command...)
	return err
}

// property returns a property of a unit, or "".
func (m *Machine) property(ctx context.Context, unit, name string) string {
	value, _ := m.Exec(ctx, nil, "systemctl", "show", "--value", "--property", name, unit)
	return value
}

func (m *Machine) isActive(ctx context.Context, unit string) bool {
	return m.property(ctx, unit, "ActiveState") == "active"
}

// environment returns the variables of rc in an EnvironmentFile of a unit.
func (m *Machine) environment(file string) map[string]string {
	text, _ := os.ReadFile(m.path(file)) // the units also ignore a file that cannot be read
	env := map[string]string{}
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", "")) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && strings.HasPrefix(name, "RC") {
			env[strings.TrimSpace(name)] = strings.Trim(strings.TrimSpace(value), `"'`)
		}
	}
	return env
}
