package install

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// site is a network of machines.
type site struct {
	t        *testing.T
	name     string // of the network, and of the image of the machines
	prefix   netip.Prefix
	machines []*machine
	code     string // the last join code that a command has printed
}

// machine is a container in which systemd is process 1. It has the files of the release in /root, a copy-on-write view
// of /usr of this machine without /usr/local/bin, and no units but the targets that ours need.
type machine struct {
	site    *site
	name    string // of the container
	host    string
	rack    string // replaces the racks that the first cluster names
	address netip.Addr
}

// targets are the units of this machine that ours need.
var targets = []string{"sysinit", "basic", "multi-user", "network", "network-online", "nss-user-lookup", "sockets", "timers",
	"paths", "slices", "local-fs", "local-fs-pre", "swap", "shutdown", "umount", "final"}

// boot is process 1 until systemd replaces it. Each start has a boot ID of its own. On a host with cgroup v1, it gives
// systemd a part of the v2 hierarchy, in which the kernel does not count memory there.
const boot = `
mkdir -p /disk/usr /disk/work /disk/local
mount -t overlay -o lowerdir=/usr,upperdir=/disk/usr,workdir=/disk/work overlay /usr
mount --bind /disk/local /usr/local/bin
mount --bind /units /usr/lib/systemd/system
rm -f /usr/bin/docker
cat /proc/sys/kernel/random/uuid > /run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
export container=docker SYSTEMD_GENERATOR_PATH=/none
start="exec /usr/lib/systemd/systemd --unit=multi-user.target --log-target=console"
if [ -e /sys/fs/cgroup/cgroup.procs ]; then
	mount -o remount,rw /sys/fs/cgroup
	$start
fi
umount -R /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
mkdir -p "/sys/fs/cgroup/$GROUP"
echo $$ > "/sys/fs/cgroup/$GROUP/cgroup.procs"
umount /sys/fs/cgroup
exec unshare --cgroup sh -euc "mount -t cgroup2 none /sys/fs/cgroup; $start"
`

// removeGroups removes the groups that boot has created.
const removeGroups = `
[ ! -e /sys/fs/cgroup/cgroup.procs ] || exit 0
umount -R /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
[ ! -e "/sys/fs/cgroup/$GROUP" ] || find "/sys/fs/cgroup/$GROUP" -depth -type d -exec rmdir {} +
`

func newSite(t *testing.T) *site {
	t.Helper()
	needDocker(t)
	if _, err := os.Stat("/usr/lib/systemd/systemd"); err != nil || os.Getuid() != 0 {
		t.Skip("systemd is not installed, or the test does not run as root")
	}
	if _, err := os.Stat("/usr/bin/apt"); err != nil {
		t.Skip("apt is not installed")
	}
	files := map[string]string{
		"etc/machine-id": strings.Repeat("0", 31) + "1\n", "var/log/": "", "var/lib/": "", "home/": "",
		"run/": "", "tmp/": "", "proc/": "", "sys/": "", "dev/": "", "root/": "", "usr/": "", "var/tmp/": "",
		"etc/passwd":        "root:x:0:0:root:/root:/bin/sh\n",
		"etc/group":         "root:x:0:\n",
		"etc/shadow":        "root:*:::::::\n",
		"etc/login.defs":    "USERGROUPS_ENAB yes\n",
		"etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
		// What apt and dpkg need.
		"etc/apt/apt.conf.d/": "", "etc/apt/preferences.d/": "", "etc/apt/sources.list.d/": "", "var/log/apt/": "",
		"var/cache/apt/archives/partial/": "", "var/lib/apt/lists/partial/": "", "var/lib/dpkg/updates/": "",
		"var/lib/dpkg/info/libc6.list": "", "var/lib/dpkg/info/passwd.list": "",
		"var/lib/dpkg/status": installed("libc6", fmt.Sprint("2.", glibcMinor)) + installed("passwd", "1"),
		// The log is instead of the journal. Many controllers share this machine, so they wait longer for each other.
		"etc/systemd/system/service.d/test.conf": "[Service]\nStandardOutput=append:/var/log/units\nStandardError=append:/var/log/units\n" +
			"Environment=RCD_RAFT_MULTIPLIER=10\n",
	}
	for _, name := range targets {
		text, err := os.ReadFile("/usr/lib/systemd/system/" + name + ".target")
		if err != nil {
			t.Skipf("systemd of this machine is incomplete: %v", err)
		}
		files["units/"+name+".target"] = string(text)
	}
	if err := built(); err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, name: "rc-test-" + strings.ToLower(rand.Text()[:12])}
	load := exec.Command("docker", "import", "--change", "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin GROUP="+s.name, "-", s.name)
	load.Stdin = layer(t, files)
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("docker import: %v\n%s", err, out)
	}
	t.Cleanup(s.remove)
	// Docker finds a free network. It accepts addresses for the machines only if the network has been requested.
	run(t, "", "docker", "network", "create", s.name)
	subnet := run(t, "", "docker", "network", "inspect", "--format", "{{(index .IPAM.Config 0).Subnet}}", s.name)
	run(t, "", "docker", "network", "rm", s.name)
	run(t, "", "docker", "network", "create", "--subnet", subnet, s.name)
	s.prefix = netip.MustParsePrefix(subnet)
	return s
}

// installed returns the entry of a package in the database of dpkg.
func installed(name, version string) string {
	return fmt.Sprintf("Package: %s\nStatus: install ok installed\nVersion: %s\nArchitecture: %s\nMaintainer: test\nDescription: test\n\n",
		name, version, runtime.GOARCH)
}

// layer returns a tar archive. Names that end with a slash are directories.
func layer(t *testing.T, files map[string]string) *bytes.Buffer {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	add := func(h tar.Header, text string) {
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"bin", "sbin", "lib", "lib64"} {
		if info, err := os.Lstat("/" + name); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			add(tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: "usr/" + name}, "")
		}
	}
	for name, text := range files {
		kind, mode := byte(tar.TypeReg), int64(0o755)
		if strings.HasSuffix(name, "/") {
			kind = tar.TypeDir
		}
		if path.Base(name) == "tmp" { // a tmpfs can take the mode of its mount point
			mode = 0o1777
		}
		add(tar.Header{Typeflag: kind, Name: name, Mode: mode, Size: int64(len(text))}, text)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &out
}

func (s *site) remove() {
	for _, m := range s.machines {
		m.remove()
	}
	if _, err := try("", "docker", "run", "--rm", "--cap-add", "SYS_ADMIN", "--security-opt", "apparmor=unconfined", "--volume", "/usr:/usr:ro", s.name, "sh", "-euc", removeGroups); err != nil {
		s.t.Error(err)
	}
	for _, args := range [][]string{{"network", "rm", s.name}, {"rmi", "--force", s.name}} {
		if _, err := try("", "docker", args...); err != nil {
			s.t.Error(err)
		}
	}
}

// add starts a machine. One with the name of an earlier one gets its address.
func (s *site) add(host string) *machine {
	s.t.Helper()
	address := s.prefix.Addr().Next() // that of the gateway
	for range len(s.machines) + 1 {
		address = address.Next()
	}
	for _, m := range s.machines {
		if m.host == host {
			address = m.address
		}
	}
	m := &machine{site: s, name: fmt.Sprintf("%s-%d", s.name, len(s.machines)+1), host: host, rack: "rack-" + host, address: address}
	s.machines = append(s.machines, m)
	// Not --privileged, because systemd would then change settings of this machine.
	run(s.t, "", "docker", "run", "--detach", "--cap-add", "SYS_ADMIN", "--security-opt", "seccomp=unconfined", "--security-opt", "apparmor=unconfined",
		"--network", s.name, "--network-alias", host, "--ip", address.String(), "--name", m.name, "--hostname", host, "--env", "GROUP="+path.Join(s.name, m.name),
		"--tmpfs", "/run", "--tmpfs", "/tmp:exec", "--volume", "/usr:/usr:ro", "--volume", "/disk", "--volume", releases+":/release:ro",
		s.name, "sh", "-euc", boot)
	m.booted()
	m.must("ln -s /release/* /root/")
	return m
}

func (m *machine) booted() {
	m.site.t.Helper()
	polling.NoError(m.site.t, "start of systemd", func() error {
		_, err := m.try("systemctl is-active multi-user.target")
		return err
	})
}

// move gives the machine another address, and ends its connections.
func (m *machine) move() {
	m.site.t.Helper()
	for range 32 { // beyond the addresses of add
		m.address = m.address.Next()
	}
	run(m.site.t, "", "docker", "network", "disconnect", m.site.name, m.name)
	run(m.site.t, "", "docker", "network", "connect", "--ip", m.address.String(), "--alias", m.host, m.site.name, m.name)
}

// powerOff ends all processes of the machine at once.
func (m *machine) powerOff() {
	m.site.t.Helper()
	run(m.site.t, "", "docker", "kill", m.name)
}

func (m *machine) powerOn() {
	m.site.t.Helper()
	run(m.site.t, "", "docker", "start", m.name)
	m.booted()
}

// remove deletes the machine with its data.
func (m *machine) remove() {
	if m.name == "" {
		return
	}
	if m.site.t.Failed() {
		out, _ := m.try("systemctl status --no-pager 'rcd-*'; tail -n 60 /var/log/units")
		m.site.t.Logf("--- %s\n%s", m.host, out)
	}
	if _, err := try("", "docker", "rm", "--force", "--volumes", m.name); err != nil {
		m.site.t.Error(err)
	}
	m.name = ""
}

var joinCode = regexp.MustCompile(`rcj1_[A-Za-z0-9_-]+`)

// archive is the name of the release for this machine.
var archive = fmt.Sprintf("rc_%s_linux_%s", version, runtime.GOARCH)

// try runs a script as root, in the directory of the unpacked archive if there is one.
func (m *machine) try(script string) (string, error) {
	out, err := try("", "docker", "exec", "--workdir", "/root", m.name, "bash", "-euc", "[ ! -d "+archive+" ] || cd "+archive+"\n"+script)
	if code := joinCode.FindString(out); code != "" {
		m.site.code = code
	}
	return out, err
}

func (m *machine) must(script string) string {
	m.site.t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.site.t.Fatalf("%s: %v", m.host, err)
	}
	return out
}

// awaitOutput repeats a script until it succeeds and its output contains a text.
func (m *machine) awaitOutput(script, text string) {
	m.site.t.Helper()
	polling.NoError(m.site.t, fmt.Sprintf("%q in the output of %s on %s", text, script, m.host), func() error {
		out, err := m.try(script)
		if err == nil && !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			err = errors.New(out)
		}
		return err
	})
}
