package slurm

import (
	"context"
	"errors"
)

func (c *Call) squeue(context.Context) error { return errors.ErrUnsupported }
