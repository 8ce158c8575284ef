//go:build !linux

package volumedir

import (
	"context"
	"errors"
	"os"
)

// readFlags omits the protections of the Linux version, because only Linux hosts have volumes.
const readFlags = os.O_RDONLY

// CheckClear fails, because only Linux hosts have volumes.
func (Owner) CheckClear(context.Context, Stored, string) error { return errors.ErrUnsupported }

// Clear fails, because only Linux hosts have volumes.
func (Owner) Clear(context.Context, Stored, string) error { return errors.ErrUnsupported }

// Remove fails, because only Linux hosts have volumes.
func (Owner) Remove(context.Context, Stored) error { return errors.ErrUnsupported }
