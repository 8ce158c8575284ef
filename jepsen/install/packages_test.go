package install

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// nextVersion replaces the version of the packages in docs/operate/maintenance.md. It must be above the installed one.
const nextVersion = version + ".1"

// earlierVersion is the version to which that page rolls back.
const earlierVersion = "0.11.0"

func packageFile(name, version, arch string) string {
	return fmt.Sprintf("%s_%s_%s.deb", name, version, arch)
}

// checkPackages compares the packages in dist with the unpacked archive of the same system.
func checkPackages(t *testing.T, dist, archive, arch string) {
	t.Helper()
	read := func(parts ...string) []byte {
		t.Helper()
		data, err := os.ReadFile(filepath.Join(parts...))
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	files := t.TempDir()
	for name, relation := range map[string]string{"rc-client": "Conflicts: rc", "rcd": fmt.Sprintf("Depends: libc6 (>= 2.%d), passwd", glibcMinor)} {
		file := packageFile(name, version, arch)
		if line := fmt.Sprintf("%x  %s\n", sha256.Sum256(read(dist, file)), file); !strings.Contains(sums(t, dist), line) {
			t.Errorf("SHA256SUMS does not contain %q", line)
		}
		want := fmt.Sprintf("Package: %s\nVersion: 1:%s\nArchitecture: %s\n%s", name, version, arch, relation)
		if got := run(t, dist, "dpkg-deb", "--field", file, "Package", "Version", "Architecture", "Depends", "Conflicts"); got != want {
			t.Errorf("%s has the fields\n%s\nwant\n%s", file, got, want)
		}
		run(t, dist, "dpkg-deb", "--extract", file, files)
	}
	for packaged, original := range map[string]string{
		"usr/bin/rc": "bin/rc", "usr/bin/rc-mcp": "bin/rc", "usr/bin/rcd": "bin/rcd",
		"usr/share/bash-completion/completions/rc":     "completion/rc.bash",
		"usr/share/doc/rc-client/CHANGELOG.md":         "CHANGELOG.md",
		"usr/share/doc/rc-client/SECURITY.md":          "SECURITY.md",
		"usr/share/zsh/vendor-completions/_rc":         "completion/rc.zsh",
		"usr/share/fish/vendor_completions.d/rc.fish":  "completion/rc.fish",
		"usr/lib/systemd/logind.conf.d/rc-logind.conf": "deploy/systemd/rc-logind.conf",
	} {
		if !bytes.Equal(read(files, packaged), read(archive, original)) {
			t.Errorf("%s is not %s of the archive", packaged, original)
		}
	}
	for _, name := range []string{"rcd-serve.service", "rcd-agent.service", "rcd-jobs.service"} {
		if unit := string(read(files, "usr/lib/systemd/system", name)); !strings.Contains(unit, "/usr/bin/rcd ") || strings.Contains(unit, "/usr/local") {
			t.Errorf("%s does not run the program of the package:\n%s", name, unit)
		}
	}
	for _, page := range []string{"man1/rc.1", "man1/rc-run.1", "man1/rc-raft-snapshot-save.1", "man8/rcd.8", "man8/rcd-agent.8"} {
		read(files, "usr/share/man", page+".gz")
	}
	if _, err := os.Stat(filepath.Join(files, "etc/rc")); err == nil {
		t.Error("a package has files in /etc/rc, which belong to the operator")
	}
}

// repack gives the machine packages of the next version, without another build.
func (m *machine) repack() {
	m.site.t.Helper()
	for _, name := range []string{"rc-client", "rcd"} {
		m.must(fmt.Sprintf("dpkg-deb --raw-extract /release/%s /tmp/next\nsed -i 's/^Version:.*/Version: 1:%s/' /tmp/next/DEBIAN/control\n"+
			"dpkg-deb -Znone --build /tmp/next /disk/%[3]s\nln -s /disk/%[3]s .\nrm -r /tmp/next",
			packageFile(name, version, runtime.GOARCH), nextVersion, packageFile(name, nextVersion, runtime.GOARCH)))
	}
}

// upgrade follows the pages about upgrades.
func (s *site) upgrade(controllers, hosts []*machine) {
	s.t.Helper()
	g := s.open("operate/maintenance", "_"+version, "_"+nextVersion, "_"+earlierVersion, "_"+version).between("Upgrade rc", "Roll back an upgrade")
	rules, first := s.open("reference/upgrades"), controllers[0]
	rules.mentions = []string{"rc why"}
	g.follow("Upgrade rc", first)
	for _, m := range controllers {
		m.repack()
		g.follow("1. Upgrade the controllers", m)
		m.voters(len(controllers))
		m.must("rc version")
	}
	for _, m := range hosts {
		m.repack()
		g.follow("2. Upgrade the agents", m)
	}
	g.follow("Roll back an upgrade", first, hosts[0])
	first.voters(len(controllers))
	for _, m := range []*machine{first, hosts[0]} {
		m.expect("dpkg-query --show rcd", regexp.QuoteMeta("rcd 1:"+version))
	}
	g.follow("1. Upgrade the controllers", first)
	first.voters(len(controllers))
	g.follow("2. Upgrade the agents", hosts[0])
	for _, m := range controllers {
		g.follow("4. Finalize the upgrade", m)
		rules.follow("Enable new scheduling defaults", m)
	}
	rules.follow("Mixed-version clusters", first)
	rules.follow("Rollback rules", first)
	rules.follow("If the feature level does not rise", first)
	g.complete()
}

// waitingJob is a job that prints a line, waits for the file /tmp/end, prints another one and exits with 7.
type waitingJob struct {
	m       *machine
	id, pid string
	process string
}

func (m *machine) startWaitingJob() waitingJob {
	m.site.t.Helper()
	m.awaitOutput("rc devices -o json", `"state": "ready"`) // the table differs between the versions
	j := waitingJob{m: m}
	j.id = strings.Fields(m.must(`rc run --detach --no-stdin -- sh -c 'echo before; echo $$ > pid; until [ -e /tmp/end ]; do sleep 0.2; done; echo after; exit 7'`))[0]
	m.awaitOutput("grep . ~rc-root/pid", "")
	j.pid = m.must("cat ~rc-root/pid")
	j.process = m.process(j.pid)
	return j
}

func (j waitingJob) mustRun(after string) {
	j.m.site.t.Helper()
	if now := j.m.process(j.pid); now != j.process {
		j.m.site.t.Fatalf("after %s, the process of the job is %q, not %q", after, now, j.process)
	}
}

// finish ends the job, and checks its output and its exit code.
func (j waitingJob) finish() {
	j.m.site.t.Helper()
	j.m.must("touch /tmp/end")
	j.m.awaitOutput("rc wait "+j.id+" >&2 || echo exit $?; rc logs "+j.id, "exit 7 before after")
}

// expect runs a script whose whole output, as words, must match a regular expression.
func (m *machine) expect(script, pattern string) {
	m.site.t.Helper()
	if out := strings.Join(strings.Fields(m.must(script)), " "); !regexp.MustCompile("^" + pattern + "$").MatchString(out) {
		m.site.t.Fatalf("%s prints %q, want %q", script, out, pattern)
	}
}

// Scripts that show the state of a machine.
const (
	unitStates      = "systemctl is-active rcd-serve rcd-agent rcd-jobs || true"
	unitsAtBoot     = "systemctl is-enabled rcd-serve rcd-agent || true"
	daemonProcesses = "systemctl show --value --property MainPID rcd-serve rcd-agent rcd-jobs"
	daemonPrograms  = "for unit in rcd-serve rcd-agent; do cut -d '' -f1 /proc/$(systemctl show --value --property MainPID $unit)/cmdline; done"
	configuration   = "stat -c '%n %a %U %G' /etc/rc/*; cat /etc/rc/*"
)

func TestPackagesKeepJobsAndDataFromInstallationToPurge(t *testing.T) {
	needsLong(t)
	s := newSite(t)
	m := s.add("box")
	page := s.open(firstCluster)
	m.must("mkdir -p shell/DEBIAN; printf 'Package: rc\\nVersion: 1.7.4\\nArchitecture: all\\nMaintainer: test\\nDescription: a shell\\n' > shell/DEBIAN/control\n" +
		"dpkg-deb --build shell; dpkg --install shell.deb")
	m.expect("apt install ./rc-client_*.deb || echo refused", ".*REMOVED: rc .*refused") // the question gets no answer
	page.follow(debianPackages, m)
	m.powerOff()
	m.powerOn()
	m.expect(unitStates+"; ls /var/lib/rcd 2>/dev/null || true", "inactive inactive inactive")
	m.expect("stat -c '%a %U %G' /etc/rc/controller.yaml", "640 root rcd")
	m.expect(`for program in rc rcd; do . /usr/share/bash-completion/completions/$program
		COMP_LINE="$program ver" COMP_POINT=99; _$program; echo "${COMPREPLY[@]}"; done`, "version version")
	page.follow(firstController, m)
	page.follow(deviceHosts, m)
	job := m.startWaitingJob()
	processes, files := m.must(daemonProcesses), m.must(configuration)

	m.repack()
	install := "apt install --yes ./rcd_" + nextVersion + "_*.deb"
	m.expect(install, ".*systemctl restart rcd-serve.*systemctl restart rcd-agent.*")
	if now := m.must(daemonProcesses); now != processes {
		t.Errorf("the upgrade has restarted a unit: the processes were %q and are %q", processes, now)
	}
	// The old agent has started one shim in advance. The second job gets one from the new package.
	m.expect("rc run --no-stdin -- id -un; rc run --no-stdin -- id -un", "rc-root rc-root")
	m.must("systemctl restart rcd-serve rcd-agent")
	m.expect(daemonPrograms, "/usr/bin/rcd /usr/bin/rcd")
	job.mustRun("the upgrade")

	page.follow("Uninstall the packages", m)
	m.expect(unitStates+"; ls /etc/systemd/system/multi-user.target.wants 2>/dev/null || true", "inactive inactive active")
	m.expect("systemctl show --value --property OOMPolicy rcd-jobs", "continue")
	job.mustRun("the removal")
	m.must(install)
	m.expect(unitsAtBoot, "disabled disabled")
	m.must("systemctl enable --now rcd-serve rcd-agent")
	job.mustRun("the second installation")
	job.finish()

	m.expect("apt purge --yes rcd rc-client", ".*/var/lib/rcd is kept.*")
	m.expect(unitStates+"; ls /usr/bin/rc /usr/bin/rcd 2>/dev/null || true", "inactive inactive inactive")
	page.follow(debianPackages, m)
	if now := m.must(configuration); now != files {
		t.Errorf("the configuration was\n%s\nand is\n%s", files, now)
	}
	m.must("systemctl start rcd-serve rcd-agent")
	job.finish() // the cluster still knows it
}

func TestAMachineMovesFromAnArchiveToPackagesUnderAJob(t *testing.T) {
	needsLong(t)
	s := newSite(t)
	m := s.add("box")
	page := s.open(firstCluster, "./", "/root/")
	m.must("tar -xzf " + archive + ".tar.gz")
	page.follow("Without packages", m)
	page.follow(firstController, m)
	page.follow(deviceHosts, m)
	job := m.startWaitingJob()
	const identity = configuration + "; getent passwd rcd rc-root"
	before := m.must(identity)

	// Until the move, the daemons do not belong to the package.
	m.expect("apt install --yes /root/rcd_*.deb", ".*Move from an archive.*")
	m.must("apt purge --yes rcd")
	m.expect(unitStates+"; "+unitsAtBoot, "active active active enabled enabled")

	page.follow(debianPackages, m)
	page.follow("Migrate from an archive to packages", m)
	m.expect(daemonPrograms+"; command -v rc", "/usr/bin/rcd /usr/bin/rcd /usr/bin/rc")
	m.expect("systemctl show --value --property ExecStop rcd-jobs", ".*path=/usr/bin/rcd .*")
	if now := m.must(identity); now != before {
		t.Errorf("configuration and accounts were\n%s\nand are\n%s", before, now)
	}
	job.mustRun("the move")
	job.finish()
	m.powerOff()
	m.powerOn()
	m.awaitOutput("rc run --no-stdin -- id -un", "rc-root")
}
