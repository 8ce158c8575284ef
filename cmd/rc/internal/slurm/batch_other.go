//go:build !linux

package slurm

import (
	"context"
	"errors"
)

func (c *Call) batch(context.Context) error {
	return errors.New("this command runs only in a job; submit a script with rc sbatch")
}
