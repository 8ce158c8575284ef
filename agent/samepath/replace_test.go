package samepath

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// Ann and Bob have private groups, and share the group 4700.
const root, ann, bob = 0, 4711, 4712

func credential(uid uint32) *syscall.Credential {
	return &syscall.Credential{Uid: uid, Gid: uid, Groups: []uint32{4700}}
}

// host is a directory that stands for the file system of a host.
type host struct {
	*testing.T
	top      string
	rootless bool
	volumes  string // see volumesEnv
}

func newHost(t *testing.T) host {
	if exec.Command("unshare", "-m", "true").Run() != nil {
		t.Skip("only root can mount and change accounts: run the tests as root")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	h := host{T: t, top: t.TempDir()}
	h.run(root, `cp '`+self+`' rcd; chmod 755 . .. rcd; mkdir job; touch job/code; install -d -o 4711 -g 4711 ann
		install -d -o 4712 bob; install -d -m 2770 -g 4700 team; install -d -m 3770 -g 4700 sticky; install -d -m 1777 scratch`)
	return h
}

// onHosts runs a test with an agent that is root, and with one that is the job's account.
func onHosts(t *testing.T, name string, test func(host)) {
	for _, rootless := range []bool{false, true} {
		t.Run(fmt.Sprint(name, " rootless ", rootless), func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			h.rootless = rootless
			test(h)
		})
	}
}

// command has a private mount namespace, so that no defect can change the machine's mounts.
func (h host) command(uid uint32, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = h.top
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credential(uid), Unshareflags: syscall.CLONE_NEWNS}
	return cmd
}

func (h host) run(uid uint32, script string) string {
	h.Helper()
	out, err := h.command(uid, "sh", "-ec", "umask 022; "+script).CombinedOutput()
	if err != nil {
		h.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func (h host) want(script, want string) {
	h.Helper()
	if got := h.run(root, script); got != want {
		h.Fatalf("on the host, %s: got %q, want %q", script, got, want)
	}
}

// shell is a job that runs each line of its input.
type shell struct {
	host
	agent *exec.Cmd
	in    io.WriteCloser
	out   *bufio.Scanner
}

func (h host) submit(uid uint32, path string) shell {
	agent := uint32(root)
	if h.rootless {
		agent = uid
	}
	cmd := h.command(agent, h.top+"/rcd", "agent", h.top+"/"+path, `echo started; while read -r line; do echo $(eval "$line" 2>&1); done`)
	cmd.Env, cmd.Stderr = []string{fmt.Sprint(accountEnv, "=", uid), volumesEnv + "=" + h.volumes}, os.Stderr
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		h.Fatal(err)
	}
	s := shell{h, cmd, in, bufio.NewScanner(out)}
	h.Cleanup(s.end)
	return s
}

func (h host) start(uid uint32, path string) shell {
	h.Helper()
	s := h.submit(uid, path)
	s.expect("started")
	return s
}

func (s shell) expect(want string) {
	s.Helper()
	s.out.Scan()
	if got := strings.ReplaceAll(s.out.Text(), s.top, "$T"); got != want {
		s.Fatalf("the job printed %q, want %q", got, want)
	}
}

func (s shell) sees(script, want string) {
	s.Helper()
	if _, err := fmt.Fprintln(s.in, script); err != nil {
		s.Fatal(err)
	}
	s.expect(want)
}

func (s shell) end() {
	_ = s.in.Close()
	_ = s.agent.Wait()
}

func TestMountsPropagateOnlyFromTheHostToTheJob(t *testing.T) {
	newHost(t).want(`mount --make-rshared /; mkdir project disk; mkfifo -m 666 started mounted
		./rcd agent $PWD/project 'ls; echo >$T/started; read x <$T/mounted; ls $T/disk' &
		read x <started; echo host: $(ls project)
		mount -t tmpfs disk disk; touch disk/later; echo >mounted; wait`, "code host: later")
}

func TestOtherUsersCannotReplaceTheMountPoint(t *testing.T) {
	for _, c := range []struct{ name, before, path, byBob string }{
		{"missing", ":", "team/p", "rm -rf team/p; mkdir team/p"},
		{"recreated", "mkdir team/p", "team/p", "rmdir team/p; mkdir team/p"},
		{"link swapped in", "mkdir team/p", "team/p", "mv team/p team/old; ln -s ../bob team/p"},
		{"file in the way", "touch team/p", "team/p", "rm -f team/p; mkdir team/p"},
		{"ancestor renamed", "mkdir -p team/a/p", "team/a/p", "mv team/a team/old; mkdir -p team/a/p"},
		{"ancestor recreated", "umask 002; mkdir -p team/a/p", "team/a/p", "rm -r team/a; mkdir -p team/a/p"},
		{"link target", "mkdir -p team/a/p; ln -s ../team/a ann/l", "ann/l/p", "mv team/a team/old; mkdir -p team/a/p"},
		{"link redirected", "ln -s ../ann team/l", "team/l/p", "mkdir bob/p; ln -sfn ../bob team/l"},
		{"world-writable", "mkdir -m 777 ann/a", "ann/a/p", "rm -rf ann/a/p; mkdir ann/a/p"},
		{"his directory", ":", "bob/old", "rmdir bob/old; mkdir bob/old"},
		{"his entry", ":", "sticky/old", "rmdir sticky/old; mkdir sticky/old"},
	} {
		onHosts(t, c.name, func(h host) {
			h.run(bob, "mkdir bob/old sticky/old")
			h.run(ann, c.before)
			job := h.start(ann, c.path)
			h.run(bob, c.byBob)
			job.sees("ls $RC_MIRROR; /bin/pwd >/dev/null", "code") // a remount would print a line
		})
	}
}

func TestTheProjectsSurroundingsStayWritable(t *testing.T) {
	for _, c := range []struct{ name, before, path, file string }{
		{"home", "mkdir ann/p", "ann/p", "ann/new"},
		{"private group", "umask 002; mkdir -p ann/a/p", "ann/a/p", "ann/a/new"},
		{"private ancestor", "chmod 700 ann; mkdir -m 777 ann/a", "ann/a/p", "ann/a/new"},
		{"team sibling", "mkdir team/p team/data", "team/p", "team/data/new"},
		{"own directory in team", "mkdir -p team/a/p", "team/a/p", "team/a/new"},
		{"sticky team", "mkdir sticky/p", "sticky/p", "sticky/new"},
		{"scratch", ":", "scratch/a/p", "scratch/a/new"},
	} {
		onHosts(t, c.name, func(h host) {
			h.run(ann, c.before)
			job := h.start(ann, c.path)
			job.sees("echo kept >$T/"+c.file+"; ls; /bin/pwd", "code $T/"+c.path)
			job.end()
			h.want("cat "+c.file, "kept")
		})
	}
}

func TestAPathThatItsOwnerReplacesIsRemounted(t *testing.T) {
	for _, c := range []struct{ name, dir, change string }{
		{"recreated", "ann", "rmdir a/p; mkdir -p a/p"},
		{"deleted", "ann", "rm -r a"},
		{"renamed over", "ann", "mkdir new; mv -T new a/p"},
		{"ancestor renamed", "ann", "mv a $(mktemp -up .); mkdir -p a/p"},
		{"link swapped in", "ann", "mv a/p $(mktemp -up .); ln -s $(mktemp -dp $PWD) a/p"},
		{"below a cover", "team", "rmdir a/p; mkdir -p a/p"},
	} {
		onHosts(t, c.name, func(h host) {
			path := c.dir + "/a/p"
			h.run(ann, "mkdir -p "+path)
			jobs := []shell{h.start(ann, path), h.start(ann, path)}
			for range 2 {
				h.run(ann, "cd "+c.dir+"; "+c.change)
				for _, job := range jobs {
					job.expect("remount: <nil>")
					job.sees("ls $RC_MIRROR/; ls", "code code")
				}
				h.want("ls "+path+"/", "")
			}
		})
	}
	onHosts(t, "ancestor below a cover", func(h host) {
		h.run(ann, "mkdir -p team/a/p")
		job := h.start(ann, "team/a/p")
		h.run(ann, "rm -r team/a; mkdir -p team/a/p")
		job.expect("remount: <nil>")
		job.sees("ls $RC_MIRROR", "code")
	})
	onHosts(t, "refused", func(h host) {
		h.run(root, "mkdir -p closed/home")
		job := h.start(ann, "ann/p")
		h.run(ann, "rmdir ann/p; ln -s ../closed ann/p")
		job.expect("remount: that would hide its home")
	})
}

func TestTheLastJobRemovesItsMountPoint(t *testing.T) {
	for _, dir := range []string{"team", "sticky", "scratch"} {
		onHosts(t, dir, func(h host) {
			path := dir + "/a/p"
			jobs := []shell{h.start(ann, path), h.start(ann, path), h.start(bob, path)}
			for _, job := range jobs {
				job.sees("ls $RC_MIRROR; /bin/pwd", "code $T/"+path)
				job.end()
			}
			h.want("ls "+dir, "")
		})
	}
	onHosts(t, "not the user's directories", func(h host) {
		h.run(ann, "mkdir scratch/own; mkdir -m 3770 scratch/team")
		h.start(ann, "scratch/own").end()
		h.start(ann, "scratch/team/p").end()
		h.want("find scratch | sort", "scratch scratch/own scratch/team")
	})
	t.Run("after a crash", func(t *testing.T) {
		h := newHost(t)
		job := h.start(ann, "scratch/a/p")
		if err := job.agent.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		job.end()
		h.want("ls scratch/a", "p")
		h.start(bob, "scratch/a/p").sees("touch ../new $T/scratch/new; ls", "code")
	})
}

func TestADirectoryThatMustStayWritableIsNotCovered(t *testing.T) {
	onHosts(t, "", func(h host) {
		h.run(root, "install -d -m 770 -g 4700 closed/home; install -d -o 4712 scratch/p")
		for _, path := range []string{"closed/home/p", "scratch/p"} {
			h.submit(ann, path).expect("another account on the host could replace $T/" + path)
		}
	})
}

func TestTheMountPointOfAContainerIsGuarded(t *testing.T) {
	h := newHost(t)
	create := func(path string) (*Mount, error) {
		return Plan{Path: h.top + path, AsAccount: asCaller}.MountPointBelow(h.top, h.top)
	}
	h.run(root, "ln -s job link; mkdir -m 775 acl")
	// The kernel's encoding of u::rwx,u:4712:rwx,g::rwx,m::rwx,o::r-x.
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x07\x00\x68\x12\x00\x00" +
		"\x04\x00\x07\x00\xff\xff\xff\xff" + "\x10\x00\x07\x00\xff\xff\xff\xff" + "\x20\x00\x05\x00\xff\xff\xff\xff"
	if err := syscall.Setxattr(h.top+"/acl", "system.posix_acl_access", []byte(acl), 0); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/team/p", "/bob/p", "/link/p", "/acl/p"} {
		if _, err := create(path); err == nil || modeOf(h.top+path) != 0 {
			t.Errorf("%s: got %v, want an error and no directory", path, err)
		}
	}
	m, err := create("/own/p")
	if err != nil || m.IsLost() {
		t.Fatalf("want an intact mount point: %v", err)
	}
	defer m.Close()
	h.run(root, "rmdir own/p; mkdir own/p")
	if !m.IsLost() || m.Remount(t.Context()) == nil {
		t.Error("want a lost mount that cannot be restored")
	}
}
