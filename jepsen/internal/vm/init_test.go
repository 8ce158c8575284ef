package vm

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"rcd/docs"
)

const (
	initFromClone = "cd ~/rc; sudo ./bin/rcd init "
	firstJob      = "cd ~/project; rc run --sync . -- python3 train.py"

	// traces prints the files, accounts, units and processes of rc.
	traces = `sudo find /etc /usr/local /usr/bin /usr/lib/systemd /var/lib /var/backups ~/.config -path /var/lib/dpkg -prune -o \
			-regex '.*/rcd?\([-.][^/]*\)?' ! -name 'rc-local*' ! -name rc.service -print -prune 2>/dev/null | sort
		grep -h ^rc /etc/passwd /etc/group || true
		systemctl list-units --plain --no-legend 'rcd-*'
		pgrep -a '^(rcd|sleep)' || true`

	// identity prints what a repeated rcd init must not change.
	identity = `sudo find /etc/rc /var/lib/rc* ~ -maxdepth 3 '(' -name '*.yaml' -o -name credentials.json -o -name joining.json ')' -exec md5sum {} + | sort
		systemctl show -p InvocationID rcd-serve rcd-agent`
)

// printed returns the first match of a pattern in an output.
func (h *host) printed(out, pattern string) string {
	h.t.Helper()
	match := regexp.MustCompile(pattern).FindString(out)
	if match == "" {
		h.t.Fatalf("no %s in:\n%s", pattern, out)
	}
	return strings.TrimSpace(match)
}

// code creates a join code.
func (h *host) code(role, name string) string {
	h.t.Helper()
	return h.stdout("sudo rc token create --role " + role + " --name " + name)
}

// invite runs rc token create on a terminal, and returns the command that it advises, with the code.
func (h *host) invite(command string) string {
	h.t.Helper()
	out := h.want("script -qec " + quote(command) + " /dev/null")
	return strings.Replace(h.printed(out, `(sudo )?rcd? \w+ CODE`), "CODE", h.printed(out, `rcj1_\S+`), 1)
}

// wantUnchanged checks that a script prints the same before and after an action.
func (h *host) wantUnchanged(script string, action func()) {
	h.t.Helper()
	before := h.run(script)
	action()
	if after := h.run(script); after != before {
		h.t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// wantJobOn runs ann's program on a GPU of a host.
func (h *host) wantJobOn(name, account string) {
	h.t.Helper()
	h.want("cd ~/project; rc run -d "+name+":gpu0 --sync . -- python3 train.py", "trained on "+name+" as "+account)
}

// wantLastingCluster runs a command that creates a cluster, and a job before and after a reboot.
func (h *host) wantLastingCluster(command string) {
	h.t.Helper()
	out := h.want(command+"\n"+firstJob, "gpu3", "port 7400", "CUDA test: passed", "Backups are on", "trained on box as rc-ann with 0")
	if strings.Count(out, "warning:") != 2 || !strings.Contains(out, "warning: containers") || !strings.Contains(out, "need Python.h") {
		h.t.Error("want only the doctor's warnings that the machine has no container engine and no compiler")
	}
	if foreign := h.run("find ~ ! -user ann"); foreign != "" {
		h.t.Errorf("ann does not own:\n%s", foreign)
	}
	h.wantFailure("rc token create --role admin --name ann", "admin")
	h.run("echo 999 | sudo tee /run/nvml-stand-in/return.cuInit") // until the reboot
	h.wantUnchanged(identity, func() { h.wantFailure(command, "gpu3", "CUDA test: failed") })
	h.want("sudo stat -c '%U %a' /var/backups/rc", "rcd 700")
	h.want("sudo rc raft snapshot inspect " + h.printed(out, `/var/backups/rc/\S+\.backup`))
	h.reboot()
	h.want("cd project; "+h.printed(out, `rc init\s+rc run .*`), "trained on box as rc-ann with 0")
	h.want("rc logs j-1", "trained on box")
}

// removeAll runs the manual's commands that remove rc.
func (h *host) removeAll() {
	h.t.Helper()
	page, err := os.ReadFile("../../../docs/get-started.md")
	if err != nil {
		h.t.Fatal(err)
	}
	for _, section := range docs.Sections(string(page)) {
		for _, step := range section.Steps {
			if section.Title == "Uninstall rc" && !step.Sentence {
				h.want(step.Text)
			}
		}
	}
	// The section has these steps in words.
	h.want(`[ ! -e /usr/bin/rcd ] || sudo dpkg --purge rcd rc-client
		for account in $(grep -o '^rc-[^:]*' /etc/passwd); do sudo userdel --remove $account; done
		rm -r ~/.config/rc`)
}

func TestInitMakesAClusterThatSurvivesARebootAndCanBeRemoved(t *testing.T) {
	ann := bootFresh(t)
	ann.wantUnchanged(traces, func() {
		ann.wantFailure("rc/bin/rcd init", "rcd dev")
		ann.want(initFromClone+"--dry-run", "rcd-serve", "rcd-agent")
	})
	ann.wantUnchanged(traces, func() {
		ann.wantLastingCluster("umask 077; " + initFromClone)
		ann.awaitOutput(ann.submit("", "echo running; exec sleep 1000"), "running")
		ann.removeAll()
	})
	ann.want(initFromClone+"\n"+firstJob, "trained on box as rc-ann")
}

func TestInitUsesTheFilesOfThePackages(t *testing.T) {
	ann := bootFresh(t)
	ann.wantUnchanged(traces, func() {
		ann.run("sudo dpkg --install --force-depends rc-client.deb rcd.deb") // dpkg has no record of the guest's packages
		ann.wantUnchanged("find /usr/local/bin /etc/systemd -type f | sort", func() { ann.wantLastingCluster("sudo rcd init") })
		ann.removeAll()
	})
}

func TestInitJoinsWithEachKindOfCode(t *testing.T) {
	box := bootFresh(t)
	worker, second, third := box.neighbour("worker", 2, true), box.neighbour("second", 3, true), box.neighbour("third", 4, false)
	advice := box.want(initFromClone)

	t.Log("a colleague")
	invite := strings.Replace(box.printed(advice, `sudo .*--role client.*`), "NAME", "bob", 1)
	login := box.invite(invite)
	worker.wantFailure(initFromClone+box.printed(login, `rcj1_\S+`), "rc login")
	worker.wantFailure("systemctl is-active rcd-serve rcd-agent")
	box.as("bob").want(login+"; rc run -- id -un", "rc-bob")

	t.Log("a host")
	invite = strings.Replace(box.printed(advice, `sudo .*--role agent.*`), "HOST", "worker", 1)
	join := box.invite(invite) + " --run-as submitter --rack r2"
	worker.run("sudo install rc/bin/rc rc/bin/rcd /usr/local/bin")
	worker.want(join, "gpu3")
	box.wantJobOn("worker", "ann")
	box.want("rc hosts -o json", `"r2"`)
	worker.wantUnchanged(identity, func() {
		worker.want(join)
		worker.want("sudo rcd init")
	})
	worker.wantFailure("systemctl is-enabled rcd-serve")

	t.Log("a code of another cluster")
	code := box.code("controller", "second")
	third.want(initFromClone, "No GPU", "devices:")
	third.wantUnchanged(identity, func() { third.wantFailure(initFromClone+code, "another cluster") })
	worker.wantUnchanged(identity, func() { worker.wantFailure(initFromClone+third.code("agent", "worker"), "another cluster") })
	third.removeAll()

	t.Log("controllers, with and without GPUs")
	second.want(initFromClone+"--advertise 10.0.0.3 "+code, "two controllers", "gpu3")
	second.run("[ ! -e .config/rc ]")
	box.wantJobOn("second", "rc-ann")
	out := third.want(initFromClone+code, "No GPU")
	if strings.Contains(out, "two controllers") {
		t.Error("the third controller warns of two")
	}
	third.wantFailure("systemctl is-enabled rcd-agent")
	third.run("printf '%s\\n' " + quote(third.printed(out, `run_as: .*`)) + " " + quote(third.printed(out, `devices: .*`)) + " | sudo tee /etc/rc/agent.yaml")
	third.want("sudo rcd init", "board0")

	t.Log("the loss of the first controller")
	box.until(`[ $(sudo rc raft peers -o json | grep -o '"voter": *true' | wc -l) = 3 ]`)
	box.want("rc run -d third:board0 -- uname -n", "third")
	box.run("sudo systemctl stop rcd-serve")
	box.wantJobOn("box", "rc-ann")
	box.wantJobOn("worker", "ann")
}

// interruptInit makes rcd init receive a signal once after each command with which it changes the machine.
func (h *host) interruptInit(signal string) {
	h.t.Helper()
	h.run("echo " + signal + ` | sudo tee /root/signal
		for name in useradd chown systemctl; do sudo install /root/interrupt.sh /usr/local/sbin/$name; done`)
}

// repeatInit repeats a command for as long as interruptInit is the cause of its failure.
func (h *host) repeatInit(command string) {
	h.t.Helper()
	for signalled := ""; ; {
		result := h.try(command)
		h.t.Logf("%s$ %s\n%s", h.container, command, result.Output)
		before := signalled
		signalled = h.run("sudo cat /root/interrupted")
		if result.Code == 0 {
			h.printed(signalled, `systemctl .*rcd-agent`)
			return
		}
		if signalled == before {
			h.t.Fatalf("exit code %d without a signal", result.Code)
		}
	}
}

func TestAnInterruptedInitCanBeRepeated(t *testing.T) {
	box := bootFresh(t)
	worker, second := box.neighbour("worker", 2, true), box.neighbour("second", 3, true)
	box.interruptInit("KILL")
	box.repeatInit(initFromClone)
	box.wantJobOn("box", "rc-ann")

	worker.interruptInit("INT")
	worker.repeatInit(initFromClone + box.code("agent", "worker"))
	box.wantJobOn("worker", "rc-ann")

	// A machine that has begun to join continues to do so, even without the code.
	second.interruptInit("KILL")
	second.wantFailure(initFromClone + box.code("controller", "second"))
	second.repeatInit(initFromClone)
	box.wantJobOn("second", "rc-ann")
	box.want("sudo rc raft peers", "second")
}

func TestInitAdoptsAClusterThatWasMadeByHand(t *testing.T) {
	ann := bootFresh(t)
	const start = "sudo systemd-run --quiet -p Type=notify -E HOME=/root --unit "
	ann.run(`sudo install rc/bin/* /usr/local/bin; sudo mkdir /etc/rc
		printf 'run_as: submitter\ndevices: auto\n' | sudo tee /etc/rc/agent.yaml
		` + start + "serve-by-hand rcd serve")
	ann.run("sudo rcd join " + ann.code("agent", "box") + "; " + start + "agent-by-hand rcd agent")
	ann.run("rc login " + ann.code("client", "ann"))
	ann.until(firstJob)
	ann.wantUnchanged(traces, func() { ann.wantFailure("sudo rcd init", "stop") })

	ann.run("sudo systemctl stop agent-by-hand serve-by-hand")
	ann.wantUnchanged("cat /etc/rc/agent.yaml .config/rc/logins.yaml | md5sum", func() { ann.want("sudo rcd init", "gpu3") })
	ann.run("systemctl is-active rcd-serve; systemctl is-active rcd-agent")
	ann.want("rc logs j-1", "trained on box")
	ann.wantJobOn("box", "ann")
}
