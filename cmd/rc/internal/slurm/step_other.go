//go:build !linux

package slurm

import (
	"context"
	"errors"
)

var errStepNeedsLinux = errors.New("tasks run only in a job, on Linux; submit a script with rc sbatch")

func (c *Call) step(context.Context) error { return errStepNeedsLinux }

func (c *Call) runStep(context.Context, *stepRequest) error { return errStepNeedsLinux }
