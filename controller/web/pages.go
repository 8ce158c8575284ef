package web

import (
	"cmp"
	"context"
	"sync"
)

// inParallel runs functions at the same time and returns the first error in their order.
func inParallel(work ...func() error) error {
	errs := make([]error, len(work))
	var wait sync.WaitGroup
	for i, f := range work {
		wait.Go(func() { errs[i] = f() })
	}
	wait.Wait()
	return cmp.Or(errs...)
}

// into returns a function that stores the result of a request.
func into[T any](v *visit, to *T, read func(context.Context) (T, error)) func() error {
	return func() (err error) {
		*to, err = read(v.ctx)
		return err
	}
}
