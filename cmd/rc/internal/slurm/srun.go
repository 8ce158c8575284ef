package slurm

import (
	"context"
	"errors"
)

func (c *Call) srun(context.Context) error { return errors.ErrUnsupported }
