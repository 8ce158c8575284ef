package samepath

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/tiers"
)

var nobody = &syscall.Credential{Uid: 65534, Gid: 65534}

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) >= 3 && os.Args[2] == Verb:
		os.Exit(Main())
	case len(os.Args) == 4 && os.Args[1] == "agent":
		runJob(os.Args[2], os.Args[3])
	case len(os.Args) == 2 && os.Args[1] == "try":
		err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // like an agent
		fmt.Println(err == nil && Try() == nil)
	default:
		os.Exit(tiers.Run(m))
	}
}

// accountEnv is the user ID for the job of runJob. The default is nobody.
const accountEnv = "RC_TEST_ACCOUNT"

func asCaller(f func() error) error { return f() }

// runJob stands for an agent whose working directory is the top of a host.
func runJob(path, script string) {
	top, _ := os.Getwd()
	plan := Plan{Directory: top + "/job", Path: path, Needed: map[string]string{top + "/closed/home": "its home"}}
	attr := &syscall.ProcAttr{Dir: plan.Directory, Env: []string{"T=" + top}, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{}}
	if os.Getuid() == 0 {
		attr.Sys.Credential = nobody
		if uid, err := strconv.Atoi(os.Getenv(accountEnv)); err == nil {
			attr.Sys.Credential = credential(uint32(uid))
		}
	}
	plan.AsAccount = asCaller
	plan.Volumes = volumesOfJob(top)
	if home, err := os.Readlink(homeLink); err == nil {
		plan.Home = Home{Path: top + "/" + home, Dir: top + "/ann"}
	}
	pid, mount, err := plan.Start(Helper{Fork: syscall.ForkExec}, "/bin/sh", []string{"sh", "-ec", script}, attr)
	if err == nil {
		defer mount.Close()
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			defer cancel()
			_, _ = syscall.Wait4(pid, nil, 0, nil)
		}()
		for err == nil && mount.AwaitLoss(ctx) {
			err = mount.Remount(ctx)
			fmt.Println("remount:", err)
		}
	}
	if failure, ok := errors.AsType[*VolumeError](err); ok {
		fmt.Println("volume problem", failure.Problem)
	}
	if errors.As(err, new(RefusedError)) {
		fmt.Println(err)
	}
}

const layOut = `cp "$0" rcd; mkdir -p job open/data private/secret closed/secret closed/home shared/theirs; touch job/code open/file open/data/set
ln -s data open/link; ln -s /etc etc; cp /usr/bin/id id; chmod 755 . ..; chmod 4755 id; chmod 700 private; chmod 711 closed; chmod 1777 shared
chown 65534:65534 job closed/home; chown 65533 shared/theirs`

func TestAJobSeesOnlyWhatItsAccountCould(t *testing.T) {
	if exec.Command("unshare", "-m", "true").Run() != nil {
		t.Skip("only root can mount and change accounts: run the tests as root")
	}
	top := t.TempDir()
	self, _ := os.Executable()
	setUp := exec.Command("sh", "-ec", layOut, self)
	setUp.Dir = top
	if out, err := setUp.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range []struct{ path, script, want string }{
		{"/Users/ann/project", "pwd -P; ls . $T/job; touch /x 2>&- || $T/id -u", "/Users/ann/project .: code $T/job: code 65534"},
		{"$T/open/new", "ls ..; ls ../link; grep CapPrm /proc/self/status", "data file link new set CapPrm: 0000000000000000"},
		{"$T/open/data", "ls", "code"},
		{"$T/private/project", "ls ..", "project"},
		{"$T/closed/project", "", "that would hide the entries of $T/closed, which its account cannot list"},
		{"$T/closed/home/a/project", "touch ../../new; ls", "code"},
		{"$T/closed", "", "that would hide its home"},
		{"$T/etc/project", "", "that would hide system files"},
		{"/usr", "", "that would hide system files"},
		{"$T", "", "that would hide the agent's files"},
		{"$T/open/file/project", "", "$T/open/file is not a directory on the host"},
		{`C:\project`, "", "it is not a Linux path"},
	} {
		for _, agent := range []*syscall.Credential{nil, nobody} {
			if got := startAs(t, agent, top, c.path, c.script); got != c.want {
				t.Errorf("%s, agent %v: got %q, want %q", c.path, agent, got, c.want)
			}
		}
	}
	if got := startAs(t, nil, top, "$T/shared/theirs/project", ""); !strings.Contains(got, "could replace") {
		t.Errorf("below another user's directory: %q", got)
	}
	if left, _ := filepath.Glob(top + "/open/*/*"); len(left) != 2 {
		t.Errorf("the host has %q, want only its own file and the link to it", left)
	}
}

func startAs(t *testing.T, agent *syscall.Credential, top, path, script string) string {
	t.Helper()
	cmd := exec.Command(top+"/rcd", "agent", strings.ReplaceAll(path, "$T", top), script)
	cmd.Dir, cmd.SysProcAttr = top, &syscall.SysProcAttr{Credential: agent, Unshareflags: syscall.CLONE_NEWNS}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return strings.ReplaceAll(strings.Join(strings.Fields(string(out)), " "), top, "$T")
}
