package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"rcd/deploy/systemd"
	"rcd/internal/disk/durable"
	"rcd/internal/text/textfmt"
)

func writeFile(path string, content []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(path, content, mode)
}

// install writes a file unless it exists.
func (s *setup) install(name string, content []byte, mode fs.FileMode) error {
	if exists(s.path(name)) {
		return nil
	}
	return s.change("install "+name, func() error { return writeFile(s.path(name), content, mode) })
}

func (s *setup) isPackaged() bool {
	return exists(s.path("/usr/bin/rcd")) && exists(s.path("/usr/lib/systemd/system", controllerUnit+".service"))
}

// OwnPath returns the path of this program. typed is the name with which it was invoked. The result
// is relative if root can reach the program only from the working directory, for example inside a
// private home directory on NFS with root squash.
func OwnPath(typed string) (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	relative, err := filepath.EvalSymlinks(typed)
	if err != nil || filepath.IsAbs(relative) {
		return path, nil
	}
	found, errFound := os.Stat(relative)
	running, errRunning := os.Stat("/proc/self/exe")
	if errFound != nil || errRunning != nil || !os.SameFile(found, running) {
		return path, nil
	}
	return "./" + relative, nil
}

func (s *setup) readProgram(context.Context) (err error) {
	s.program, err = os.ReadFile(s.Self)
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("root cannot read %s, as on NFS with root squash, so nothing was changed; install from a local copy:\n"+
		`  d=$(mktemp -d) && cp %s "$d/rcd" && cp %s "$d" && sudo "$d/rcd"%s`,
		s.Self, textfmt.ShellWord(s.Self), textfmt.ShellWord(filepath.Join(filepath.Dir(s.Self), "rc")), s.arguments(s.RunAs))
}

func (s *setup) installPrograms(ctx context.Context) error {
	rcd := binDir + "/rcd"
	if s.isPackaged() && !exists(s.path(unitDir, controllerUnit+".service")) {
		rcd = "/usr/bin/rcd"
	}
	s.rcd = s.path(rcd)
	if !s.NVIDIA { // rcd init alone would keep the installed program
		s.warnf("this rcd was built without support for NVIDIA GPUs; to use them, install gcc and run ./scripts/build, or unpack a release; "+
			"then run there: sudo install bin/rcd %s && sudo systemctl try-restart %s && sudo ./bin/rcd init", rcd, agentUnit)
	}
	if installed, err := os.ReadFile(s.path(rcd)); err == nil && !bytes.Equal(installed, s.program) {
		version, _ := s.Exec(ctx, nil, s.path(rcd), "version")
		s.warnf("%s is a different version or build (%s) than this one (%s), and stays in use; %s",
			rcd, cmp.Or(strings.TrimPrefix(version, "rcd "), "unknown"), s.Version, s.replacement(rcd, version))
		s.rcd = s.Self
		// A relative path would not work, because Exec changes the working directory.
		if !filepath.IsAbs(s.Self) {
			s.rcd = fmt.Sprintf("/proc/%d/exe", os.Getpid())
		}
	}
	if err := s.install(rcd, s.program, 0o755); err != nil {
		return err
	}
	return s.installClient()
}

// replacement returns how to replace the installed rcd, which has printed a version. Another version needs the steps
// of an upgrade.
func (s *setup) replacement(rcd, version string) string {
	if version != "rcd "+s.Version {
		return "to replace it, see docs/operate/maintenance.md"
	}
	return "to replace it, run: sudo install " + textfmt.ShellWord(s.Self) + " " + rcd + " && sudo systemctl try-restart " + controllerUnit + " " + agentUnit
}

func (s *setup) installClient() error {
	if exists(s.path("/usr/bin/rc-mcp")) { // without it, /usr/bin/rc is Debian's shell
		s.rc = s.path("/usr/bin/rc")
		return nil
	}
	source := s.path(binDir, "rc")
	if dir := filepath.Dir(s.Self); !exists(source) && dir != s.path("/usr/bin") {
		source = filepath.Join(dir, "rc")
	}
	program, err := os.ReadFile(source)
	if err != nil {
		s.warnf("the rc client is not installed (%v); install the rc-client package, or copy rc to %s, and run rcd init again", err, binDir)
		return nil
	}
	s.rc = s.path(binDir, "rc")
	if err := s.install(binDir+"/rc", program, 0o755); err != nil {
		return err
	}
	return s.install(binDir+"/rc-mcp", program, 0o755)
}

func (s *setup) installUnits(context.Context) error {
	if s.isPackaged() {
		return nil
	}
	files, err := systemd.Files.ReadDir(".")
	if err != nil {
		return err
	}
	for _, file := range files {
		dir := unitDir
		if filepath.Ext(file.Name()) == ".conf" {
			dir = "/etc/systemd/logind.conf.d"
		}
		content, err := systemd.Files.ReadFile(file.Name())
		if err != nil {
			return err
		}
		if err := s.install(filepath.Join(dir, file.Name()), content, 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (s *setup) createAccount(ctx context.Context) error {
	if _, err := s.LookupUser(controllerUser); err == nil {
		return nil
	}
	return s.change("create the account "+controllerUser, func() error {
		group := "--user-group"
		if groups, _ := os.ReadFile(s.path("/etc/group")); bytes.Contains(groups, []byte("\n"+controllerUser+":")) {
			group = "--gid=" + controllerUser // userdel can leave it
		}
		return s.run(ctx, "useradd", "--system", group, "--home-dir", controllerData, "--shell", "/usr/sbin/nologin", controllerUser)
	})
}
