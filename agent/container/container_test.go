package container

import (
	"bytes"

	"rcd/internal/testing/exe"

	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// options returns the arguments between the name of the container and the image, joined.
func options(t *testing.T, c Container, p Program) string {
	t.Helper()
	c.Name, p.Image, p.Command, p.Dir = "box", "ubuntu", []string{"ls", "--all"}, "/work"
	p.LockedMemory = Limit{5, -1}
	sources := make([]string, len(p.Mounts))
	for i := range sources {
		sources[i] = "/stage/" + string(rune('0'+i))
	}
	args := strings.Join(c.createArgs(p, "/env", sources), " ")
	args, ok := strings.CutPrefix(args, "create --name box --pull never --log-driver none --env-file /env --workdir /work "+
		"--network host --ipc host --cap-drop ALL --security-opt no-new-privileges ")
	args, end := strings.CutSuffix(args, " -- ubuntu ls --all")
	if !ok || !end {
		t.Fatalf("arguments: %s", args)
	}
	return args
}

func TestAContainerHasOnlyTheDevicesOfItsJob(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("the arguments of root are different")
	}
	const user = "--userns host --ulimit memlock=5:-1 --user 7:8 "
	docker, podman := Engine{}, Engine{Podman: true}
	ann := User{UID: 7, GID: 8}
	for _, test := range []struct {
		c    Container
		p    Program
		want string
	}{
		{Container{Engine: docker}, Program{User: ann}, user + "--init"},
		{Container{Engine: docker, GPUs: []string{"GPU-a"}}, Program{User: ann}, user + "--init --gpus device=GPU-a"},
		{Container{Engine: docker, GPUs: []string{"GPU-a", "MIG-b"}}, Program{User: ann}, user + `--init --gpus "device=GPU-a,MIG-b"`},
		{Container{Engine: podman, GPUs: []string{"GPU-a", "MIG-b"}}, Program{User: ann}, user + "--init --device nvidia.com/gpu=GPU-a --device nvidia.com/gpu=MIG-b"},
		{Container{Engine: docker, Devices: []string{"/dev/kfd", "/dev/dri/renderD128"}}, Program{User: ann}, user + "--init --device /dev/kfd --device /dev/dri/renderD128"},
		{Container{Engine: docker, Inside: "other"}, Program{User: ann}, user + "--pid container:other"},
		{Container{Engine: podman}, Program{User: User{UID: 7, GID: 8, Groups: []uint32{44, 109}}}, user + "--group-add 44 --group-add 109 --init"},
		{Container{Engine: docker}, Program{User: ann, Input: true, TTY: true}, user + "--init --interactive --tty"},
		{Container{Engine: docker}, Program{User: ann, Mounts: []Mount{{Target: "/home/ann"}, {Target: `/a,"b`, ReadOnly: true}}},
			user + `--init --mount type=bind,source=/stage/0,target=/home/ann --mount type=bind,source=/stage/1,"target=/a,""b",readonly`},
	} {
		if got := options(t, test.c, test.p); got != test.want {
			t.Errorf("got  %s\nwant %s", got, test.want)
		}
	}
}

// An image with CUDA requests all GPUs by a variable, and a user can do the same.
func TestTheEnvironmentRequestsNoOtherGPU(t *testing.T) {
	env := map[string]string{visibleGPUs: "all", "A": " b=c "}
	for _, test := range []struct {
		c    Container
		want string
	}{
		{Container{}, "void"},
		{Container{GPUs: []string{"GPU-a", "GPU-b"}}, "GPU-a,GPU-b"},
		{Container{GPUs: []string{"GPU-a"}, Engine: Engine{Podman: true}}, "void"},
	} {
		if got, err := test.c.envFile(env); err != nil || got != "A= b=c \nNVIDIA_VISIBLE_DEVICES="+test.want+"\n" {
			t.Errorf("%q, %v", got, err)
		}
	}
	for _, entry := range []string{"A=b\nC=d", "A=b\r", "#A=b", "A B=c", "\u00a0" + visibleGPUs + "=all", "\v" + visibleGPUs + "=all"} {
		name, value, _ := strings.Cut(entry, "=")
		if _, err := (Container{}).envFile(map[string]string{name: value}); !errors.Is(err, ErrEnvironment) {
			t.Errorf("%q: %v", entry, err)
		}
	}
}

func TestAFailedDownloadNamesTheNextStep(t *testing.T) {
	docker := Engine{}
	for text, want := range map[string]string{
		"pull access denied for x, repository does not exist or may require 'docker login': denied":     "check the name, or ask",
		"manifest for 127.0.0.1:5000/x:latest not found: manifest unknown: manifest unknown":            "there is no such image",
		"Head \"https://ghcr.io/v2/x/manifests/latest\": unauthorized":                                  "docker login",
		"Head \"https://nvcr.io/v2/x\": no basic auth credentials":                                      "docker login",
		"Get \"https://registry-1.docker.io/v2/\": dial tcp: lookup registry-1.docker.io: no such host": "can reach the registry",
		"no matching manifest for linux/amd64 in the manifest list entries":                             "for other processors",
		"write /var/lib/docker/tmp/x: no space left on device":                                          "disk space",
		"Cannot connect to the Docker daemon at unix:///var/run/docker.sock":                            "start docker",
	} {
		if got := docker.pullAdvice(text); !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
}

// fake returns an engine whose program is a shell script. A busy machine may need the timeout.
func fake(t *testing.T, script string, timeout time.Duration) Container {
	t.Helper()
	path := filepath.Join(t.TempDir(), "docker")
	if err := exe.Write(path, "#!/bin/sh\n"+script); err != nil {
		t.Fatal(err)
	}
	return Container{Name: "box", Engine: Engine{Program: path, Env: []string{"PATH=" + os.Getenv("PATH")}, Timeout: timeout}}
}

func TestAContainerIsRemovedOnlyIfItsEngineConfirmsIt(t *testing.T) {
	for _, test := range []struct{ script, want string }{
		{"[ $1 != ps ] || echo NAMES", ""},
		{"[ $1 != ps ] || { echo NAMES; echo box-2; }", ""},
		{"[ $1 != ps ] || { echo NAMES; echo box; }", "it still exists"},
		{"echo Cannot connect >&2; exit 1", "docker: Cannot connect"},
		{"exit 0", "does not list"},
		{"exec sleep 60", "does not respond"},
	} {
		timeout := time.Minute
		if test.want != "" { // the whole timeout passes
			timeout = 3 * time.Second
		}
		c := fake(t, test.script, timeout)
		err := c.Remove(t.Context())
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v", test.script, err)
		}
	}
	there := filepath.Join(t.TempDir(), "there")
	c := fake(t, "[ -e "+there+" ] || { touch "+there+"; exit 1; }; [ $1 != ps ] || echo NAMES", time.Minute)
	if err := c.Remove(t.Context()); err != nil {
		t.Errorf("after a restart of the engine: %v", err)
	}
	if err := fake(t, "exec sleep 60", time.Second).Stop(t.Context(), 0); err == nil {
		t.Error("an engine that does not respond has stopped a container")
	}
	if err := fake(t, "[ $1 != stop ] || echo $4; exit 1", time.Minute).Stop(t.Context(), 0); err != nil {
		t.Errorf("the exit status is lost: %v", err)
	}
}

// The user of a job can replace a directory by a link after its permissions were checked.
func TestAMountIsTheDirectoryThatWasOpened(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root mounts the directories: run the tests as root")
	}
	root := t.TempDir()
	own, secret := filepath.Join(root, "own"), filepath.Join(root, "secret")
	for _, dir := range []string{own, secret} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(dir)+" file"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fd, err := unix.Open(own, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	dir := os.NewFile(uintptr(fd), own)
	defer dir.Close()
	if err := errors.Join(os.Rename(own, own+"-2"), os.Symlink(secret, own)); err != nil {
		t.Fatal(err)
	}
	c := Container{Name: "test-" + filepath.Base(root) + "-" + filepath.Base(filepath.Dir(root))}
	defer c.Unstage()
	_, sources, err := c.stage([]Mount{{Dir: dir, Target: own}}, nil)
	if errors.Is(err, unix.EPERM) {
		t.Skipf("cannot mount: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if names := list(t, sources[0]); !slices.Equal(names, []string{"own file"}) {
		t.Errorf("the mount contains %q", names)
	}
	c.Unstage()
	if _, err := os.Stat(c.staging()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("left: %v", err)
	}
	if names := list(t, own+"-2"); len(names) != 1 {
		t.Errorf("the directory contains %q", names)
	}
}

// Hosts with systemd share their mounts: an unmount of a copy can unmount the original.
func TestTheEndOfAMountKeepsTheFileSystemsOfTheHost(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root mounts the directories: run the tests as root")
	}
	root := t.TempDir()
	below := filepath.Join(root, "below")
	for _, dir := range []string{root, below} {
		err := os.MkdirAll(dir, 0o700)
		if err == nil {
			err = unix.Mount("test", dir, "tmpfs", 0, "size=64k")
		}
		if errors.Is(err, unix.EPERM) {
			t.Skipf("cannot mount: %v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }()
		if err := unix.Mount("", dir, "", unix.MS_SHARED, ""); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(below, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	dir, err := os.Open(root)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	c := Container{Name: "test-" + filepath.Base(root) + "-" + filepath.Base(filepath.Dir(root))}
	defer c.Unstage()
	_, sources, err := c.stage([]Mount{{Dir: dir, Target: root, ReadOnly: true}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if names := list(t, filepath.Join(sources[0], "below")); len(names) != 1 {
		t.Errorf("the mount contains %q", names)
	}
	if err := os.WriteFile(filepath.Join(sources[0], "below", "new"), nil, 0o600); !errors.Is(err, unix.EROFS) {
		t.Errorf("write to a file system below a read-only mount: %v", err)
	}
	c.Unstage()
	if names := list(t, below); len(names) != 1 {
		t.Error("the file system below the directory was unmounted")
	}
	if _, err := os.Stat(c.staging()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("left: %v", err)
	}
}

func list(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestOnlyTheLastMessageIsAReason(t *testing.T) {
	for text, want := range map[string]string{
		"docker: Error response from daemon: Conflict.\nSee 'docker run --help'.\n": "Conflict.",
		"Error: no such image\n\n": "no such image",
		"":                         "",
	} {
		if got := LastMessage(text); got != want {
			t.Errorf("%q: %q", text, got)
		}
	}
	var out bytes.Buffer
	tail := tail{Writer: &out}
	for range 1000 {
		if _, err := tail.Write([]byte("a line of progress\n")); err != nil {
			t.Fatal(err)
		}
	}
	if out.Len() != 19_000 || tail.kept.Len() > 8<<10 {
		t.Errorf("%d bytes written, %d kept", out.Len(), tail.kept.Len())
	}
}

// The engine creates missing mount points as root, so it must not get a target below another directory: the user could put a link to a
// directory of the host there.
func TestTheEngineCreatesNoMountPointInADirectoryOfTheHost(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root mounts the directories: run the tests as root")
	}
	for _, swapped := range []bool{false, true} {
		root, err := filepath.EvalSymlinks(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		var mounts []Mount
		for _, m := range []Mount{{Target: "home/data/set", ReadOnly: true}, {Target: "etc"}, {Target: "home"}, {Target: "home/link"}} {
			m.Target = filepath.Join(root, m.Target)
			if filepath.Base(m.Target) == "link" {
				err = errors.Join(os.Mkdir(root+"/disk", 0o755), os.Symlink(root+"/disk", m.Target))
			} else {
				err = os.MkdirAll(m.Target, 0o755)
			}
			if err == nil {
				m.Dir, err = os.Open(m.Target)
			}
			if err != nil {
				t.Fatal(err)
			}
			defer m.Dir.Close()
			mounts = append(mounts, m)
		}
		if swapped {
			if err := errors.Join(os.Rename(root+"/home/data", root+"/home/old"), os.Symlink(root+"/etc", root+"/home/data")); err != nil {
				t.Fatal(err)
			}
		}
		c := Container{Name: "test-" + filepath.Base(root) + "-" + filepath.Base(filepath.Dir(root))}
		defer c.Unstage()
		staged, sources, err := c.stage(mounts, nil)
		if errors.Is(err, unix.EPERM) {
			t.Skipf("cannot mount: %v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
		var targets []string
		for _, m := range staged {
			targets = append(targets, strings.TrimPrefix(m.Target, root))
		}
		if !slices.Equal(targets, []string{"/disk", "/etc", "/home"}) {
			t.Errorf("swapped: %v: targets %q", swapped, targets)
		}
		set := sources[2] + "/data/set"
		if swapped {
			set = sources[2] + "/old/set"
		}
		if err := os.WriteFile(set+"/new", nil, 0o600); !errors.Is(err, unix.EROFS) {
			t.Errorf("swapped: %v: write to a read-only directory: %v", swapped, err)
		}
	}
}
