package rig

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"rcd/model"
	"rcd/wire"
)

// Command returns the process that a host starts for a job. The host connects its streams.
type Command func(wire.StartJob) (*exec.Cmd, error)

// InHome runs jobs in the directory home, and copies with copier, which stands for "rcd copy". As
// with an agent, a job with files and the copies for it start in a directory of that job.
func InHome(home string, copier ...string) Command {
	return func(start wire.StartJob) (*exec.Cmd, error) {
		argv, owner := start.Command, start.Job
		if start.Kind == model.KindCopy {
			argv, owner = copier, start.Of
		}
		cmd := exec.Command(argv[0], argv[1:]...)
		cmd.Dir, cmd.Env = home, []string{"HOME=" + home, "PATH=" + os.Getenv("PATH")}
		if start.Files {
			cmd.Dir = filepath.Join(home, model.JobID(owner))
		}
		return cmd, os.MkdirAll(cmd.Dir, 0o700)
	}
}

// process is the process of a job. The mutex of the host guards its fields.
type process struct {
	pid     int            // also of its process group
	killed  *model.Outcome // replaces the outcome of its exit
	pending []byte         // input that has arrived and is not written to the process yet
	eof     bool           // no input follows pending
}

// kill ends the process and its children.
func (p *process) kill() { _ = syscall.Kill(-p.pid, syscall.SIGKILL) }

// startProcess starts the process of a job, and ends the job when it exits. The caller holds mu.
func (h *Host) startProcess(j *hostJob) error {
	cmd, err := h.command(j.start)
	if err != nil {
		return err
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Stdout, cmd.Stderr = printer{h, j, wire.StreamStdout}, printer{h, j, wire.StreamStderr}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	j.process = &process{pid: cmd.Process.Pid, eof: j.start.Stdio != model.StdioPipe}
	h.processes.Go(func() { h.feed(j, stdin) })
	h.processes.Go(func() {
		_ = cmd.Wait() // the exit code has the result
		h.mu.Lock()
		defer h.mu.Unlock()
		outcome := model.Outcome{End: model.EndExited}
		if j.process.killed != nil {
			outcome = *j.process.killed
		} else {
			outcome.ExitCode = new(int32(cmd.ProcessState.ExitCode()))
		}
		j.end(outcome)
		h.notify()
	})
	return nil
}

// feed writes the input of a job to its process, until one of them ends.
func (h *Host) feed(j *hostJob, stdin io.WriteCloser) {
	defer func() { _ = stdin.Close() }()
	for {
		h.mu.Lock()
		pending, over, grown := j.process.pending, j.process.eof || j.outcome != nil, j.grown
		h.mu.Unlock()
		if len(pending) == 0 {
			if over {
				return
			}
			<-grown
			continue
		}
		if _, err := stdin.Write(pending); err != nil {
			return
		}
		h.mu.Lock()
		j.process.pending = j.process.pending[len(pending):]
		j.wake()
		h.mu.Unlock()
	}
}

// printer appends to one stream of the output of a job.
type printer struct {
	host   *Host
	job    *hostJob
	stream wire.Stream
}

func (p printer) Write(data []byte) (int, error) {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	j := p.job
	if stream, _ := j.streamAt(len(j.output)); stream != p.stream {
		j.switches = append(j.switches, len(j.output))
	}
	j.output = append(j.output, data...)
	j.wake()
	return len(data), nil
}

// streamAt returns the stream of the output at an offset, and the offset at which that stream ends.
func (j *hostJob) streamAt(offset int) (stream wire.Stream, end int) {
	stream, other := wire.StreamStdout, wire.StreamStderr
	for _, at := range j.switches {
		if at > offset {
			return stream, at
		}
		stream, other = other, stream
	}
	return stream, len(j.output)
}
