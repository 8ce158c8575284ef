package slurm

import (
	"context"
	"errors"
)

func (c *Call) sbatch(context.Context) error { return errors.ErrUnsupported }
