package setupenv

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/jobenv/script"
)

// The exit codes of a program that cannot start, as in a shell.
const (
	exitNotStarted = 126
	exitNotFound   = 127
	exitSignalled  = 128
)

const (
	// lockPoll is how often a job checks whether the build of another one has ended.
	lockPoll = 50 * time.Millisecond
	// remindEvery is the time between two lines of a job that waits. They also keep --idle-timeout away.
	remindEvery = 30 * time.Second
)

// failure is an error with the exit code for the job.
type failure struct {
	Code int    `json:"code"`
	Text string `json:"text"` // "": the output has the cause
}

func (f *failure) Error() string { return f.Text }

// Main runs the arguments that Plan.Command has put after Verb. It returns only after a failure,
// with the exit code.
func Main(args []string) int {
	j := &job{stderr: os.Stderr}
	if len(args) < 2 || j.takePlan(args[0]) != nil {
		j.say("setup must be started by rcd agent")
		return exitNotStarted
	}
	if j.OnePipe {
		_ = unix.Dup3(unix.Stdout, unix.Stderr, 0) // otherwise only the order is lost
	}
	// Go ignores these. As grace signals, they announce a stop, after which no program should begin.
	warnings := make(chan os.Signal, 1)
	signal.Notify(warnings, unix.SIGUSR1, unix.SIGUSR2)
	go func() { os.Exit(exitSignalled + int((<-warnings).(syscall.Signal))) }()

	j.command = args[1:]
	err := j.run()
	if err == nil {
		err = j.exec(j.command)
	}
	if err.Error() != "" {
		j.say("%v", err)
	}
	if f, ok := errors.AsType[*failure](err); ok {
		return f.Code
	}
	return exitNotStarted
}

// job is the state of Main.
type job struct {
	Plan
	stderr  io.Writer
	store   *Store
	name    string // of its directory
	files   *files
	use     Use
	local   localPackages
	want    recipe
	command []string
	damage  error // why the last environment was discarded; nil: it was not

	warnedOfFallback bool
}

func (j *job) say(format string, args ...any) {
	_, _ = fmt.Fprintf(j.stderr, "rc: "+format+"\n", args...)
}

// run makes the environment that of this process.
func (j *job) run() (err error) {
	// Programs write resolved paths into an environment.
	if j.Store, err = filepath.EvalSymlinks(j.Store); err != nil {
		return err
	}
	if j.store, err = Open(j.Store); err != nil {
		return err
	}
	defer j.store.Close()
	j.name = filepath.Base(j.Files)
	j.use = j.store.UseOf(j.name)
	if j.Text == "" {
		if j.use.Ready == 0 {
			j.say("the job's setup has not completed, so this command runs without its environment")
			return nil
		}
		return cmp.Or(j.restoreClone(), j.activate())
	}
	err = j.prepare()
	for errors.Is(err, errOverwritten) { // each round discards one environment
		err = j.prepare()
	}
	if err != nil {
		if errors.As(err, new(*failure)) {
			return err
		}
		return fmt.Errorf("setup cannot run on this host: %w", err)
	}
	return cmp.Or(j.awaitRanks(), j.activate())
}

// restoreClone makes a new clone if that of a failed job was deleted, or became an idle clone, before its hold began.
func (j *job) restoreClone() error {
	if j.use.Clone == "" || exists(j.cloneDir()) {
		return nil
	}
	if found := j.store.builds(j.use.Environment); len(found) > 0 {
		return j.ownClone(found[0])
	}
	return nil
}

// prepare finds or builds the environment, and gives the job what its build has written.
func (j *job) prepare() (err error) {
	if j.files, err = openFiles(j.Files, j.store, j.use.Given); err != nil {
		return err
	}
	defer j.files.close()
	j.files.volumes = j.Volumes
	if j.local, err = j.readLocalPackages(); err != nil {
		return err
	}
	j.want = j.recipe()
	b, err := j.find()
	if b == nil && err == nil {
		b, err = j.findOrBuild()
	}
	if err != nil {
		return err
	}
	if b.Fallback {
		j.warnOfFallback()
	}
	j.omitVolumeProducts(b)
	if err := j.removeOutdated(b); err != nil {
		return err
	}
	given, err := j.files.receive(b.Products, filepath.Join(j.Store, j.use.Environment, projectDir))
	j.use.Given, j.use.UV = given, b.UV || j.Project != ""
	if err == nil {
		err = j.ownClone(b)
	}
	if errors.Is(err, errOverwritten) {
		return cmp.Or(j.discard(b, err), err)
	}
	if err == nil {
		for _, notice := range b.Local.Notices {
			j.say("%s", notice)
		}
		j.use.Ready = j.Lease
	}
	return cmp.Or(err, j.saveUse())
}

// find returns the newest build that fits and claims it, or nil.
func (j *job) find() (*built, error) {
	for _, b := range j.store.builds(j.want.key()) {
		mustRebuild := (j.Rebuild || b.Local.Provisional) && b.Submit != submitID()
		if mustRebuild || len(j.files.changedSince(b)) > 0 || !b.hasPython(j.Store) {
			continue
		}
		if !b.UV && j.Project != "" && j.needsUV() {
			continue
		}
		err := j.claim(b.name, func() error {
			_, err := j.store.root.Lstat(path.Join(b.name, builtFile))
			return err
		})
		if !errors.Is(err, fs.ErrNotExist) { // else the agent has just deleted it
			return b, err
		}
	}
	return nil, nil
}

// claim keeps the agent from deleting an environment, if ensure succeeds.
func (j *job) claim(name string, ensure func() error) error {
	unlock, err := j.store.lock(unix.LOCK_SH)
	if err != nil {
		return err
	}
	defer unlock()
	if err := ensure(); err != nil {
		return err
	}
	j.store.touch(name)
	j.use.Environment, j.use.Ready = name, 0
	return j.saveUse()
}

// findOrBuild waits for its turn, and builds unless another job has done so meanwhile.
func (j *job) findOrBuild() (*built, error) {
	turn, err := j.awaitTurn()
	if err != nil {
		return nil, err
	}
	defer func() { _ = turn.Close() }()
	if b, err := j.find(); b != nil || err != nil {
		return b, err
	}
	if err := j.repeatFailure(); err != nil {
		return nil, err
	}
	name, base := randomName(j.want.key()), j.base()
	if base != nil {
		j.use.Base = base.name
	}
	if err := j.claim(name, func() error { return j.store.root.Mkdir(name, 0o700) }); err != nil {
		return nil, err
	}
	return j.build(filepath.Join(j.Store, name), base)
}

// awaitTurn returns the locked file that lets this job build. The kernel releases it if the job is stopped.
func (j *job) awaitTurn() (*os.File, error) {
	name := j.want.key() + lockSuffix
	f, err := j.store.open(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	var builder string
	var said time.Time
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			_ = f.Truncate(0) // the name is only for messages
			_, _ = f.WriteString(os.Getenv(jobIDEnv))
			return f, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return nil, errors.Join(err, f.Close())
		}
		time.Sleep(lockPoll)
		if now, _ := j.store.read(name); len(now) > 0 && (string(now) != builder || time.Since(said) > remindEvery) {
			builder, said = string(now), time.Now()
			j.say("waiting for job %s to build the environment; see: rc logs -f %[1]s", builder)
		}
	}
}

// The variables of a job that Main reads.
const (
	jobIDEnv = "RC_JOB_ID"
	// attemptEnv counts from 1.
	attemptEnv = "RC_ATTEMPT"
	// submitEnv has the ID of the array, or else that of the job.
	submitEnv = "RC_ARRAY_ID"
)

func submitID() string { return os.Getenv(submitEnv) }

// exec replaces this process with the program of the job.
func (j *job) exec(command []string) error {
	program := command[0]
	if !strings.Contains(program, "/") {
		found, err := exec.LookPath(program)
		if errors.Is(err, exec.ErrDot) { // the user has chosen the PATH
			err = nil
		}
		program = cmp.Or(found, j.Fallback)
		if err != nil && j.Fallback == "" {
			advice := cmp.Or(script.StartAdvice(command[0], "."), "install it with --setup, or give its path")
			return &failure{exitNotFound, command[0] + ": command not found in the environment or in PATH; " + advice}
		}
	}
	err := syscall.Exec(program, command, os.Environ())
	advice := ""
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &failure{exitNotFound, command[0] + ": no such program, or its #! interpreter does not exist"}
	case errors.Is(err, fs.ErrPermission):
		advice = "; make it executable with chmod +x"
	case errors.Is(err, unix.ENOEXEC):
		advice = "; it needs a first line like #!/bin/sh, or was built for another architecture"
	}
	if other := script.StartAdvice(program, "."); advice != "" && other != "" {
		advice += ", or " + other
	}
	return &failure{exitNotStarted, fmt.Sprintf("cannot run %s: %v%s", command[0], err, advice)}
}
