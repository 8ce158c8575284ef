package agent

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"rcd/agent/config"
	"rcd/agent/container"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/jepsen/image"
	"rcd/model"
	"rcd/wire"
)

// engineTest is an agent whose engine fails on request.
type engineTest struct {
	*control
	t       *testing.T
	image   string
	engine  container.Engine
	config  config.Config
	running *running
	agent   *agent
	bin     string // has the engine
	last    uint64
}

func newEngineTest(t *testing.T) *engineTest {
	t.Helper()
	e := &engineTest{t: t, control: newControl(t), bin: t.TempDir(), last: firstJob()}
	e.image, e.engine = image.Make(t)
	e.config = testConfig(dataDir(t), e.control)
	script := fmt.Sprintf("#!/bin/sh\n. %s/fault\nexec %s \"$@\"\n", e.bin, e.engine.Program)
	if err := exe.Write(filepath.Join(e.bin, e.engine.Name()), script); err != nil {
		t.Fatal(err)
	}
	e.fail("")
	t.Setenv("PATH", e.bin+":"+os.Getenv("PATH"))
	return e
}

// fail makes each call of the engine begin with a line for a shell.
func (e *engineTest) fail(line string) {
	e.t.Helper()
	if err := os.WriteFile(e.bin+"/new", []byte(line+"\n"), 0o600); err != nil {
		e.t.Fatal(err)
	}
	if err := os.Rename(e.bin+"/new", e.bin+"/fault"); err != nil {
		e.t.Fatal(err)
	}
}

func (e *engineTest) start() {
	e.t.Helper()
	e.running = startAgentWith(e.t, e.config, func(d *Deps) { d.Containers, d.shaped = true, func(a *agent) { e.agent = a } })
	await.True(e.t, "labels", func() bool { return e.agent.facts.Detected("gpu1") != nil })
}

func (e *engineTest) run(change func(*wire.StartJob), command ...string) (model.Outcome, string) {
	e.t.Helper()
	e.last++
	e.want(e.last, in(e.image, change), command...)
	o, output := e.outcome(e.t, e.last), ""
	if o.OutputLength > 0 {
		output, _ = e.output(e.t, model.JobID(e.last), 0, true)
	}
	return o, output
}

func (e *engineTest) wantRefusal(reason string) {
	e.t.Helper()
	o, _ := e.run(nil, "try")
	if o.Refusal != model.RefusalEngine || o.Origin != model.OriginHost || len(o.Faults) > 0 || o.ProgramMissing || !strings.Contains(o.Reason, reason) {
		e.t.Errorf("want a refusal with %q: %+v", reason, o)
	}
}

func (e *engineTest) wantReport(parts ...string) {
	e.t.Helper()
	got := inabilities(e.agent)
	if (got == "") != (len(parts) == 0) {
		e.t.Errorf("the host reports %q, want %q", got, parts)
	}
	for _, part := range parts {
		if !strings.Contains(got, part) {
			e.t.Errorf("the host reports %q, want %q", got, part)
		}
	}
}

func (e *engineTest) wantRecovery() {
	e.t.Helper()
	e.fail("")
	await.True(e.t, "the withdrawal of the report", func() bool { return inabilities(e.agent) == "" })
	if o, _ := e.run(nil, "try"); o.End != model.EndExited || *o.ExitCode != 0 {
		e.t.Errorf("after the recovery: %+v", o)
	}
}

const noToolkit = `[ $1 != start ] || { echo 'Error response from daemon: could not select device driver "" with capabilities: [[gpu]]' >&2; exit 1; }`

func TestAnEngineThatStartsNoContainerIsReportedAndQuarantinesNothing(t *testing.T) {
	e := newEngineTest(t)
	e.start()
	e.fail(noToolkit)
	for range maxStartFailures {
		e.wantRefusal("NVIDIA Container Toolkit")
		e.wantReport("containers", "could not select device driver", "install the NVIDIA Container Toolkit")
	}
	e.running.stop()
	e.start()
	e.wantReport("could not select device driver")
}

func TestAHostReturnsWithoutAJobWhenItsEngineWorksAgain(t *testing.T) {
	e := newEngineTest(t)
	e.start()
	e.fail(`[ $1 != create ] || { echo 'Error: stat nvidia.com/gpu=0: no such file or directory' >&2; exit 125; }`)
	e.wantRefusal("stat nvidia.com")
	e.wantReport("stat nvidia.com")
	e.wantRecovery()

	e.fail("echo Cannot connect >&2; exit 1")
	e.wantRefusal("Cannot connect")
	e.wantReport("Cannot connect", "restart")
	e.wantRecovery()
	if _, err := os.Stat(filepath.Join(e.config.DataDir, "engine-fault.json")); err == nil {
		t.Error("the fault is still stored")
	}
}

func TestAnEngineFromASnapIsTriedBeforeTheFirstJob(t *testing.T) {
	e := newEngineTest(t)
	program := filepath.Join(e.bin, e.engine.Name())
	if err := os.Rename(program, e.bin+"/snap"); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("snap", program); err != nil {
		t.Fatal(err)
	}
	e.fail(`case $1 in
start) echo 'exec /sbin/docker-init: operation not permitted' >&2; exit 1;;
container) echo '{"StartedAt":"2026-01-01T00:00:00Z","ExitCode":1}'; exit;;
esac`)
	e.start()
	e.wantRefusal("operation not permitted")
	e.wantReport("replace the snap")
}

// importImage returns an image with the program of the tests, and with further empty files.
func (e *engineTest) importImage(search string, files ...string) string {
	e.t.Helper()
	const endMarker = 1024
	layer := image.Layer(e.t)
	all := bytes.NewBuffer(layer[:len(layer)-endMarker])
	w := tar.NewWriter(all)
	for _, file := range files {
		if err := w.WriteHeader(&tar.Header{Name: strings.TrimPrefix(file, "/"), Mode: 0o755}); err != nil {
			e.t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		e.t.Fatal(err)
	}
	name := e.image + "-2"
	cmd := exec.Command(e.engine.Program, "import", "--change", "ENV PATH="+search, "-", name)
	cmd.Stdin = all
	if out, err := cmd.CombinedOutput(); err != nil {
		e.t.Fatalf("%v: %s", err, out)
	}
	e.t.Cleanup(func() { _ = exec.Command(e.engine.Program, "rmi", "--force", name).Run() })
	return name
}

func TestOneBadImageOrDeviceExcludesTheHostForNoOtherJob(t *testing.T) {
	e := newEngineTest(t)
	e.config.Devices[1].Files = []string{"/dev/no-such-device"}
	bad := e.importImage("/bin", "/sbin", "/usr", "/run") // the engine cannot mount its init process
	e.start()
	if o, _ := e.run(func(s *wire.StartJob) { s.Image = bad }, "try"); o.End != model.EndStartFailed || o.Origin != model.OriginJob || o.Refusal != model.RefusalNone {
		t.Errorf("a bad image: %+v", o)
	}
	e.wantReport()
	if o, _ := e.run(func(s *wire.StartJob) { s.Devices = []string{"box:gpu1"} }, "try"); o.Refusal != model.RefusalEngine || o.ProgramMissing {
		t.Errorf("a missing device file: %+v", o)
	}
	e.wantReport()
	for _, spec := range []model.JobSpec{{Cwd: "/no/such"}, {Mounts: []string{"/no/such"}}} {
		if o, _ := e.run(func(s *wire.StartJob) { s.Cwd, s.Mounts = spec.Cwd, spec.Mounts }, "try"); !o.CwdMissing || o.Refusal != model.RefusalNone {
			t.Errorf("a missing directory: %+v", o)
		}
	}
	e.fail(`[ $1 != pull ] || { echo 'write /var/lib/docker/tmp/x: no space left on device' >&2; exit 1; }`)
	if o, _ := e.run(func(s *wire.StartJob) { s.Pull = model.PullAlways }, "try"); o.Refusal != model.RefusalNoRoom {
		t.Errorf("an image that is too large: %+v", o)
	}
	e.wantReport()
}

func TestAContainerHasTheOptionsOfTheOperatorAndTheOpenFilesOfTheHost(t *testing.T) {
	e := newEngineTest(t)
	e.config.ContainerOptions = []string{"--env=SITE=lab"}
	e.start()
	var want container.Program
	want.InheritLimits()
	_, output := e.run(nil, "try", "env", "SITE", "file", "/proc/self/limits")
	// The runtime of Go raises the soft limit.
	if !strings.HasPrefix(output, "lab\n") || !regexp.MustCompile(fmt.Sprintf(`Max open files +\d+ +%d `, want.OpenFiles.Hard)).MatchString(output) {
		t.Errorf("output %q, want a hard limit of %d", output, want.OpenFiles.Hard)
	}
}

func TestAProgramThatTheHomeDirectoryHidesIsNamed(t *testing.T) {
	e := newEngineTest(t)
	home := config.OwnAccount().Home
	bin := filepath.Join(home, "rc-test-conda/bin")
	name := e.importImage(bin+":/bin", bin+"/python")
	e.start()
	for command, hidden := range map[string]bool{"python": true, bin + "/python": true, "try exit 1": false} {
		_, output := e.run(func(s *wire.StartJob) { s.Image = name }, strings.Fields(command)...)
		if strings.Contains(output, "rc: the image has "+bin+"/python, but the home directory "+home) != hidden || (!hidden && output != "") {
			t.Errorf("%s: output %q", command, output)
		}
	}
}

func TestAnEngineThatHasNeverRespondedIsNoFault(t *testing.T) {
	e := newEngineTest(t)
	const down = "echo Cannot connect >&2; exit 1"
	for _, c := range []struct {
		fault string
		want  []string
	}{{down, nil}, {"", nil}, {down, []string{"Cannot connect"}}} {
		e.fail(c.fault)
		e.start()
		e.wantReport(c.want...)
		e.running.stop()
	}
}
