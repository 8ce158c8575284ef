package job

import (
	"context"
	"sync"
)

// RequestsAtOnce hides round trips, and leaves a controller time for other clients.
const RequestsAtOnce = 8

// ForEachAtOnce calls request for 0 to n-1, several at a time. The first error ends the others, and is returned.
func ForEachAtOnce(ctx context.Context, n int, request func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var workers sync.WaitGroup
	for first := range min(n, RequestsAtOnce) {
		workers.Go(func() {
			for i := first; i < n && ctx.Err() == nil; i += RequestsAtOnce {
				if err := request(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
