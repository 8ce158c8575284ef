package probe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// StartWithin is how long the driver may take to initialize its GPUs. Without persistence mode, it does
// that for the first program that opens it, which can take 40 seconds with eight GPUs.
const StartWithin = 2 * time.Minute

// PersistenceAdvice is the remedy for a driver that starts slowly.
const PersistenceAdvice = "turn on persistence mode: nvidia-smi -pm 1, and nvidia-persistenced at each boot"

// ErrStarting is the ErrHung of a driver or a GPU that has not responded yet, for up to StartWithin.
var ErrStarting = fmt.Errorf("%w yet; without persistence mode, its start can take up to two minutes", ErrHung)

// Patient is a Library whose GPUs waits while the driver starts, for commands that scan only once.
type Patient struct{ Library Library }

// GPUs implements Library.
func (p Patient) GPUs(ctx context.Context) ([]GPU, error) {
	for {
		gpus, err := p.Library.GPUs(ctx) // it has waited for the driver before it returns ErrStarting
		starting := errors.Is(err, ErrStarting) || slices.ContainsFunc(gpus, func(g GPU) bool { return errors.Is(g.Err, ErrStarting) })
		if !starting || ctx.Err() != nil {
			return gpus, err
		}
	}
}
