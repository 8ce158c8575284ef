package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Has reports for absolute paths whether an image has them. A path that ends with "/." must be a directory.
// Engines show the files only of a container, so Has creates this one, which must not exist, and removes it
// without a start. After an error, it may exist.
func (c Container) Has(ctx context.Context, image Image, paths ...string) (found []bool, err error) {
	out, err := c.Engine.output(ctx, "create", "--name", c.Name, "--pull", "never", "--network", "none", "--", image.ID, "none")
	if strings.TrimSpace(out) == "" {
		return nil, cmp.Or(err, fmt.Errorf("%s has not created a container", c.Engine.Name()))
	}
	found = make([]bool, len(paths))
	for i, path := range paths {
		if found[i], err = c.has(ctx, path); err != nil {
			break
		}
	}
	return found, errors.Join(err, c.Remove(ctx))
}

// has requests an archive of a path, and stops at its first bytes.
func (c Container) has(ctx context.Context, path string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Engine.Timeout)
	defer cancel()
	archive := &firstBytes{stop: cancel}
	err := c.Engine.run(ctx, archive, io.Discard, "cp", c.Name+":"+path, "-")
	if archive.seen || ctx.Err() == nil {
		return archive.seen, nil
	}
	return false, c.Engine.explain(ctx, err, "")
}

// firstBytes is a writer that calls stop when it receives data.
type firstBytes struct {
	stop func()
	seen bool
}

func (w *firstBytes) Write(p []byte) (int, error) {
	w.seen = true
	w.stop()
	return len(p), nil
}
