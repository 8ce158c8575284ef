package slurm

import (
	"context"
	"errors"
)

func (c *Call) step(context.Context) error { return errors.ErrUnsupported }
