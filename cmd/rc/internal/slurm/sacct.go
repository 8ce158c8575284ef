package slurm

import (
	"context"
	"errors"
)

func (c *Call) sacct(context.Context) error { return errors.ErrUnsupported }
