package shim

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/jobenv/lastline"
	"rcd/internal/testing/exe"
	"rcd/jepsen/hangfs"
	"rcd/model"
)

// asUser makes a job run as a user without an entry in the user database, in a directory that only
// this user can open.
func asUser(t *testing.T, cfg Config) Config {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("only root can run jobs as another user: run the tests as root")
	}
	dir := t.TempDir()
	if err := os.Chmod(filepath.Dir(dir), 0o711); err != nil {
		t.Fatal(err)
	}
	cfg.Spec.User = &proc.User{UID: 4711, GID: 4712, Groups: []uint32{4713}}
	cfg.Spec.Cwd = filepath.Join(dir, "home")
	if err := os.Mkdir(cfg.Spec.Cwd, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(cfg.Spec.Cwd, 4711, 4712); err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestAJobHasTheRightsOfItsUserAndNoOthers(t *testing.T) {
	const line = `
		id -u; id -g; id -G; pwd; umask 077; echo own >file; cat file
		grep CapEff /proc/self/status; ls /proc/self/fd | tr '\n' ' '; echo
		cat /proc/$PPID/environ || echo no environment; kill -0 $PPID || echo no signals
		echo by name >/dev/stdout; echo by name >/dev/stderr; [ ! -t 0 ] || echo terminal >$(tty)`
	for _, stdio := range []model.Stdio{model.StdioLogs, model.StdioPipe, model.StdioTTY} {
		t.Run("stdio "+string(stdio), func(t *testing.T) {
			cfg := asUser(t, job(t, line))
			cfg.Spec.Stdio = stdio
			h := start(t, cfg)
			wantEnd(t, await(t, h), model.EndExited, 0, "")
			all, _, _ := output(t, h)
			want := "4711\n4712\n4712 4713\n" + cfg.Spec.Cwd + "\nown\nCapEff:\t0000000000000000\n0 1 2 3 \n"
			if all = strings.ReplaceAll(all, "\r", ""); !strings.HasPrefix(all, want) {
				t.Errorf("got %q, want it to begin with %q", all, want)
			}
			for text, times := range map[string]int{"no environment\n": 1, "no signals\n": 1, "by name\n": 2} {
				if strings.Count(all, text) != times {
					t.Errorf("%q does not occur %d times in %q", text, times, all)
				}
			}
			if strings.Contains(all, "terminal\n") != (stdio == model.StdioTTY) {
				t.Errorf("the terminal opened by name: %q", all)
			}
		})
	}
}

func TestProgramAndDirectoryAreFoundAsTheJobsUser(t *testing.T) {
	for _, mode := range []os.FileMode{0o700, 0o755} {
		cfg := asUser(t, config(t, []string{"mine"}))
		first, second := filepath.Join(t.TempDir(), "first"), filepath.Join(cfg.Spec.Cwd, "second")
		for dir, text := range map[string]string{first: "closed", second: "own"} {
			if err := os.Mkdir(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			if err := exe.Write(filepath.Join(dir, "mine"), "#!/bin/sh\necho "+text+"\n"); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Chmod(first, mode); err != nil {
			t.Fatal(err)
		}
		cfg.Spec.Env["PATH"] = first + ":" + second
		h := start(t, cfg)
		wantEnd(t, await(t, h), model.EndExited, 0, "")
		if all, _, _ := output(t, h); strings.Contains(all, "closed") != (mode == 0o755) {
			t.Errorf("with mode %o of the first directory: %q", mode, all)
		}
	}
	cfg := asUser(t, job(t, "exit 0"))
	if err := os.Chown(cfg.Spec.Cwd, 0, 0); err != nil {
		t.Fatal(err)
	}
	if r := await(t, start(t, cfg)); r.End != model.EndStartFailed || r.Origin != model.OriginJob || !strings.Contains(r.Reason, "permission denied for user 4711") {
		t.Errorf("in a directory of root: %+v", r)
	}
}

func TestAJobDoesNotInheritTheKeysOfTheAgentsSession(t *testing.T) {
	runtime.LockOSThread() // the session keyring belongs to a thread, which ends with this test
	const name = "rc-test-key"
	if _, err := unix.KeyctlInt(unix.KEYCTL_JOIN_SESSION_KEYRING, 0, 0, 0, 0); err != nil {
		t.Skipf("no session keyring here: %v", err)
	}
	if _, err := unix.AddKey("user", name, []byte("secret"), unix.KEY_SPEC_SESSION_KEYRING); err != nil {
		t.Skipf("no key in the session keyring: %v", err)
	}
	if keys, err := os.ReadFile("/proc/keys"); err != nil || !strings.Contains(string(keys), name) {
		t.Skipf("/proc/keys does not show the key: %v", err)
	}
	h := start(t, asUser(t, job(t, "cat /proc/keys")))
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	if all, _, _ := output(t, h); strings.Contains(all, name) {
		t.Errorf("the job can read\n%s", all)
	}
}

func TestAJobUsesAPrivateMountThatRejectsRoot(t *testing.T) {
	cfg := asUser(t, config(t, []string{"mine"}))
	mount := cfg.Spec.Cwd
	hangfs.Private(t, mount, 4711, 4712, "mine", "#!/bin/sh\npwd; echo $HOME\n")
	if _, err := os.Stat(mount); err == nil {
		t.Skip("root has access to private mounts on this machine")
	}
	for what, change := range map[string]func(*Spec){
		"working directory": func(*Spec) {},
		"home":              func(s *Spec) { s.Cwd = "" },
		"client":            func(s *Spec) { s.Cwd, s.ClientCwd = "", mount },
	} {
		cfg := cfg
		cfg.Dir = filepath.Join(t.TempDir(), "job")
		cfg.Spec.Env = map[string]string{"PATH": "/root:" + mount}
		cfg.Spec.Home = mount
		change(&cfg.Spec)
		h := start(t, cfg)
		wantEnd(t, await(t, h), model.EndExited, 0, "")
		if all, _, _ := output(t, h); all != mount+"\n"+mount+"\n" {
			t.Errorf("%s: %q", what, all)
		}
	}
}

func TestAJobStartsInTheDirectoryOfItsClientIfTheHostHasIt(t *testing.T) {
	home, typed, venv := t.TempDir(), t.TempDir(), t.TempDir()
	if err := os.MkdirAll(filepath.Join(venv, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	foreign := t.TempDir() // its interpreter is on another machine
	if err := os.Mkdir(foreign+"/bin", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(foreign+"/missing", foreign+"/bin/python"); err != nil {
		t.Fatal(err)
	}
	unusable := func(venv string) string {
		return "rc: Python environment " + venv + " is not accessible on the host; the job uses the host's Python\n"
	}
	for _, test := range []struct {
		cwd, client, venv string
		starts, notice    string
		first             string // in PATH
	}{
		{"", typed, venv, typed, "", venv + "/bin"},
		{"/", typed, "", "/", "", "/usr/bin"},
		{"", typed + "/missing", venv + "/missing", home, "rc: directory " + typed + "/missing is not accessible on the host; the job starts in " + home + "\n" + unusable(venv+"/missing"), "/usr/bin"},
		{"", typed, venv + "/missing", typed, unusable(venv + "/missing"), "/usr/bin"},
		{"", typed, foreign, typed, unusable(foreign), foreign + "/bin"},
		{"", "", "", home, "", "/usr/bin"},
	} {
		cfg := job(t, "pwd; echo $HOME; echo $PATH")
		cfg.Spec.Env = map[string]string{"PATH": "/usr/bin:/bin"}
		cfg.Spec.Home, cfg.Spec.Cwd, cfg.Spec.ClientCwd, cfg.Spec.ClientVenv = home, test.cwd, test.client, test.venv
		h := start(t, cfg)
		wantEnd(t, await(t, h), model.EndExited, 0, "")
		_, stdout, stderr := output(t, h)
		if want := test.starts + "\n" + home + "\n" + test.first + ":"; !strings.HasPrefix(stdout, want) || stderr != test.notice {
			t.Errorf("%+v: printed %q and %q, want %q", test, stdout, stderr, want)
		}
	}
}

func TestTheLastLineGoesOnlyWhereTheJobCouldWrite(t *testing.T) {
	spec := asUser(t, job(t, "true")).Spec
	home := spec.Cwd
	path := func(name string) string { return filepath.Join(home, name) }
	file := func(name string, uid, gid int) error {
		return errors.Join(os.WriteFile(path(name), nil, 0o600), os.Chmod(path(name), 0o664), os.Chown(path(name), uid, gid))
	}
	if err := errors.Join(
		file("own", 4711, 4712), file("of a group", 0, 4713), file("of root", 0, 0), file("of another user", 4714, 4714),
		os.Mkdir(path("closed"), 0o700), file("closed/own", 4711, 4712),
		os.Symlink(path("of root"), path("link")), os.Link(path("of root"), path("hard link")),
		unix.Mkfifo(path("fifo"), 0o600), os.Chown(path("fifo"), 4711, 4712),
	); err != nil {
		t.Fatal(err)
	}
	var killed Result
	killed.End = model.EndOutOfMemory
	spec.Env = map[string]string{lastline.DirEnv: home}
	for name, want := range map[string]string{
		"own": "", "of a group": "", "fifo": "not a regular file", "of root": "permission denied", "of another user": "permission denied",
		"closed/own": "permission denied", "link": "permission denied", "hard link": "permission denied",
	} {
		spec.Job++
		if err := lastline.Request(home, model.JobID(spec.Job), path(name)); err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		s := &supervisor{log: slog.New(slog.NewTextHandler(&log, nil))}
		s.order.Spec = spec
		s.writeLastLine(killed)
		if strings.Contains(log.String(), proc.ErrNoResponse.Error()) && want == "" {
			continue // a busy host
		}
		info, err := os.Stat(path(name))
		if err != nil || (info.Size() > 0) != (want == "") || !strings.Contains(log.String(), want) {
			t.Errorf("%s: %+v, %v, log %q; want the error %q", name, info, err, &log, want)
		}
	}
}
