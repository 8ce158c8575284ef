package setupenv

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/durable"
)

const (
	// failureTailBytes is how much of the end of a failed build the other members of its array print.
	failureTailBytes = 32 << 10
	// backgroundWait is how long a build waits for a process that it has left running with its output.
	backgroundWait = time.Second
)

// build builds an environment in a new directory, and removes that after a failure. base is as job.base
// returns it.
func (j *job) build(dir string, base *built) (*built, error) {
	reason, advice := j.why()
	// The script stays out of the logs: it may contain a password, and the owner's groups can read them.
	j.say("building the environment (%s)", reason)
	begun := time.Now()
	output := &tail{}
	w := &builder{job: j, dir: dir, base: base, output: io.MultiWriter(j.stderr, output), recent: output}
	b, err := w.attempt()
	if err != nil && base != nil && !isSignal(err) {
		j.say("the incremental build failed; retrying with an empty environment")
		if errors.Is(err, errOverwritten) {
			_ = j.discard(base, err) // or else the next job does
		}
		b, err = w.attemptFromEmpty()
	}
	if m, ok := errors.AsType[*torchMismatch](err); ok && m.replaceable {
		j.say("the default PyTorch needs CUDA %d; building again with the same version for this host's CUDA %s", m.cuda, j.CUDA)
		w.replaced = m
		b, err = w.attemptFromEmpty()
		f, isFailure := errors.AsType[*failure](err)
		switch {
		case m.setupErr != nil && isFailure && f.Code == exitWrongPackage:
			j.say("%s", f.Text)
			err = m.setupErr // it may have another cause
		case err != nil && m.optional && !isSignal(err):
			j.say("cannot replace PyTorch; building again with the default one")
			w.replaced, w.keepsTorch = nil, true
			b, err = w.attemptFromEmpty()
		}
	}
	if err != nil {
		_ = os.RemoveAll(dir) // first, because the disk may be full; the agent removes the rest
		j.explainNoSpace(err, output.data)
		j.recordFailure(err, output.data)
		return nil, err
	}
	j.say("built the environment in %v", time.Since(begun).Round(time.Second))
	if advice != "" {
		j.say("%s", advice)
	}
	return b, nil
}

func isSignal(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && f.Code > exitSignalled
}

// builder is a build in progress.
type builder struct {
	*job
	dir    string
	base   *built // nil: the environment begins empty
	output io.Writer
	recent *tail // of output
	record *built
	cache  cache

	variables []string       // for every command
	replaced  *torchMismatch // of the previous attempt, or nil
	// keepsTorch is set after an optional replacement of PyTorch has failed.
	keepsTorch bool

	// indexLacksUV is set if provideUV failed because no package index has uv, so that a retry
	// would fail too.
	indexLacksUV bool
}

func (w *builder) attemptFromEmpty() (*built, error) {
	w.base = nil
	if err := cmp.Or(os.RemoveAll(w.dir), os.Mkdir(w.dir, 0o700)); err != nil {
		return nil, err
	}
	return w.attempt()
}

func (w *builder) attempt() (*built, error) {
	dir := w.dir
	p, err := copyProject(w.files, filepath.Join(dir, projectDir), w.readable())
	if err != nil {
		return nil, err
	}
	defer func() { _ = p.root.Close() }()
	b := &built{recipe: w.want, Submit: submitID(), name: filepath.Base(dir), Version: wantedVersion(filepath.Join(w.Files, w.startDir()))}
	w.record, w.cache = b, w.openCache(w.Rebuild || w.replaced != nil)
	b.KeepsTorch = w.keepsTorch
	w.store.touch(cacheDir)
	defer w.cache.share()
	env := filepath.Join(dir, envDir)
	watcher := watch(p.root.Name(), p.dirs) // already now, because pyenv reads .python-version
	if err = w.begin(env, p.root.Name()); err == nil {
		err = w.populate(env)
	}
	b.Virtual = exists(filepath.Join(env, "bin", "python"))
	opened, unwatched := watcher.stop()
	if err != nil {
		// A setup may fail because of its PyTorch, for example if it checks for a GPU.
		if !isSignal(err) && w.base == nil && w.replaced == nil && p.finish(opened, b) == nil {
			if m, ok := errors.AsType[*torchMismatch](w.checkTorch(env, b.Inputs)); ok && m.replaceable {
				m.setupErr = err
				return nil, m
			}
		}
		return nil, err
	}
	if unwatched != nil {
		w.say("cannot track which files setup reads (%v), so changing any project file triggers a rebuild", unwatched)
	}
	if err := p.finish(opened, b); err != nil {
		return nil, err
	}
	if err := w.checkTorch(env, b.Inputs); err != nil {
		return nil, err
	}
	w.dependOnVersion(p)
	b.Indexes = w.indexesIn(b.Inputs)
	if err := cmp.Or(installHooks(env, p.root.Name()), w.createBytecodeDir()); err != nil {
		return nil, err
	}
	if err := cmp.Or(makeReadOnly(env, w.Project != ""), makeReadOnly(p.root.Name(), false), durable.SyncFileSystem(dir)); err != nil {
		return nil, err
	}
	b.At = time.Now()
	if err := w.store.writeJSON(path.Join(b.name, builtFile), b); err != nil {
		return nil, err
	}
	return b, durable.SyncDir(dir) // a record that a power cut has damaged does not count
}

// begin makes the environment in which the commands run.
func (w *builder) begin(env, project string) error {
	baseUsesUV := w.base != nil && w.base.UV
	if w.needsUV() || baseUsesUV {
		if err := w.provideUV(); err != nil {
			return err
		}
	}
	if w.base == nil {
		return w.beginEmpty(env, project)
	}
	w.record.Fallback, w.record.Replaced = w.base.Fallback, w.base.Replaced
	w.say("starting from a clone of the last environment; removed dependencies stay installed until --rebuild, unless your tool syncs to a lockfile")
	if err := w.base.clone(w.Store, env, env, project); err != nil {
		return err
	}
	return w.removeDirectPackages(env)
}

// populate installs the local packages, runs the setup, and checks the result.
func (w *builder) populate(env string) error {
	if w.replaced != nil {
		if err := w.installTorch(env); err != nil {
			return err
		}
	}
	outcome, err := w.installLocal(env)
	if err != nil {
		return err
	}
	constraints := w.local.constraints(env)
	if HasCommands(w.Text) {
		w.warnOfUV()
		start := w.recent.total
		if err := w.runSetup(env, constraints); err != nil {
			return w.explainConflict(err, env, constraints, outcome, w.recent.since(start))
		}
	}
	if w.local.sum == "" {
		return nil
	}
	installed := installedIn(env)
	w.record.Local = w.local.record(outcome, installed, os.Getenv(jobIDEnv))
	return cmp.Or(w.checkInstalled(env, installed, constraints), w.checkVersions(env, installed))
}

// run runs a command of the set-up. It gets no input, which belongs to the program.
func (w *builder) run(program string, args ...string) error {
	return w.runCommand(exec.Command(program, args...))
}

// runCommand is run with further environment variables.
func (w *builder) runCommand(cmd *exec.Cmd, env ...string) error {
	cmd.Dir, cmd.WaitDelay = filepath.Join(w.dir, projectDir), backgroundWait
	output := newBrief(w.output)
	defer output.close()
	cmd.Stdout, cmd.Stderr = output, output
	defaults := append(w.cache.variables(), compileVariables()...)
	// These would ask on the terminal of an interactive job, while other jobs wait for the build.
	defaults = append(defaults, "GIT_TERMINAL_PROMPT=0", "SSH_ASKPASS_REQUIRE=force")
	if w.record.UV || w.Project != "" {
		defaults = append(defaults, w.indexVariables(true)...)
	}
	cmd.Env = slices.Concat(defaults, cmd.Environ(), w.variables, env)
	for name, value := range activation(filepath.Join(w.dir, envDir), w.dir) {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	exit, ran := errors.AsType[*exec.ExitError](err)
	if !ran {
		return err
	}
	if !exit.Exited() {
		return &failure{exitSignalled + int(unix.SIGKILL), fmt.Sprintf("setup was terminated by %v", exit)}
	}
	return &failure{Code: exit.ExitCode()} // the job's end names the set-up, and its last line stays the real error
}

// makeReadOnly keeps a job from changing by accident what other jobs use. linked includes the files of caches.
func makeReadOnly(dir string, linked bool) error {
	return filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil || info.Mode().Type() == fs.ModeSymlink || info.Mode()&0o222 == 0 {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && !info.IsDir() && stat.Nlink > 1 {
			if !linked || int(stat.Uid) != os.Getuid() {
				return nil // uv and conda link files of their caches, which may belong to another user
			}
		}
		return os.Chmod(name, info.Mode()&^0o222)
	})
}

// tail keeps the end of what is written to it: at least twice failureTailBytes, so that the secrets in the
// second half are whole.
type tail struct {
	data  []byte
	total int // bytes written
}

// since returns what remains of the output after an earlier value of total.
func (t *tail) since(total int) []byte { return t.data[max(len(t.data)-(t.total-total), 0):] }

func (t *tail) Write(p []byte) (int, error) {
	t.total += len(p)
	if t.data = append(t.data, p...); len(t.data) > 4*failureTailBytes {
		t.data = t.data[len(t.data)-2*failureTailBytes:]
	}
	return len(p), nil
}

// failedBuild lets the other members of an array fail at once, instead of repeating the build.
type failedBuild struct {
	failure
	Job    string `json:"job"`
	Output []byte `json:"output"`
}

func (j *job) failedFile() string { return j.want.key() + "." + submitID() + failedSuffix }

// recordFailure records an error of the commands. A signal, such as that of a preemption, does not count.
func (j *job) recordFailure(err error, output []byte) {
	f, ok := errors.AsType[*failure](err)
	if !ok || f.Code > exitSignalled || submitID() == os.Getenv(jobIDEnv) || j.Hosts > 1 {
		return
	}
	text := string(output)
	for _, name := range j.Secrets {
		if value := strings.TrimSpace(os.Getenv(name)); value != "" {
			text = strings.ReplaceAll(text, value, strings.Repeat("*", len(value)))
		}
	}
	record := failedBuild{*f, os.Getenv(jobIDEnv), []byte(text[max(len(text)-failureTailBytes, 0):])}
	_ = j.store.writeJSON(j.failedFile(), record) // otherwise the next member builds again
}

// repeatFailure prints and returns the failure of a build for the same array, if there was one.
func (j *job) repeatFailure() error {
	var f failedBuild
	if j.store.readJSON(j.failedFile(), &f) != nil {
		return nil
	}
	j.say("job %s failed to build the environment; its build log:", f.Job)
	_, _ = j.stderr.Write(f.Output)
	return &f.failure
}
