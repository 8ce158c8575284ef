package runner

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/auth/mask"
)

// scriptOutput copies the output of a script to its files and to the output of the job.
type scriptOutput struct {
	// stdout and stderr are the same if they have the same file, which keeps the order of their lines.
	stdout, stderr *scriptStream
	copied         chan struct{} // closed when no process has the pipes any more, or after finish
}

// scriptStream is one pipe of a script.
type scriptStream struct {
	read, write *os.File
	log         *logWriter
	file        *os.File // nil: none
	report      func(format string, args ...any)

	mu     sync.Mutex // guards writes to file, and these fields
	failed bool       // a write to file
	inLine bool       // the last line of file has no end
}

// openScriptOutput opens the files and starts to copy. As in Slurm, a script does not run without a file that
// an option names. It does without the default one, which an account of rc can rarely create.
func (c *Process) openScriptOutput(b *Batch, env variables, secrets *mask.Set) (*scriptOutput, error) {
	usual := defaultOutput(env["SLURM_ARRAY_TASK_ID"] != "")
	var failed error
	open := func(pattern string, log io.Writer) *scriptStream {
		if b.Attached {
			return &scriptStream{log: newLogWriter(log, secrets), report: c.Logf}
		}
		path := patternValuesOf(env.get).expand(cmp.Or(pattern, usual))
		// The default name is predictable, so a cloned repository could redirect it to any file.
		if _, err := os.Readlink(path); pattern == "" && err == nil {
			c.Logf("error: %q is a symbolic link; the output is only in rc logs %s", path, env["RC_JOB_ID"])
			return &scriptStream{log: newLogWriter(log, secrets), report: c.Logf}
		}
		file, err := openOutput(path, env["SLURM_OPEN_MODE"] == "a")
		if pattern != "" {
			failed = cmp.Or(failed, err)
		} else if err != nil {
			c.Logf("error: %v; the output is only in rc logs %s", err, env["RC_JOB_ID"])
		}
		if sameFile(file, c.Stdout) || sameFile(file, c.Stderr) { // such as /dev/stdout, where it would show secrets
			_ = file.Close()
			file = nil
		}
		return &scriptStream{log: newLogWriter(log, secrets), file: file, report: c.Logf}
	}
	o := &scriptOutput{stdout: open(b.Output, c.Stdout), copied: make(chan struct{})}
	o.stderr = o.stdout
	separateErrorFile := b.Error != "" && b.Error != b.Output
	if b.Attached || separateErrorFile {
		if own := open(b.Error, c.Stderr); sameFile(own.file, o.stdout.file) {
			_ = own.file.Close()
		} else {
			o.stderr = own
		}
	}
	if failed != nil {
		o.close()
		return nil, fmt.Errorf("the script did not run, because the account %s on host %s cannot write its output: %w; "+
			"choose another file with --output or --error, use --output=/dev/null and rc logs, or send your files with sbatch --sync DIR",
			cmp.Or(c.Getenv("USER"), strconv.Itoa(os.Getuid())), env["SLURMD_NODENAME"], failed)
	}
	var copying sync.WaitGroup
	for _, s := range o.streams() {
		var err error
		if s.read, s.write, err = os.Pipe(); err != nil {
			return nil, err
		}
		copying.Go(s.copy)
	}
	go func() { copying.Wait(); close(o.copied) }()
	return o, nil
}

func (o *scriptOutput) streams() []*scriptStream {
	if o.stdout == o.stderr {
		return []*scriptStream{o.stdout}
	}
	return []*scriptStream{o.stdout, o.stderr}
}

// release closes the ends to which this process could write.
func (o *scriptOutput) release() {
	for _, s := range o.streams() {
		_ = s.write.Close()
	}
}

// finish copies what the pipes contain now.
func (o *scriptOutput) finish() {
	o.release()
	for _, s := range o.streams() {
		_ = s.read.SetReadDeadline(time.Now())
	}
	<-o.copied
}

// close closes the files, after finish.
func (o *scriptOutput) close() {
	for _, s := range o.streams() {
		if s.file != nil {
			s.check(s.file.Close()) // NFS reports a full disk only now
		}
	}
}

// copyPipe copies a pipe and closes it. After its deadline, it copies only what the pipe contains then.
func copyPipe(to io.Writer, pipe *os.File) {
	_, err := io.Copy(to, pipe)
	if errors.Is(err, os.ErrDeadlineExceeded) && pipe.SetReadDeadline(time.Time{}) == nil {
		rest, _ := unix.IoctlGetInt(int(pipe.Fd()), unix.TIOCINQ)
		_, _ = io.CopyN(to, pipe, int64(rest))
	}
	_ = pipe.Close()
}

func (s *scriptStream) copy() {
	copyPipe(&maskedWriter{to: s}, s.read)
	s.log.end()
}

// Write never fails, so that the script continues, and the other copy stays complete.
func (s *scriptStream) Write(p []byte) (int, error) {
	s.mu.Lock()
	s.writeFile(p)
	s.mu.Unlock()
	_, _ = s.log.Write(p)
	return len(p), nil
}

// addLine writes a line of its own to the file, but not to rc logs.
func (s *scriptStream) addLine(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inLine {
		line = "\n" + line
	}
	s.writeFile([]byte(line + "\n"))
}

func (s *scriptStream) writeFile(p []byte) {
	if s.file != nil && len(p) > 0 {
		_, err := s.file.Write(p)
		s.check(err)
		s.inLine = p[len(p)-1] != '\n'
	}
}

// check reports the first failure of the file.
func (s *scriptStream) check(err error) {
	if err != nil && !s.failed {
		s.failed = true
		s.report("error: %v; the file is incomplete, but rc logs has all output", err)
	}
}
