package shim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// The main process of a job with an image is the client of the container engine, which runs as the user
// of the shim. It forwards the standard streams of the program in the container.

// statePause is the pause between two questions to the engine whether the program runs.
const statePause = 20 * time.Millisecond

// startContainer starts the main process of a job in a container: it downloads the image, creates the
// container, and starts the client. It returns when the program in the container runs. If that does not
// happen in time, or a kill arrives first, it returns the result of the job.
func (s *supervisor) startContainer(writer *spool.Writer) (job launched, failed *Result) {
	debug.SetGCPercent(gcPercent) // a download can take long
	c := *s.order.Spec.Container
	c.Engine.Env = append(s.order.marks(), c.Engine.Env...) // so that an agent finds its programs if this process dies
	ctx, cancel := context.WithTimeout(context.Background(), c.ImageTimeout)
	defer cancel()
	defer c.Unstage()
	created := make(chan error, 1)
	go func() { created <- s.createContainer(ctx, c, writer) }()
	for waiting := true; waiting; {
		select {
		case err := <-created:
			if waiting = false; err != nil {
				failed = s.containerFailed(s.explainVolume(writer, err))
			}
		case kill := <-s.kills:
			cancel()
			<-created
			waiting, failed = false, s.killedEarly(kill)
		case order := <-s.limits:
			s.moveLimit(order)
		}
	}
	if failed == nil { // a volume sync may have begun during the image download
		failed = s.awaitSyncs(writer, func() {})
	}
	mayRun := failed == nil
	if failed == nil {
		if job, failed = s.launchJob(writer); failed == nil {
			failed, mayRun = s.awaitProgram(ctx, c, job)
		}
	}
	if failed == nil {
		s.checkContainerShare(writer)
		return job, nil
	}
	if err := c.Remove(context.Background()); err != nil && mayRun {
		failed.Faults, failed.Refusal = append(failed.Faults, swept{problem: clip(err.Error())}.faults()...), model.RefusalNone
	} else if err != nil {
		s.log.Warn("failed to remove a container that has never run", "err", err)
	}
	s.adviseOnContainer(writer, *failed)
	return launched{}, failed
}

// adviseOnContainer adds a line to the output of a job that would not have failed in the directory of its image,
// without a directory of the host, with the PATH of its image, or with an rc on the host.
func (s *supervisor) adviseOnContainer(writer *spool.Writer, r Result) {
	failed := r.End == model.EndExited && r.ExitCode != nil && *r.ExitCode != 0 || r.ProgramMissing
	if !failed || len(r.Faults) > 0 {
		return
	}
	advice := cmp.Or(s.order.Spec.rcAdvice(r), s.directoryAdvice())
	if advice == "" {
		advice = cmp.Or(s.hiddenAdvice(r), s.order.Spec.pathAdvice(r))
	}
	if advice != "" {
		output := &earlyOutput{writer: writer, board: s.board, terminal: s.order.Spec.Stdio == model.StdioTTY}
		_, _ = io.WriteString(output, "rc: "+textfmt.Line(advice)+"\n")
	}
}

// createContainer downloads the image of the job and creates its container. The job gets its home and
// working directory and its mounts, as far as its user has access to them.
func (s *supervisor) createContainer(ctx context.Context, c container.Container, writer *spool.Writer) error {
	f := finder{Spec: s.order.Spec, waitFor: func(string) {}, fork: syscall.ForkExec}
	var mounts []container.Mount
	var volumes []openVolume
	var notice string
	var cwd *cwdOfImage
	err := proc.Respond("a directory of the job", launchTimeout, ctx.Done(), func() error {
		return f.User.Do(func() (err error) {
			if volumes, err = f.openVolumes(); err != nil {
				closeVolumes(volumes)
				return err
			}
			if notice, cwd, err = f.findInContainer(); err == nil {
				mounts, err = f.mounts()
			}
			if err != nil {
				closeVolumes(volumes)
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	defer closeVolumes(volumes)
	defer func() {
		for _, m := range mounts {
			_ = m.Dir.Close()
		}
	}()
	output := &earlyOutput{writer: writer, board: s.board, terminal: f.Stdio == model.StdioTTY}
	_, _ = io.WriteString(output, notice)
	image, err := f.pull(ctx, c, output)
	if err != nil && ctx.Err() != nil {
		return engineError{err}
	} else if err != nil {
		return err
	}
	if len(f.Command) == 0 && f.Entrypoint == "" && len(image.Command(nil)) == 0 {
		return fmt.Errorf("image %s has no default command; submit the job with a command", f.Image)
	}
	in := &setting{image: image, dir: f.Cwd}
	for _, m := range mounts {
		in.mounts = append(in.mounts, m.Target)
	}
	if err := in.enter(ctx, c, s.order.Spec, cwd); err != nil {
		return err
	}
	p := s.program()
	p.Image, p.Dir, p.Mounts, p.Env, p.Resources = image.ID, in.dir, mounts, f.Env, s.placeContainer(ctx, c)
	p.AsUser = f.User.Do
	var opened []container.Mount
	err = proc.Respond("the project's path", launchTimeout, ctx.Done(), func() (err error) {
		var roots []string
		roots, notice, err = s.addMirror(&p, in)
		if opened = p.Mounts; err != nil {
			return err
		}
		return s.addVolumes(&p, in, volumes, roots)
	})
	if errors.Is(err, proc.ErrNoResponse) {
		return err
	}
	mounts = opened
	_, _ = io.WriteString(output, notice)
	if err != nil {
		return err
	}
	f.mountRC(&p, image)
	if f.Environment != nil {
		f.Environment.enterContainer(&p, image)
	}
	if err := f.umaskInContainer(&p, image, isStatic()); err != nil {
		return err
	}
	preferCachesOfImage(p.Env, image)
	followImageForJAX(p.Env, image)
	followImageForPyTorch(p.Env, image)
	if len(c.GPUs) > 0 {
		avoidNUMACalls(p.Env, image)
	}
	delete(p.Env, proc.JobIDName) // of the job that has submitted this one
	for _, mark := range s.order.marks() {
		name, value, _ := strings.Cut(mark, "=")
		p.Env[name] = value
	}
	if err = c.Create(ctx, p, s.dir); err != nil && !errors.Is(err, container.ErrEnvironment) {
		err = s.engineFailed(image, startError(s.order.Spec, err))
	}
	if err == nil {
		s.recordImage(in)
	}
	return err
}

// addMirror adds the mounts for a job's mirrored project and home directory, if any, to a
// container. It returns the paths at which the job directory appears in the container, and any
// warnings for the job's log.
func (s *supervisor) addMirror(p *container.Program, in *setting) (roots []string, notice string, err error) {
	spec := s.order.Spec
	roots = []string{spec.Directory}
	if spec.Project == nil {
		return roots, "", nil
	}
	home, refusal := spec.addHome(p, in)
	notice = spec.homeNotice(refusal)
	s.recordNeighbors(home)
	point, refusal := spec.addProject(p, in)
	s.mount.Store(point)
	if refusal == nil {
		return append(roots, spec.Project.Path), notice, nil
	}
	if err := spec.requirePath(refusal); err != nil {
		return nil, notice, err
	}
	return roots, notice + spec.pathNotice(refusal), nil
}

// avoidNUMACalls makes NCCL share memory through /dev/shm, unless the job or its image chooses otherwise. Its
// default from 2.24 on needs system calls that containers lack, and it notices that only from 2.26.5 on.
func avoidNUMACalls(env map[string]string, image container.Image) {
	const name = "NCCL_CUMEM_HOST_ENABLE"
	inImage := slices.ContainsFunc(image.Env, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
	if _, own := env[name]; !own && !inImage {
		env[name] = "0"
	}
}

// containerFailed returns the result of a job whose container could not start. The host may still be able
// to run other jobs.
func (s *supervisor) containerFailed(err error) *Result {
	if errors.Is(err, proc.ErrNoResponse) {
		return new(s.unresponsive(err))
	}
	result := startFailed(s.dir, s.order.Spec.OutputStart, err)
	result.OnlyThisJob = true
	return &result
}

// program returns what runs in the container of the job, without its image, directories and environment.
func (s *supervisor) program() container.Program {
	spec := s.order.Spec
	p := container.Program{Input: spec.Stdio != model.StdioLogs, TTY: spec.Stdio == model.StdioTTY}
	p.Command, p.NoEntrypoint = spec.commandInImage()
	p.Options = spec.ContainerOptions
	p.InheritLimits()
	if u := spec.User; u != nil {
		p.User = container.User{UID: u.UID, GID: u.GID, Groups: u.Groups}
		return p
	}
	p.User = container.User{UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
	groups, _ := os.Getgroups()
	for _, g := range groups {
		p.User.Groups = append(p.User.Groups, uint32(g))
	}
	return p
}

// mounts opens the directories that the container gets.
func (f *finder) mounts() (all []container.Mount, err error) {
	add := func(path string, readOnly bool) error {
		m, err := openMount(path, readOnly)
		if err != nil {
			return err
		}
		// A directory below another one is there already. Root, and so the engine, may have no access to it
		// by its path.
		for _, other := range all {
			if other.ReadOnly == readOnly && other.Path() == other.Target && m.Path() == m.Target && slashpath.Within(m.Target, other.Target) {
				return m.Dir.Close()
			}
		}
		all = append(all, m)
		return nil
	}
	defer func() {
		if err != nil {
			for _, m := range all {
				_ = m.Dir.Close()
			}
		}
	}()
	if f.Home != "" && f.Home != "/" && f.enter(f.Home) == nil {
		if err := add(f.Home, false); err != nil {
			return nil, err
		}
	}
	if f.Directory != "" { // Cwd may be below it, or elsewhere
		if err := add(f.Directory, false); err != nil {
			return nil, err
		}
	}
	if f.Environment != nil {
		if err := add(f.Environment.Plan.Store, false); err != nil {
			return nil, err
		}
	}
	if f.Project != nil && f.Project.Zones != "" { // few images have them
		if err := add(f.Project.Zones, true); err != nil {
			return nil, err
		}
	}
	if f.Stop.File != "" {
		if err := add(filepath.Dir(f.Stop.File), true); err != nil {
			return nil, err
		}
	}
	if _, inVolume := f.volumeSource(f.Cwd); f.Cwd != "/" && !inVolume {
		if err := add(f.Cwd, false); err != nil {
			return nil, err
		}
	}
	for _, text := range f.Mounts {
		path, readOnly, err := model.ParseMount(text)
		if err == nil {
			err = add(path, readOnly)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, dir := range f.tempDirs() {
		if err := add(dir, false); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// openMount opens a directory with the permissions of the calling thread, which must be able to use it.
func openMount(path string, readOnly bool) (container.Mount, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err == nil {
		if err = unix.Faccessat(fd, ".", unix.X_OK, unix.AT_EACCESS); err != nil {
			_ = unix.Close(fd)
		}
	}
	switch {
	case errors.Is(err, unix.EACCES):
		return container.Mount{}, fmt.Errorf("directory %s: %w for user %d that the job runs as; choose another directory", path, err, unix.Geteuid())
	case errors.Is(err, unix.ENOTDIR):
		return container.Mount{}, fmt.Errorf("%s is not a directory; a container can get only directories", path)
	case err != nil:
		return container.Mount{}, markMissing(fmt.Errorf("directory %s: %w; choose a directory that exists on the host", path, err))
	}
	return container.Mount{Dir: os.NewFile(uintptr(fd), path), Target: path, ReadOnly: readOnly}, nil
}

// earlyOutput adds messages to the output of a job while its program does not run.
type earlyOutput struct {
	writer   *spool.Writer
	board    *board
	terminal bool
}

func (o *earlyOutput) Write(p []byte) (int, error) {
	stream, text := spool.Stderr, p
	if o.terminal {
		stream, text = spool.Stdout, bytes.ReplaceAll(p, []byte("\n"), []byte("\r\n"))
	}
	_ = o.writer.Append(stream, text) // a failure shows as a gap
	o.board.grow(o.writer.Length())
	return len(p), nil
}

// awaitProgram waits until the program in the container runs or has ended. If it cannot run, it returns
// the result of the job, and whether the engine may have started the program nevertheless.
func (s *supervisor) awaitProgram(ctx context.Context, c container.Container, job launched) (failed *Result, mayRun bool) {
	fail := func(err error) *Result {
		_ = endChild(job.id.PID)
		job.closeOurs()
		return s.containerFailed(err)
	}
	first, finish := 0, s.gatherContainer()
	defer func() { finish(first) }()
	for {
		clientEnded := !proc.Alive(job.id) // before the question, so that the state is final
		state, err := c.State(ctx)
		switch {
		case err == nil && !state.StartedAt.IsZero():
			first, s.containerPID, s.containerStarted = state.Pid, state.Pid, time.Now()
			return nil, true
		case ctx.Err() != nil:
			return fail(hostError{fmt.Errorf("%s has not started the container within %v", c.Engine.Name(), c.ImageTimeout)}), true
		case clientEnded && err != nil:
			return fail(hostError{err}), true // it may have run, so it must not start elsewhere
		case clientEnded:
			if state.Error == "" { // Podman does not store it
				state.Error = job.message()
			}
			return fail(s.notStarted(state)), false
		}
		select {
		case kill := <-s.kills: // the job is killed like any other
			go func() { s.kills <- kill }()
			return nil, true
		case order := <-s.limits:
			s.moveLimit(order)
		case <-time.After(statePause):
		}
	}
}

// message returns the last message of a client that has ended, or "".
func (s *streams) message() string {
	fd, text := s.stderr, make([]byte, pumpChunk) // all of it: a value that is cut could not be masked
	if fd < 0 {
		fd = s.stdout // of a terminal
	}
	_ = unix.SetNonblock(fd, true)
	n, _ := unix.Read(fd, text)
	return container.LastMessage(string(text[:max(n, 0)]))
}

// The exit codes of an engine for a program that cannot be run, and for one that the image does not have.
const (
	notExecutable = 126
	notFound      = 127
)

// notStarted returns why the engine has not started the container.
func (s *supervisor) notStarted(state container.State) error {
	spec := s.order.Spec
	reason := cmp.Or(state.Error, "the engine has not started it")
	// Other containers start with the engine's init process, so a file that is missing then is one of the host.
	if spec.Container.Inside != "" {
		switch err := fmt.Errorf("image %s: %s", spec.Image, spec.hideVariables(reason)); state.ExitCode {
		case notFound:
			return programMissing{err}
		case notExecutable:
			return err
		}
	}
	return s.engineFailed(s.setting.image, startError(spec, errors.New(reason)))
}

// startError returns the error of a container that the engine has not created or started, with the remedy if it is known.
func startError(spec Spec, err error) error {
	remedy := spec.Container.Engine.KnownRemedy(err.Error())
	err = rewordedError{spec.hideVariables(err.Error()), err}
	if remedy != "" {
		return fmt.Errorf("image %s: %w; on the host, %s", spec.Image, err, remedy)
	}
	return fmt.Errorf("image %s: %w", spec.Image, err)
}

// client returns the specification of the main process: that of the job, or the client of its container.
func (s *supervisor) client() Spec {
	spec := s.order.Spec
	if spec.Container == nil {
		if e := spec.Environment; e != nil {
			e.enter(&spec)
		}
		return spec
	}
	spec.Command = spec.Container.Client(s.program())
	spec.User, spec.Cwd, spec.ClientCwd, spec.ClientVenv, spec.Home = nil, "/", "", "", ""
	spec.Volumes = nil
	spec.Env = map[string]string{}
	for _, entry := range spec.Container.Engine.Env {
		name, value, _ := strings.Cut(entry, "=")
		spec.Env[name] = value
	}
	return spec
}

// sweepContainer ends the program in the container, and removes the container when its client has read
// the output. It also kills all processes with the marks of the job, so that the device is free even if
// the engine does not respond.
func (s *supervisor) sweepContainer(root proc.ID, r *reaper, grace time.Duration) swept {
	c, ctx := *s.order.Spec.Container, context.Background()
	var program *container.State
	if c.Stop(ctx, grace) == nil {
		grace = 0
		for deadline := time.Now().Add(exitTimeout); proc.Alive(root) && time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		}
		if state, err := c.State(ctx); err == nil && !state.StartedAt.IsZero() {
			program = &state
		}
	}
	sw := s.sweepProcesses(root, r, grace)
	sw.program, sw.left = program, nil // the client is no process of the job
	if err := c.Remove(ctx); err != nil && sw.problem == "" {
		sw.problem = clip(err.Error())
	}
	return sw
}

// setProgram sets how the program in the container has ended. The exit code of the client is not used:
// it also reports failures of the engine.
func (r *Result) setProgram(engine string, state *container.State, killed bool) {
	switch {
	case state != nil:
		r.setExitCode(state.ExitCode)
		if state.OOMKilled && state.ExitCode != 0 && !killed {
			r.End = model.EndOutOfMemory
		}
	case !killed:
		r.End, r.Origin, r.Reason = model.EndSupervisorDied, model.OriginHost, engine+" has lost the container, so the exit code is unknown; check "+engine+" on the host"
	}
}

// stopContainer ends the program in the container of a job without its shim. It returns the remaining
// grace period for the processes of the job.
func (h *Handle) stopContainer(ctx context.Context) time.Duration {
	c, grace := h.order.Spec.Container, h.order.Spec.Grace
	h.mu.Lock()
	if h.urgent.Reason != "" {
		grace = 0
	}
	h.mu.Unlock()
	if c == nil || c.Stop(ctx, grace) != nil {
		return grace
	}
	return 0
}

// removeContainer removes the container of a job whose shim is dead.
func (h *Handle) removeContainer(ctx context.Context) error {
	c := h.order.Spec.Container
	if c == nil {
		return nil
	}
	return c.Remove(ctx)
}
