package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
	"rcd/jepsen/loopfs"
)

// layout describes the file systems of the hosts of a cluster, if each has its own.
type layout struct {
	// dir has the configuration, the data and the home directory on each host. Clusters have different
	// ones, because agents of one machine recognise their cgroups by the path of their data.
	dir string
	// work is the working directory of the client.
	work string
	// machineIDs is Options.MachineIDs.
	machineIDs bool

	mu     sync.Mutex // guards the next fields
	hosts  []*namespace
	shared []string
}

func newLayout(t testing.TB) *layout {
	return &layout{dir: "/tmp/host-" + rand.Text()[:8], work: t.TempDir()}
}

func absolute(t testing.TB, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Separate reports whether each host has its own file systems.
func (c *Cluster) Separate() bool { return c.layout != nil }

// Share makes a directory of the test visible at the same path on all hosts, also on later ones, as NFS
// would.
func (c *Cluster) Share(dir string) {
	c.t.Helper()
	if !c.Separate() {
		return
	}
	c.layout.mu.Lock()
	defer c.layout.mu.Unlock()
	c.layout.shared = append(c.layout.shared, dir)
	for _, host := range c.layout.hosts {
		if err := host.bind(dir, dir, false); err != nil {
			c.t.Fatal(err)
		}
	}
}

// SharedDir returns a new directory that the test and all hosts share.
func (c *Cluster) SharedDir() string {
	c.t.Helper()
	dir := c.t.TempDir()
	c.Share(dir)
	return dir
}

// Path returns the path by which the test reaches an absolute path of the host of p, also while p does
// not run. It must not lead through an absolute link, whose target would be a file of the test.
func (p *Proc) Path(path string) string {
	if p.mounts == nil {
		return path
	}
	return filepath.Join(p.mounts.root, path)
}

// TempDir returns a new directory on the host of p. The test reaches it by Path.
func (p *Proc) TempDir(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.MkdirAll(p.Path(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Run runs a command on the host of p, and waits for it.
func (p *Proc) Run(cmd *exec.Cmd) error {
	if err := p.start(cmd); err != nil {
		return err
	}
	return cmd.Wait()
}

// output is Run that returns stdout and stderr.
func (p *Proc) output(cmd *exec.Cmd) ([]byte, error) {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := p.Run(cmd)
	return out.Bytes(), err
}

// start starts a command on the host of p, which gets its program.
func (p *Proc) start(cmd *exec.Cmd) error {
	if p.mounts == nil {
		return cmd.Start()
	}
	if err := install(p.mounts, filepath.Dir(cmd.Path)); err != nil {
		return err
	}
	return p.mounts.do(cmd.Start)
}

// FillDisk uses all free space of a host with a size in Options.Disks, until the call of empty.
func (p *Proc) FillDisk(t testing.TB) (empty func()) {
	t.Helper()
	if !p.smallDisk {
		t.Fatalf("%s uses the disk of this machine; give it a size in Options.Disks", p.ID)
	}
	// A new host's devices appear before its agent has stored the leader's term. Without that record
	// to overwrite, the agent cannot attach until the disk has space again.
	await.NoError(t, "the first record of "+p.ID, func() error {
		_, err := os.Stat(p.Path(filepath.Join(p.HostDataDir, "cluster.cbor")))
		return err
	})
	filler := p.Path("/tmp/filler")
	loopfs.Fill(t, filler)
	return func() {
		t.Helper()
		if err := os.Remove(filler); err != nil {
			t.Error(err)
		}
	}
}

// newHost returns the agent of a host, without its arguments. Its configuration is the file ID.yaml in
// c.Dir, which the test can rewrite, but not replace. Call it before registering the end of the agent.
func (c *Cluster) newHost(id, name string) *Proc {
	c.t.Helper()
	disk, config := filepath.Join(c.Dir, id), filepath.Join(c.Dir, id+".yaml")
	p := &Proc{ID: id, Rack: c.rack(len(c.Hosts)), DataDir: disk, HostDataDir: disk, config: config, home: c.Dir,
		logPath: filepath.Join(c.Dir, id+".log"), smallDisk: c.disks[name] > 0}
	if !c.Separate() {
		return p
	}
	image := ""
	if p.smallDisk {
		image = loopfs.NewImage(c.t, c.disks[name])
	}
	mounts, err := newNamespace()
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(mounts.close)
	p.mounts = mounts
	p.HostDataDir = filepath.Join(c.layout.dir, "data")
	p.DataDir = p.Path(p.HostDataDir)
	p.config = filepath.Join(c.layout.dir, "agent.yaml")
	p.home = filepath.Join(c.layout.dir, "home")

	if err := errors.Join(os.Mkdir(disk, 0o755), os.WriteFile(config, nil, 0o600)); err != nil {
		c.t.Fatal(err)
	}
	if err := mounts.do(func() error { return mountDisk(disk, image, p.home) }); err != nil {
		c.t.Fatalf("mount the disk of %s: %v", name, err)
	}
	self, err := os.Executable() // some tests run it as a job
	if err != nil {
		c.t.Fatal(err)
	}
	programs := append(filepath.SplitList(os.Getenv("PATH")), filepath.Dir(c.bin.RC), self)
	if err := errors.Join(mounts.bind(config, p.config, false), install(mounts, programs...), c.layout.add(mounts)); err != nil {
		c.t.Fatal(err)
	}
	if c.layout.machineIDs {
		if err := replaceMachineID(mounts, disk+".machine-id"); err != nil {
			c.t.Fatal(err)
		}
	}
	return p
}

// replaceMachineID writes a random ID to a file of the test, and mounts it as the machine ID of a host.
func replaceMachineID(host *namespace, file string) error {
	const path = "/etc/machine-id"
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil // without this file, each agent generates its own ID
	}
	if err := os.WriteFile(file, fmt.Appendf(nil, "%x\n", rand.Text()[:16]), 0o644); err != nil {
		return err
	}
	return host.bind(file, path, true)
}

// add gives a new host the shared directories.
func (l *layout) add(host *namespace) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hosts = append(l.hosts, host)
	for _, dir := range l.shared {
		// The directory of a subtest is removed at its end.
		if err := host.bind(dir, dir, false); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// tempDirs returns the directories of which each host has its own. All files of a test are below one.
func tempDirs() []string {
	var dirs []string
	for _, dir := range []string{"/tmp", "/var/tmp", os.TempDir(), os.Getenv("GOTMPDIR")} {
		if _, err := os.Stat(dir); err == nil {
			dirs = append(dirs, filepath.Clean(dir))
		}
	}
	slices.Sort(dirs) // a directory before those below it
	return slices.Compact(dirs)
}

// mountDisk replaces the temporary directories by empty ones below disk, and gives root a home there.
// Unless image is "", they are in its file system. Call it only in namespace.do.
func mountDisk(disk, image, home string) error {
	if image != "" {
		if out, err := exec.Command("mount", "-o", "loop", image, disk).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	var trees []*os.File // all are opened first, because the first mount hides disk
	dirs := tempDirs()
	for _, dir := range dirs {
		own := filepath.Join(disk, dir)
		if err := errors.Join(os.MkdirAll(own, 0o755), os.Chmod(own, os.ModeSticky|0o777)); err != nil {
			return err
		}
		tree, err := openTree(own)
		if err != nil {
			return err
		}
		defer func() { _ = tree.Close() }()
		trees = append(trees, tree)
	}
	if err := unix.Mount("shm", "/dev/shm", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=1777"); err != nil {
		return fmt.Errorf("/dev/shm: %w", err)
	}
	for i, tree := range trees {
		if err := attach(tree, dirs[i]); err != nil {
			return err
		}
	}
	return moveHome(home)
}

var rootAccount = regexp.MustCompile(`(?m)^(root:(?:[^:]*:){4})[^:]*`)

// moveHome gives root, who runs the jobs, a new home directory. A mount over the old one would hide
// the programs that are installed there. Call it only in namespace.do.
func moveHome(home string) error {
	accounts, err := os.ReadFile("/etc/passwd")
	if err != nil {
		return err
	}
	passwd := filepath.Join(filepath.Dir(home), "passwd")
	err = errors.Join(
		os.Mkdir(filepath.Dir(home), 0o755),
		os.Mkdir(home, 0o700),
		os.WriteFile(passwd, rootAccount.ReplaceAll(accounts, []byte("${1}"+home)), 0o644),
	)
	if err != nil {
		return err
	}
	return unix.Mount(passwd, "/etc/passwd", "", unix.MS_BIND, "")
}

// install lets a host read programs, or directories with programs, that are in temporary directories of
// the test.
func install(host *namespace, paths ...string) error {
	for _, path := range paths {
		if !strings.HasPrefix(path, "/") || slices.Contains(tempDirs(), filepath.Clean(path)) {
			continue
		}
		if !host.hides(path) {
			continue
		}
		if err := host.bind(path, path, true); err != nil {
			return err
		}
	}
	return nil
}
