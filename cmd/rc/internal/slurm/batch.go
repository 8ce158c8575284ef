package slurm

import (
	"context"
	"errors"
)

func (c *Call) batch(context.Context) error { return errors.ErrUnsupported }
