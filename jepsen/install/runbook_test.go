package install

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"rcd/docs"
	"rcd/wire"
)

// firstCluster is the page with which the tests set up machines.
const firstCluster = "reference/install"

// Its sections.
const (
	debianPackages   = "From Debian packages"
	byHand           = "Manual setup"
	firstController  = "1. Start the first controller"
	otherControllers = "2. Add two more controllers"
	deviceHosts      = "3. Add GPU hosts"
)

// exampleRack matches the racks of that page.
var exampleRack = regexp.MustCompile(`rack: r[0-9]`)

// guide is a page of the manual whose steps a test follows, as they are written.
type guide struct {
	site     *site
	name     string
	sections []docs.Section
	followed map[string]bool
	replace  *strings.Replacer
	fails    string // a step that has to fail
	answer   string // typed on a terminal in each step
	// mentions are the commands in sentences that a reader does not run there.
	mentions []string
}

// open reads a page by its path below docs. Pairs of texts replace names of machines, addresses and tokens.
func (s *site) open(name string, pairs ...string) *guide {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "docs", name+".md"))
	if err != nil {
		s.t.Fatal(err)
	}
	pairs = append(pairs, "_amd64.deb", "_"+runtime.GOARCH+".deb", "apt install", "apt install --yes", "apt remove", "apt remove --yes",
		"devices: auto", "devices: [{name: gpu0, kind: simulated}, {name: gpu1, kind: simulated}]")
	return &guide{site: s, name: name, sections: docs.Sections(string(text)), followed: map[string]bool{}, replace: strings.NewReplacer(pairs...)}
}

// follow runs the steps of a section: the first one on the first machine, and so on. The last machine also runs all
// further steps.
func (g *guide) follow(title string, machines ...*machine) {
	g.site.t.Helper()
	for _, section := range g.sections {
		if section.Title != title {
			continue
		}
		g.followed[title] = true
		steps := slices.DeleteFunc(slices.Clone(section.Steps), func(s docs.Step) bool { return s.Sentence && slices.Contains(g.mentions, s.Text) })
		for i, step := range steps {
			m := machines[min(i, len(machines)-1)]
			text := strings.ReplaceAll(g.replace.Replace(step.Text), "rcj1_…", g.site.code)
			if g.name == firstCluster {
				text = exampleRack.ReplaceAllLiteralString(text, "rack: "+m.rack)
			}
			script := text
			if step.File != "" {
				script = fmt.Sprintf("cat > %s <<'END'\n%s\nEND\n", step.File, text)
			}
			if g.answer != "" {
				script = fmt.Sprintf("cat > /tmp/step <<'END'\n%s\nEND\necho %s | script -qec 'bash -eu /tmp/step' /dev/null", text, g.answer)
			}
			out, err := m.try(script)
			if err != nil && (step.Sentence || strings.HasPrefix(text, "rc status")) { // it shows a state that a reader waits for
				m.awaitOutput(script, "")
				err = nil
			}
			g.site.t.Logf("%s# %s\n%s", m.host, strings.TrimSpace(text), out)
			if (err != nil) != (strings.TrimSpace(step.Text) == g.fails) {
				g.site.t.Fatalf("%s.md, %q, on %s: %v", g.name, title, m.host, err)
			}
		}
		return
	}
	g.site.t.Fatalf("%s.md has no section %q", g.name, title)
}

// between limits the guide to the sections from first to last, for a page that contains more than a runbook.
func (g *guide) between(first, last string) *guide {
	g.site.t.Helper()
	index := func(title string) int {
		return slices.IndexFunc(g.sections, func(s docs.Section) bool { return s.Title == title })
	}
	begin, end := index(first), index(last)
	if begin < 0 || end < begin {
		g.site.t.Fatalf("%s.md has no sections from %q to %q", g.name, first, last)
	}
	g.sections = g.sections[begin : end+1]
	return g
}

// complete checks that the test has followed all sections with steps, other than those named.
func (g *guide) complete(except ...string) {
	g.site.t.Helper()
	for _, section := range g.sections {
		if len(section.Steps) > 0 && !g.followed[section.Title] && !slices.Contains(except, section.Title) {
			g.site.t.Errorf("the test does not run the commands of %s.md in the section %q", g.name, section.Title)
		}
	}
}

// install sets up a machine as another controller. The code is created on a member.
func (s *site) install(member *machine, host string) *machine {
	s.t.Helper()
	m := s.add(host)
	setup := s.open(firstCluster)
	setup.follow(byHand, m)
	setup.follow(otherControllers, member, m)
	return m
}

// voters waits until the cluster has n controllers that respond and have a vote.
func (m *machine) voters(n int) {
	m.site.t.Helper()
	polling.NoError(m.site.t, fmt.Sprintf("%d voters", n), func() error {
		out, err := m.try("rc raft peers -o json")
		var peers []wire.RaftPeer
		if err == nil {
			err = json.Unmarshal([]byte(out), &peers)
		}
		ready := slices.DeleteFunc(slices.Clone(peers), func(p wire.RaftPeer) bool { return !p.Voter || !p.Reachable })
		if err == nil && (len(ready) != n || len(peers) != n) {
			err = fmt.Errorf("%+v", peers)
		}
		return err
	})
}

// TestRunbooks follows the runbooks of the manual on machines with systemd, one page after the other. A job runs from
// the first page to the last.
func TestRunbooks(t *testing.T) {
	needsLong(t)
	s := newSite(t)
	c1, c2, c3, box, far := s.add("c1"), s.add("c2"), s.add("c3"), s.add("box"), s.add("far")
	setup := s.open(firstCluster).between(byHand, "4. Run a job")
	for _, m := range []*machine{c1, c2, c3, box, far} {
		setup.follow(byHand, m)
	}
	setup.follow(firstController, c1)
	setup.follow(otherControllers, c1, c2)
	setup.follow(otherControllers, c1, c3)
	setup.follow(deviceHosts, c1, box)
	s.open(firstCluster, "--name box", "--name far").follow("Add and verify a host", c1, far, far, far, far, c1, c1, far)
	c1.voters(3)
	c1.awaitOutput("rc devices", "far:gpu1 free")
	setup.follow("4. Run a job", c1)
	setup.complete()
	printer := strings.Fields(c1.must("rc run --detach --no-stdin -d far:gpu1 -- sh -c 'i=0; until [ -e /tmp/end ]; do i=$((i+1)); echo line $i; sleep 0.5; done'"))[0]

	part := func(name string, test func()) {
		t.Helper()
		defer func() { s.t = t }()
		if !t.Run(name, func(part *testing.T) { s.t = part; test() }) { // the next one needs a healthy cluster
			t.FailNow()
		}
	}
	part("loss of a rack", func() {
		c1.powerOff()
		box.powerOff()
		c2.must("rc run -d far:gpu0 -- hostname")
		c1.powerOn()
		box.powerOn()
		c1.voters(3)
		c1.awaitOutput("rc devices", "box:gpu0 free")
	})
	part("proxy", func() { // TestRcWorksThroughNginx has the configuration of nginx
		s.open("reference/controllers", "10.0.0.1", c1.address.String()).follow("nginx", c1)
		token := c1.must("rc token create --role viewer --name browser --secret")
		box.awaitOutput(fmt.Sprintf("RC_CONTROLLER=http://%s:8080 RC_TOKEN=%s rc hosts", c1.address, token), "far - ready")
		c1.must("sed -i /plain_http/d /etc/rc/controller.yaml; systemctl restart rcd-serve") // the address changes later
		c1.voters(3)
	})
	part("upgrade", func() {
		s.upgrade([]*machine{c2, c3, c1}, []*machine{box, far})
	})
	controllers := s.open("operate/controllers", "sudo ", "", "--name c2", "--name c9")
	part("controllers", func() {
		g := controllers
		g.follow("Check disks and network", c1)
		g.follow("Test a failover", c2)
		c1.voters(3)
		g.follow("Shut down a controller", c1)
		g.follow("Change a controller's configuration", c1)
		g.mentions = []string{"rc raft remove"} // the next section runs it
		g.follow("Move controllers to new machines", c1)
		c4 := s.install(c1, "c4")
		c1.voters(4)
		g.follow("Remove a controller", c1)
		c1.awaitOutput("rc status", "")
		c4.remove()
		c1.voters(3)
	})
	repair := s.open("operate/repair-controller")
	part("replace-controller", func() {
		g := repair
		c3.remove()
		g.mentions = []string{"rc status"} // it fails while a controller is lost
		g.follow("", c1)
		g.mentions = nil
		pin := c1.must("rc ca --pin")
		g.follow("Replace a lost controller", c1)
		if c1.must("rc ca --pin") == pin {
			s.t.Error("the secret on the disk of the lost machine is still valid")
		}
		c3 = s.install(c1, "c3")
		c1.voters(3)

		c3.must("systemctl stop rcd-serve; rm -r /var/lib/rcd; systemctl start rcd-serve || true") // it must not found a cluster
		g.follow("Replace a lost controller", c1)
		g.follow("Rejoin after data loss", c3)
		c1.voters(3)

		c4 := s.install(c1, "c4")
		c1.voters(4)
		g.follow("Replace a working controller", c4, c4, c3)
		c1.voters(3)
		c3.remove()
		c3 = c4

		c2.move()
		s.open("reference/controllers").follow("Change one controller's address", c2)
		c1.voters(3)

		all := []*machine{c1, c2, c3}
		for _, m := range all {
			m.move()
		}
		for i, m := range all {
			next := all[(i+1)%3]
			at := s.open("reference/controllers", "c2=10.1.0.2", next.host+"="+next.address.String())
			at.mentions = []string{"rc login HOST:PORT"} // for people with a login, which root does not need here
			at.follow("Change all controller addresses", m)
		}
		for _, m := range []*machine{box, far} {
			m.must("echo 'controllers: [" + c1.address.String() + ":7400]' >> /etc/rc/agent.yaml; systemctl restart rcd-agent")
		}
		c1.voters(3)
	})
	part("disks", func() {
		c2.must("mkdir project; echo text > project/file; rc run --no-stdin -d box:gpu0 --sync project -- cat file")
		c2.awaitOutput("ls -d /var/lib/rcd/{raft,output,bundles}", "")
		box.must("ls -d /var/lib/rc-agent/{jobs,cache} /var/lib/rc-agent-files/j-*/file")
		writer := func(script string) string {
			return strings.Fields(c2.must("rc run --detach --no-stdin -d box:gpu0 --sync project -- sh -c 'echo x > large; " + script + "'"))[0]
		}
		running := writer("echo written; exec sleep 600")
		c2.awaitOutput("rc logs "+running, "written")
		// A reader's shell continues after rc wait has reported the kill.
		repair.replace = s.open(repair.name, "rc wait j-12", "rc wait "+running+" || [ $? = 143 ]", "j-12", running).replace
		repair.follow("Fix a full or failing disk", c2)
		finished := writer("true")
		c2.must("rc wait " + finished)
		g := s.open("operate/repair-host", "j-12", finished, "box", "far")
		g.mentions = []string{"rc kill", "rc status", "rc why"}
		// The results are listed, fetched and deleted where their job was submitted. The du step
		// runs on a host that stores no job's files.
		g.follow("The disk is full", c1, c1, c2, c2, c2, far)
		c1.awaitOutput("rc status", "")
	})
	part("move", func() { s.moveHost(c1) })
	part("lost-quorum", func() {
		g := repair
		c1.powerOff()
		c2.powerOff()
		g.mentions = []string{"rc status"}
		g.follow("", c3)
		g.follow("Recover from quorum loss", c3)
		g.answer = "yes"
		g.follow("Recover from the remaining controller", c3)
		g.answer = ""
		g.follow("Return to three controllers", c3)
		s.install(c3, "c5")
		s.install(c3, "c6")
		c3.voters(3)
		c1.powerOn()
		c1.awaitOutput("rc raft status", "halted")
		g.follow("An old controller returns", c1)
		// The first has the repair for a lost disk. Package e2e runs the commands that a damaged controller prints.
		g.complete("Repair a halted controller", "The only controller is damaged")
	})
	part("backup", func() {
		g := s.open("operate/monitoring").between("Back up the cluster", "Restore a backup")
		g.mentions = []string{"rc run --sync DIR", "rc raft snapshot now --node c1", "rm -f /var/lib/rcd-member/*", "rc ca rotate",
			"systemctl restart rcd-agent", "rc service start", "rc requeue", "rcd init"}
		c3.must("rc token create --role client --name eve --secret")
		g.follow("Schedule backups", c3)
		g.follow("Back up the cluster", c3)
		backup := filepath.Join(s.t.TempDir(), "rc.backup")
		run(s.t, "", "docker", "cp", c3.name+":/root/rc.backup", backup)
		for _, m := range s.machines {
			if regexp.MustCompile("^c[0-9]$").MatchString(m.host) {
				m.remove()
			}
		}
		c3 = s.add(c3.host)
		setup.follow(byHand, c3)
		setup.follow(firstController, c3)
		run(s.t, "", "docker", "cp", backup, c3.name+":/root/rc.backup")
		g.fails = "rc raft snapshot restore rc.backup"
		g.follow("Restore a backup", c3)
		rules := s.open("reference/monitoring")
		rules.mentions = g.mentions
		rules.follow("Restore a backup with an old secret", c3)
		c3.awaitOutput("rc devices", "far:gpu1 busy")
		s.install(c3, "c7")
		s.install(c3, "c8")
		c3.voters(3)
		g.complete()
	})

	far.must("touch /tmp/end")
	lines := strings.Split(c3.must("rc logs -f "+printer), "\n")
	for i, line := range lines {
		if line != fmt.Sprint("line ", i+1) {
			t.Fatalf("line %d of the job is %q", i+1, line)
		}
	}
	t.Logf("the job has printed %d lines, each once and in order", len(lines))

	part("rcd init", func() {
		g, c9 := controllers, s.add("c9")
		setup.follow(byHand, c9)
		g.follow("Add two controllers", c3, c9)
		c3.voters(4)
		g.mentions = []string{"rc status"} // TestRunbookOfRacks runs it
		g.follow("Survive a rack failure", c9)
		g.complete("Reconnect after a single controller's address changes") // jepsen/e2e/address_test.go has that case
	})
}

// moveHost moves a host from another cluster, which has the role of the single-controller version: old programs use it
// by the same requests.
func (s *site) moveHost(c1 *machine) {
	g := s.open("reference/move", "box", "moved", "RC_CONTROLLER=", "RC_TOKEN=s3cret-of-ann-42 RC_CONTROLLER=")
	old, moved := s.add("old"), s.add("moved")
	setup := s.open(firstCluster, "--name box", "--name moved")
	setup.follow(byHand, old)
	setup.follow(byHand, moved)
	setup.follow(firstController, old)
	g.follow("1. Start the new cluster", old) // for the address without encryption
	setup.follow(deviceHosts, old, moved)
	old.awaitOutput("rc devices", "moved:gpu1 free")

	g.follow("", c1)
	g.follow("1. Start the new cluster", c1)
	c1.voters(3)
	g.follow("2. Reserve a host's GPUs", c1)
	old.awaitOutput("rc ps", "moved:gpu0 running")
	moved.must("rcd agent drain --kill; systemctl disable --now rcd-agent; rm -r /var/lib/rc-agent")
	g.follow("3. Add the host to the new cluster", c1, moved, moved, c1)
	c1.must("rc run -d moved:gpu0 -- hostname")
	g.complete()
}
