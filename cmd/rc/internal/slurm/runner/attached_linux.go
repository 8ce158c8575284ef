package runner

import (
	"cmp"
	"errors"
	"io/fs"
	"os/exec"
	"path/filepath"
	"syscall"

	"rcd/cmd/rc/internal/cli/failure"
)

// stepCommand returns the srun that takes the place of the script in the job of an srun.
func (c *Process) stepCommand(b *Batch, dir *privateDir, env variables) *exec.Cmd {
	return &exec.Cmd{
		Path: filepath.Join(dir.bin(), "srun"), Args: append([]string{"srun"}, b.arguments()...), Env: env.pairs(),
		Stdin: c.Stdin, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
}

// becomeTerminalTask replaces this process by task 0, which then has the terminal and the signals of the job as a
// command of rc run --tty does. It returns only if that fails.
func (c *Process) becomeTerminalTask(b *Batch, env variables) error {
	command := b.AttachedCommand()
	if len(command) == 0 {
		return errors.New("the job has no command; submit it with srun")
	}
	dir, err := newPrivateDir(nil)
	if err != nil {
		return err
	}
	defer dir.remove() // otherwise it ends with the lease or the container
	if err := setTempDir(env, dir, c.Getenv("TMPDIR"), systemTempDir); err != nil {
		return err
	}
	env["PATH"] = dir.bin() + ":" + cmp.Or(env["PATH"], DefaultPath)
	env["SLURM_STEP_ID"], env["SLURM_STEPID"] = "0", "0"
	env["SLURM_NTASKS"] = cmp.Or(env["SLURM_NTASKS"], "1")
	env["SLURM_NPROCS"] = env["SLURM_NTASKS"]
	task := &exec.Cmd{Path: findProgram(command[0], env["PATH"]), Args: command}
	err = syscall.Exec(task.Path, task.Args, env.pairs())
	c.Logf("error: %s", explainStart(&fs.PathError{Op: "fork/exec", Path: task.Path, Err: err}, task))
	number, _ := errors.AsType[syscall.Errno](err)
	return failure.Exit(max(number, 1))
}
