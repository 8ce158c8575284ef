package slurm

import (
	"context"
	"errors"
)

func (c *Call) scancel(context.Context) error { return errors.ErrUnsupported }
