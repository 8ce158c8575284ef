package vm

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/internal/testing/await"
	"rcd/internal/testing/tiers"
	"rcd/wire"
)

var long = flag.Bool("vm.long", false, "run the tests that boot a virtual machine")

// image is that of the guest that the tests of a running host share. The init function of a test file
// may add to it.
var image = Image{
	Programs: map[string]string{"rc": "rcd/cmd/rc"},
	Copies: map[string]string{
		"/etc/systemd/system/rcd-agent.service": "../../../deploy/systemd/rcd-agent.service",
		"/etc/systemd/system/rcd-jobs.service":  "../../../deploy/systemd/rcd-jobs.service",
		"/etc/systemd/system/rcd-serve.service": "../../../deploy/systemd/rcd-serve.service",
		"/root/install.sh":                      "testdata/install.sh",
	},
	Files: map[string]string{
		// The controller stands for one on another machine, which the jobs here cannot disturb.
		"/etc/systemd/system/rcd-serve.service.d/apart.conf": "[Service]\nOOMScoreAdjust=-1000\n",
	},
}

// beforeBoot are functions that add to image what has to be built. dir is for their files.
var beforeBoot []func(dir string) error

// cleanUps run after the last test, the last one first.
var cleanUps []func()

func TestMain(m *testing.M) {
	code := tiers.Run(m)
	for i := len(cleanUps) - 1; i >= 0; i-- {
		cleanUps[i]()
	}
	os.Exit(code)
}

// sharedMachine boots the guest and installs rc in it.
var sharedMachine = sync.OnceValues(func() (*Machine, error) {
	dir, err := os.MkdirTemp("", "rc-vm-")
	if err != nil {
		return nil, err
	}
	cleanUps = append(cleanUps, func() { _ = os.RemoveAll(dir) })
	rcd := filepath.Join(dir, "rcd")
	build := exec.Command("go", "build", "-ldflags=-extldflags=-Wl,-z,lazy", "-o", rcd, "rcd/cmd/rcd")
	build.Env = append(os.Environ(), "CGO_ENABLED=1")
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build rcd: %w\n%s", err, out)
	}
	if err := addDriver(image, dir); err != nil {
		return nil, err
	}
	image.Copies["/usr/local/bin/rcd"] = rcd
	for _, prepare := range beforeBoot {
		if err := prepare(dir); err != nil {
			return nil, err
		}
	}
	m, err := Boot(dir, image)
	if err != nil {
		return nil, err
	}
	cleanUps = append(cleanUps, m.Close)
	result, err := m.Run("bash /root/install.sh")
	if err == nil && result.Code != 0 {
		err = fmt.Errorf("install rc: exit code %d\n%s", result.Code, result.Output)
	}
	return m, err
})

// host is a shell in a guest during one test.
type host struct {
	t         *testing.T
	machine   *Machine
	user      string // empty for root
	container string // the name of a neighbour, or empty for the guest itself
}

// needGuest skips a test unless it may and can boot a guest.
func needGuest(t *testing.T) {
	t.Helper()
	if !*long {
		t.Skip("boots a virtual machine: run it with -vm.long")
	}
	if err := Check(); err != nil {
		t.Skip(err)
	}
}

// .ci/run runs this test to fill the download cache before it enters a network without internet
// access. The test must therefore list the packages of every guest.
func TestDownloadsAreCached(t *testing.T) {
	needGuest(t)
	for _, packages := range [][]string{image.Packages, freshPackages, labPackages} {
		if _, err := debian(packages); err != nil {
			t.Fatal(err)
		}
	}
}

// useHost returns the shared guest: the host "box", whose jobs run as rc-job, and its controller. The
// devices gpu0 to gpu3 are ready. Tests that use it are not parallel. After the test, its jobs are
// killed, and these are reset: agent.yaml, the files in /tmp and /home/rc-job, and the units and
// drop-ins in /run/systemd.
func useHost(t *testing.T) *host {
	t.Helper()
	needGuest(t)
	m, err := sharedMachine()
	if err != nil {
		t.Fatal(err)
	}
	h := &host{t: t, machine: m}
	t.Cleanup(h.reset)
	h.awaitReady()
	return h
}

func (h *host) reset() {
	if h.t.Failed() {
		h.t.Log(h.try(`journalctl -n 80 -o short-monotonic -u 'rcd-*'; rc devices; rc ps`).Output)
	}
	h.run(`systemctl start rcd-serve rcd-agent
		for job in $(rc ps -o name); do rc kill $job || true; rc wait $job || true; done
		rm -rf /home/rc-job/* /dev/shm/* /run/systemd/system/* /run/systemd/system.control /run/systemd/logind.conf.d
		find /tmp -mindepth 1 -maxdepth 1 ! -name 'systemd-private-*' -exec rm -r {} +
		cp /root/agent.yaml /etc/rc/agent.yaml
		systemctl daemon-reload
		systemctl restart rcd-agent`)
}

// try runs a script. In the shared guest, rc is logged in as an administrator.
func (h *host) try(script string) Result {
	h.t.Helper()
	line := "[ ! -e /root/client.env ] || . /root/client.env\n" + script
	if h.user != "" {
		line = "runuser --login " + h.user + " -c " + quote("set -e\n"+script)
	}
	if h.container != "" {
		line = "nsenter --all --target $(</machines/" + h.container + ".pid) bash -ec " + quote(line)
	}
	result, err := h.machine.Run(line)
	if err != nil {
		h.t.Fatalf("%s: %v", script, err)
	}
	return result
}

// run is try for a script that must succeed. It returns the output without the space around it.
func (h *host) run(script string) string {
	h.t.Helper()
	result := h.try(script)
	if result.Code != 0 {
		h.t.Fatalf("%s: exit code %d\n%s", script, result.Code, result.Output)
	}
	return strings.TrimSpace(result.Output)
}

// stdout is run without the messages on stderr, unless the script fails.
func (h *host) stdout(script string) string {
	h.t.Helper()
	return h.run(`exec 3>&1; messages=$(bash -ec ` + quote(script) + ` 2>&1 >&3) || { echo "$messages"; exit 1; }`)
}

// poll is for conditions in the guest, where each check is expensive.
var poll = await.Poll{Timeout: 3 * time.Minute, Interval: 200 * time.Millisecond, MaxInterval: 2 * time.Second}

// until repeats a script until it succeeds.
func (h *host) until(script string) {
	h.t.Helper()
	poll.NoError(h.t, script, func() error {
		if result := h.try(script); result.Code != 0 {
			return fmt.Errorf("exit code %d\n%s", result.Code, result.Output)
		}
		return nil
	})
}

// awaitReady waits until a job can start on all devices.
func (h *host) awaitReady() {
	h.t.Helper()
	h.until("rc run --no-wait --gpus 4 -- true")
}

// configure adds lines to agent.yaml, or replaces those with the same keys, and restarts the agent.
func (h *host) configure(lines ...string) {
	h.t.Helper()
	for _, line := range lines {
		key, _, _ := strings.Cut(line, ":")
		h.run(fmt.Sprintf("sed -i /^%s:/d /etc/rc/agent.yaml; echo %s >>/etc/rc/agent.yaml", key, quote(line)))
	}
	h.run("systemctl restart rcd-agent")
	h.awaitReady()
}

// submit submits a bash script with flags of rc run, and returns the ID of the job.
func (h *host) submit(flags, script string) string {
	h.t.Helper()
	return h.stdout("rc run --detach " + flags + " -- bash -c " + quote(script))
}

// awaitOutput waits until the output of a job contains a text.
func (h *host) awaitOutput(job, text string) {
	h.t.Helper()
	h.until("rc logs " + job + " 2>&1 | grep -F " + quote(text))
}

// job returns the present state of a job.
func (h *host) job(id string) wire.Job {
	h.t.Helper()
	var described struct{ Job wire.Job }
	if out := h.stdout("rc describe -o json " + id); json.Unmarshal([]byte(out), &described) != nil || described.Job.ID != id {
		h.t.Fatalf("not the job %s: %s", id, out)
	}
	return described.Job
}

// wait returns a job after its end.
func (h *host) wait(id string) wire.Job {
	h.t.Helper()
	h.try("rc wait " + id)
	return h.job(id)
}

// quote returns a text as one word of a script.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
