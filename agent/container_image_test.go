package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/agent/container"
	"rcd/internal/testing/await"
	"rcd/jepsen/image"
	"rcd/model"
	"rcd/wire"
)

// appJobs runs jobs in an image.App, one after the other.
type appJobs struct {
	*image.App
	t      *testing.T
	c      *control
	engine container.Engine
	dir    string // the working directory of the image, which the host does not have
	digest string // of the first version
	last   uint64
}

func newAppJobs(t *testing.T) *appJobs {
	t.Helper()
	a := &appJobs{t: t, dir: filepath.Join(t.TempDir(), "app"), last: firstJob()}
	a.App, a.engine = image.NewApp(t, a.dir)
	a.digest, a.c = a.Push(t, "1"), newControl(t)
	startAgent(t, testConfig(dataDir(t), a.c))
	return a
}

// start requests a job in the image with the options of spec.
func (a *appJobs) start(spec model.JobSpec, command ...string) uint64 {
	a.last++
	a.c.want(a.last, func(s *wire.StartJob) {
		spec.Command, spec.Submitter = command, s.Submitter
		if spec.Hold != 0 {
			s.Lease = spec.Hold
		}
		s.JobSpec = spec
		if spec.Note != onHost {
			s.Image = a.Name
		}
	})
	return a.last
}

// onHost is the note of a job of appJobs that has no image.
const onHost = "on the host"

// run runs a job, and returns its output without that of a download.
func (a *appJobs) run(spec model.JobSpec, command ...string) (o model.Outcome, output string) {
	a.t.Helper()
	job := a.start(spec, command...)
	await.True(a.t, "the end of the job", func() (ended bool) {
		a.c.mu.Lock()
		defer a.c.mu.Unlock()
		o, ended = a.c.ends[job]
		return ended
	})
	wantNoContainer(a.t, a.engine, job)
	if o.OutputLength > 0 {
		output, _ = a.c.output(a.t, model.JobID(job), 0, true)
	}
	if i := strings.LastIndex(output, a.Name+"\n"); i >= 0 {
		output = output[i+len(a.Name)+1:]
	}
	return o, output
}

// wantOutput runs a job that must succeed.
func (a *appJobs) wantOutput(want string, spec model.JobSpec, command ...string) model.Outcome {
	a.t.Helper()
	o, output := a.run(spec, command...)
	if o.End != model.EndExited || *o.ExitCode != 0 || output != want {
		a.t.Errorf("%q in %q: output %q, want %q; end %v %s", command, spec.Cwd, output, want, o.End, o.Reason)
	}
	return o
}

// wantAdvice runs a job that must fail, and whose output must end with an option; "": with no advice.
func (a *appJobs) wantAdvice(option string, spec model.JobSpec, command ...string) model.Outcome {
	a.t.Helper()
	o, output := a.run(spec, command...)
	failed := o.ExitCode != nil && *o.ExitCode != 0
	lacksAdvice := option != "" && !strings.HasSuffix(output, option+"\n")
	if !failed || strings.Contains(output, "--cwd") != (option != "") || lacksAdvice {
		a.t.Errorf("%q in %q: output %q, want advice %q; end %v %s", command, spec.Cwd, output, option, o.End, o.Reason)
	}
	return o
}

// wantNoStart runs a job that must not start, for a reason that contains a text.
func (a *appJobs) wantNoStart(reason string, spec model.JobSpec, command ...string) {
	a.t.Helper()
	if o, _ := a.run(spec, command...); o.End != model.EndStartFailed || o.Origin != model.OriginJob || !strings.Contains(o.Reason, reason) {
		a.t.Errorf("in %q: end %v %q, want %q", spec.Cwd, o.End, o.Reason, reason)
	}
}

func TestAJobCanStartInADirectoryOfItsImage(t *testing.T) {
	a := newAppJobs(t)
	if o := a.wantAdvice("--cwd "+a.dir, model.JobSpec{}, "print", "x"); *o.ExitCode != 127 {
		t.Errorf("exit code %d", *o.ExitCode)
	}
	o := a.wantOutput("begin\nx\n", model.JobSpec{Cwd: a.dir}, "print", "x")
	if o.UsedImage == nil || o.UsedImage.Dir != a.dir {
		t.Errorf("used %+v", o.UsedImage)
	}
	a.wantOutput("begin\ndefault\n", model.JobSpec{})
}

func TestAJobRunsTheImageThatItReports(t *testing.T) {
	a := newAppJobs(t)
	wantVersion := func(version, digest string, spec model.JobSpec) {
		t.Helper()
		if o := a.wantOutput(version+"\n", spec, "try", "env", "VERSION"); o.UsedImage == nil || o.UsedImage.Digest != digest {
			t.Errorf("version %s: used %+v, want %s", version, o.UsedImage, digest)
		}
	}
	a.wantNoStart("pull is never", model.JobSpec{Pull: model.PullNever}, "try")
	outer := a.start(model.JobSpec{Cwd: a.dir}, "signals", "1")
	await.True(t, "running", func() bool { return a.c.isRunning(outer) })
	a.c.mu.Lock()
	if used := a.c.images[outer]; used == nil || used.Digest != a.digest {
		t.Errorf("the start has %+v, want %s", used, a.digest)
	}
	a.c.mu.Unlock()

	// The tag is pushed again, and downloaded. The running job keeps its image, and so do those inside it,
	// which skip the entrypoint.
	second := a.Push(t, "2")
	wantVersion("2", second, model.JobSpec{Hold: outer, Pull: model.PullAlways})
	wantVersion("1", a.digest, model.JobSpec{Hold: outer})
	a.wantOutput("", model.JobSpec{Hold: outer, Note: onHost}, "true") // as rc ssh and rc forward
	a.c.kill(outer)

	third := a.Push(t, "3")
	wantVersion("2", second, model.JobSpec{NoEntrypoint: true, Pull: model.PullMissing})
	wantVersion("3", third, model.JobSpec{NoEntrypoint: true})
}

func TestAFailureOutsideTheDirectoryOfAnImageNamesIt(t *testing.T) {
	a := newAppJobs(t)
	try, option := model.JobSpec{Entrypoint: "try"}, "--cwd "+a.dir
	a.wantAdvice(option, try, "file", "main.py", "exit", "2")
	a.wantAdvice(option, try, "-c", "uvicorn main:app", "exit", "1")
	a.wantAdvice(option, model.JobSpec{Entrypoint: a.dir + "/start"}, "exit", "1")
	a.wantAdvice(option, model.JobSpec{Cwd: "/srv/data"}, "print", "x")
	a.wantAdvice("", try, "file", "other.py", "exit", "2")
	a.wantAdvice("", model.JobSpec{Cwd: a.dir}, "file", "main.py", "exit", "2")

	own := t.TempDir()
	if err := os.WriteFile(own+"/main.py", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	a.wantAdvice("", model.JobSpec{Entrypoint: "try", Cwd: own}, "file", "main.py", "exit", "2")

	// If both have the directory, that of the host stays the default.
	if err := os.Rename(own, a.dir); err != nil {
		t.Fatal(err)
	}
	a.wantAdvice("--cwd image:"+a.dir, model.JobSpec{Cwd: a.dir}, "print", "x")
	a.wantOutput("begin\nx\n", model.JobSpec{Cwd: "image:" + a.dir}, "print", "x")
	a.wantOutput("begin\nx\n", model.JobSpec{Cwd: "image:"}, "print", "x")
}

func TestADirectoryOfAnImageIsNeverCreatedOrHidden(t *testing.T) {
	a := newAppJobs(t)
	if _, output := a.run(model.JobSpec{Cwd: "/srv/data", NoEntrypoint: true}, "try", "identity"); !strings.Contains(output, " /srv/data ") {
		t.Errorf("output %q", output)
	}
	a.wantNoStart("does not have it either", model.JobSpec{Cwd: "/srv/dada"}, "try")
	a.wantNoStart("has no directory", model.JobSpec{Cwd: "image:" + a.dir + "/main.py"}, "try")
	above := []string{filepath.Dir(a.dir)}
	a.wantNoStart("no such file", model.JobSpec{Cwd: a.dir, Mounts: above}, "try")
	a.wantNoStart("hides", model.JobSpec{Cwd: "image:", Mounts: above}, "try")
	if _, err := os.Stat(a.dir); err == nil {
		t.Error("the engine has created the directory on the host")
	}
}

func TestAnEntrypointCanBeReplacedOrSkipped(t *testing.T) {
	a := newAppJobs(t)
	shell := "shell: " + model.ShellCommand[2] + "\n"
	a.wantOutput("x\n", model.JobSpec{Entrypoint: "try"}, "print", "x")
	a.wantOutput("", model.JobSpec{Entrypoint: "try"}) // the default arguments were for the other one
	a.wantOutput("x\n", model.JobSpec{NoEntrypoint: true}, "try", "print", "x")
	a.wantOutput(shell, model.JobSpec{}, model.ShellCommand...)

	hold := a.start(model.JobSpec{Kind: model.KindHold})
	await.True(t, "the hold", func() bool { return a.c.isRunning(hold) })
	a.wantOutput("begin\nx\n", model.JobSpec{Hold: hold, Cwd: a.dir}, "print", "x")
	a.wantOutput(shell, model.JobSpec{Hold: hold, Entrypoint: "./start"}, model.ShellCommand...)
	a.c.kill(hold)
}
