package slurm

import (
	"context"
	"errors"
)

func (c *Call) scontrol(context.Context) error { return errors.ErrUnsupported }
