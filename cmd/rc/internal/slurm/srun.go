package slurm

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/slurm/layout"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/internal/auth/jobtoken"
)

// stepRequest is a command line of srun, with the defaults from the variables of the script.
type stepRequest struct {
	runner.Step
	ignored []string // options
}

func (c *Call) srun(ctx context.Context, follow Follower) error {
	table := srunSubset()
	options, command, err := c.parse(table, true)
	switch {
	case err != nil:
		return err
	case len(command) == 0:
		return errors.New("no command was given; write it after the options")
	case slices.Contains(command, ":"):
		return errHeterogeneousStep
	case c.getenv(jobtoken.Env) == "":
		return c.srunOutside(ctx, options, command, follow)
	}
	r, err := readStepRequest(table, options, c.getenv)
	if err != nil {
		return err
	}
	r.Command = command
	if !r.Quiet {
		c.reportIgnored(r.ignored)
	}
	return c.process().RunStep(ctx, &r.Step)
}

// readStepRequest applies the variables that Slurm's srun reads, and then the options.
func readStepRequest(table subset, options []given, getenv func(string) string) (r *stepRequest, err error) {
	r = &stepRequest{}
	if options, r.ignored, err = table.treat(options); err != nil {
		return nil, err
	}
	for _, v := range [][2]string{
		{"SLURM_NNODES", "nodes"}, {"SLURM_JOB_NUM_NODES", "nodes"}, {"SLURM_NPROCS", "ntasks"}, {"SLURM_NTASKS", "ntasks"},
		{"SLURM_NTASKS_PER_NODE", "ntasks-per-node"}, {"SRUN_CPUS_PER_TASK", "cpus-per-task"}, {"SLURM_GPUS_PER_TASK", "gpus-per-task"},
		{"SLURM_NTASKS_PER_GPU", "ntasks-per-gpu"},
		{"SLURM_GPU_BIND", "gpu-bind"}, {"SLURM_DISTRIBUTION", "distribution"}, {"SLURM_OVERLAP", "overlap"}, {"SLURM_OVERCOMMIT", "overcommit"},
		{"SLURM_EXACT", "exact"},
		{"SLURM_EXPORT_ENV", "export"}, {"SRUN_EXPORT_ENV", "export"}, {"SLURM_OPEN_MODE", "open-mode"}, {"SLURM_STDINMODE", "input"},
		{"SLURM_STDOUTMODE", "output"}, {"SLURM_STDERRMODE", "error"}, {"SLURM_LABELIO", "label"}, {"SLURM_UNBUFFEREDIO", "unbuffered"},
		{"SLURM_KILL_BAD_EXIT", "kill-on-bad-exit"}, {"SLURM_WAIT", "wait"}, {"SLURM_WORKING_DIR", "chdir"},
	} {
		if value := getenv(v[0]); value != "" {
			if err := r.set(v[1], value); err != nil {
				return nil, fmt.Errorf("invalid variable %s=%q: %w", v[0], value, err)
			}
		}
	}
	r.Shape.Inherit()
	r.Shape.UsualCPUs, _ = strconv.Atoi(getenv("SLURM_CPUS_PER_TASK")) // 0 if it is not set
	for _, o := range options {
		if err := r.set(o.long, o.value); err != nil {
			return nil, fmt.Errorf("invalid --%s=%s: %w", o.long, o.value, err)
		}
		if kind := gpuTypeIn(o); kind != "" {
			r.ignored = append(r.ignored, "the GPU type "+kind+" (the job's GPUs are already allocated)")
		}
	}
	return r, nil
}

// gpuTypeIn returns the type of GPU that a valid option requests, or "".
func gpuTypeIn(o given) string {
	var g gpuRequest
	switch o.long {
	case "gres":
		g, _ = parseGres(o.value)
	case "gpus", "gpus-per-node", "gpus-per-task":
		g, _ = parseGPUs(o.value)
	}
	return g.kind
}

// set applies a translated option.
func (r *stepRequest) set(long, value string) (err error) {
	number, _ := strconv.Atoi(value)
	on := value == "" || value == "yes" || number != 0
	switch long {
	case "input":
		r.Input = value
	case "output":
		r.Outputs[0] = value
	case "error":
		r.Outputs[1] = value
	case "open-mode":
		value, err = parseOpenMode(value)
		r.Append = value == "append"
	case "export":
		r.Export = value
	case "chdir":
		r.Dir = value
	case "jobid":
		r.JobID = value
	case "label":
		r.Label = on
	case "unbuffered":
		r.Unbuffered = on
	case "quiet":
		r.Quiet = on
	case "kill-on-bad-exit":
		r.KillOnBadExit = on
	case "overlap":
		r.Shape.Overlap = on
	case "overcommit":
		r.Shape.Overcommit = on
	case "wait":
		number, err = stepCount(value)
		r.Wait = time.Duration(number) * time.Second
	case "time":
		r.Limit, err = parseTimeLimit(value)
	case "mpi":
		if value != "none" {
			return errors.New("MPI is not supported; omit the option if the program reads SLURM_PROCID, or use torchrun")
		}
	case "exact", "exclusive":
		r.Shape.Exact = on || long == "exclusive"
	case "whole":
		r.Shape.Whole = on
	default:
		return setShape(&r.Shape, long, value)
	}
	return err
}

// setShape applies an option about the size of a step.
func setShape(s *layout.Shape, long, value string) (err error) {
	var gpus gpuRequest // the job has chosen their type
	switch long {
	case "nodes":
		var hosts hostRange
		hosts, err = parseHostRange(value)
		s.Hosts = layout.HostRange{Least: hosts.least, Most: hosts.most}
	case "ntasks":
		s.Tasks, err = parseAmount(value)
	case "ntasks-per-node", "tasks-per-node":
		s.TasksPerHost, err = parseAmount(value)
	case "cpus-per-task":
		s.CPUs, err = parseAmount(value)
	case "nodelist":
		s.Nodelist, err = readHostList(value)
	case "exclude":
		s.Exclude, err = readHostList(value)
	case "relative":
		s.Relative = new(int)
		*s.Relative, err = stepCount(value)
	case "distribution": // the rest is about sockets and cores
		order := value[:strings.IndexAny(value+":", ":,")]
		if s.Cyclic = order == "cyclic"; !s.Cyclic && order != "block" && order != "*" {
			return errors.New("write block or cyclic")
		}
	case "gpus-per-task":
		gpus, err = parseGPUs(value)
		s.GPUsPerTask = gpus.count
	case "gpus", "gpus-per-node":
		gpus, err = parseGPUs(value)
		s.GPUs, s.HasGPUs, s.GPUsInAll = gpus.count, true, long == "gpus"
	case "gres":
		gpus, err = parseGres(value)
		s.GPUs, s.HasGPUs, s.GPUsInAll = gpus.count, true, false
	case "ntasks-per-gpu": // only from its variable
		s.TasksPerGPU, err = parseAmount(value)
	case "gpu-bind":
		kind, number, _ := strings.Cut(strings.TrimPrefix(value, "verbose,"), ":")
		s.Unbound = kind == "none"
		if kind == "per_task" {
			s.GPUsPerTask, err = parseAmount(number)
		} else if kind == "single" {
			s.TasksPerGPU, err = parseAmount(number)
		} else if !s.Unbound {
			return errors.New("write none or single:N, or use --gpus-per-task")
		}
	default:
		panic("slurm: srun does not translate --" + long)
	}
	return err
}

// stepCount reads a number that can be 0.
func stepCount(text string) (int, error) {
	if n, ok := wholeNumber(text, math.MaxInt32); ok {
		return n, nil
	}
	return 0, errors.New("write a whole number")
}
