package runner

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/jobenv/jaxalloc"
	"rcd/internal/jobenv/lastline"
	"rcd/internal/jobenv/script"
	"rcd/model"
)

// RunScript is the program of a job of sbatch. On the first host, it runs the script.
func (c *Process) RunScript(ctx context.Context) error {
	host := variablesOf(c.Environ)
	if host[PayloadEnv] == "" || host["RC_JOB_ID"] == "" {
		return errors.New("this command runs only in a job; submit a script with rc sbatch")
	}
	c.Name = "sbatch" // for messages
	b, err := decodeBatch(host[PayloadEnv])
	if err != nil {
		return err
	}
	if b.Attached {
		c.Name = "srun"
	}
	if host[model.GraceSignalEnv] != "" {
		if err := c.becomeRecipient(); err != nil {
			return err
		}
	}
	if host.number("NODE_RANK") > 0 {
		return keepLease(ctx, host, b.Container)
	}
	start := time.Now()
	hosts, err := hostsOfJob(ctx, host)
	if err != nil {
		return err
	}
	if copied, err := os.Getwd(); b.Synced && err == nil {
		b.SubmitDir = copied // scripts change to it
	}
	env := b.environment(host, hosts)
	limit, known := timeLimit(ctx, host["RC_JOB_ID"])
	env.setTimes(start, limit, known)
	if env["PWD"], err = b.enterDir(hosts[0]); err != nil {
		return err
	}
	jaxalloc.FollowScripts(env, []string{"sh", "-c", script.WithoutComments(string(b.Script))}, ".", filepath.Clean)
	if b.Umask != nil && host["USER"] == b.User { // with the mask 077, another account would hide the output
		const sharedWrite = 0o022 // the host decides these bits; see model.Umask.InAccount
		syscall.Umask(*b.Umask | syscall.Umask(0o077)&sharedWrite)
	}
	if b.Terminal {
		return c.becomeTerminalTask(b, env)
	}
	status, err := c.runScript(ctx, b, env)
	if err != nil {
		return err
	}
	return exitLike(status)
}

// enterDir changes to the directory of the script, and returns its absolute path.
func (b *Batch) enterDir(host string) (string, error) {
	err := os.Chdir(cmp.Or(b.Dir, "."))
	switch {
	case errors.Is(err, fs.ErrNotExist) && b.Synced:
		return "", fmt.Errorf("directory %s was not uploaded by --sync; choose another one with --chdir", b.Dir)
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("directory %s does not exist on host %s; send your files with sbatch --sync DIR, or choose a directory on the host with --chdir", b.Dir, host)
	case err != nil:
		return "", fmt.Errorf("the job runs as user %d on host %s, and cannot enter %s: %w; send your files with sbatch --sync DIR, or choose another directory with --chdir",
			os.Getuid(), host, b.Dir, errors.Unwrap(err))
	case filepath.IsAbs(b.Dir):
		return b.Dir, nil // with its links
	}
	return os.Getwd()
}

// runScript returns when the script has ended, its output is written, and its temporary files are removed.
func (c *Process) runScript(ctx context.Context, b *Batch, env variables) (syscall.WaitStatus, error) {
	secrets := b.secrets()
	output, err := c.openScriptOutput(b, env, secrets)
	if err != nil {
		return 0, err
	}
	r := &scriptRun{Batch: b, output: output, env: env, stopFile: env[model.StopFileEnv], warnings: make(chan os.Signal, 1), stops: make(chan os.Signal, 1)}
	if dir, file := c.Getenv(lastline.DirEnv), output.stderr.file; dir != "" && file != nil {
		_ = lastline.Request(dir, env["RC_JOB_ID"], file.Name()) // otherwise only the state of the job has the cause
	}
	defer output.close()
	defer r.writeEndLine()
	defer output.finish()
	// These last until the exit, so that a late signal does not replace the result of the script.
	signal.Notify(r.warnings, syscall.SIGUSR1)
	signal.Notify(r.stops, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT) // an image can choose the signal for its stop
	dir, err := newPrivateDir(b.Script)
	if err != nil {
		return 0, err
	}
	defer dir.remove()
	if err := setTempDir(env, dir, c.Getenv("TMPDIR"), systemTempDir); err != nil {
		return 0, err
	}
	env["PATH"] = dir.bin() + ":" + cmp.Or(env["PATH"], DefaultPath)
	env[batchSocketEnv] = filepath.Join(dir.path, "socket")
	stdout, stderr := c.Stdout, c.Stderr
	if b.Attached { // the output of the job is that of srun, which does not repeat the files of --output
		stdout, stderr = io.Discard, io.Discard
	}
	if r.steps, err = listenBatch(env[batchSocketEnv], stdout, stderr, secrets); err != nil {
		return 0, err
	}
	defer r.steps.close()
	env[cancelSocketEnv] = filepath.Join(dir.path, "cancel")
	if r.cancels, err = listenCancel(ctx, env[cancelSocketEnv]); err != nil {
		return 0, err
	}
	if b.Attached {
		r.script = c.stepCommand(b, dir, env)
	} else if r.script, err = b.command(dir, env); err != nil {
		return 0, err
	}
	r.script.Stdout, r.script.Stderr = output.stdout.write, output.stderr.write
	shieldChildren()
	if err := r.script.Start(); err != nil {
		inFile := Process{Name: c.Name, Stderr: output.stderr.write}
		return 0, inFile.reportInterpreter(err, r.script.Path, env["SLURMD_NODENAME"], b.Container)
	}
	output.release()
	return r.supervise(), nil
}

// reportInterpreter prints why a script did not start. As in Slurm, the exit code is the number of the error.
func (c *Process) reportInterpreter(err error, interpreter, host string, container bool) error {
	place := "on host " + host
	if container {
		place = "in the image"
	}
	number, _ := errors.AsType[syscall.Errno](err)
	c.Logf("error: cannot run the interpreter %q %s: %v; install it, or change the first line of the script", interpreter, place, cmp.Or(errors.Unwrap(err), err))
	return failure.Exit(max(number, 1))
}

// command returns the command of the script in dir. It starts the interpreter as the kernel would,
// because dir may be mounted with noexec.
func (b *Batch) command(dir *privateDir, env variables) (*exec.Cmd, error) {
	line, _, _ := bytes.Cut(bytes.TrimPrefix(b.Script, []byte("#!")), []byte("\n"))
	args := []string{strings.Trim(string(line), " \t")}
	if i := strings.IndexAny(args[0], " \t"); i >= 0 {
		args = []string{args[0][:i], strings.TrimLeft(args[0][i:], " \t")}
	}
	if regexp.MustCompile(`bash\s(.*\s)?(--login|-[a-zA-Z]*l)`).Match(line) {
		if err := keepLinksAfterProfile(dir, env); err != nil {
			return nil, fmt.Errorf("store the script: %w; ask an operator to check /tmp on the host", err)
		}
	}
	args = append(append(args, dir.script()), b.arguments()...)
	return &exec.Cmd{Path: args[0], Args: args, Env: env.pairs(), SysProcAttr: &syscall.SysProcAttr{Setsid: true}}, nil
}

// keepLinksAfterProfile repairs PATH for a login shell, whose /etc/profile replaces it. bash reads BASH_ENV
// after that file.
func keepLinksAfterProfile(dir *privateDir, env variables) error {
	quote := func(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
	text := "PATH=" + quote(dir.bin()) + ":$PATH\nunset BASH_ENV\n"
	if own := env["BASH_ENV"]; own != "" {
		text += "export BASH_ENV=" + quote(own) + "\nif [ -r \"$BASH_ENV\" ]; then . \"$BASH_ENV\"; fi\n"
	}
	env["BASH_ENV"] = filepath.Join(dir.path, "bash_env")
	return os.WriteFile(env["BASH_ENV"], []byte(text), 0o600)
}
