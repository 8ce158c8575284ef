package container

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	// registryTimeout limits how long a job whose image is on the host waits for a registry to respond.
	registryTimeout = 10 * time.Second
	// quietPull is how long a pull may take before the job is told of it. An up-to-date image needs
	// only a few requests.
	quietPull = 5 * time.Second
)

// errNotInRegistry means that a registry has responded, and lacks the requested tag or digest.
var errNotInRegistry = errors.New("the registry lacks the image")

// mayBePushedAgain reports whether a user may have replaced the image in a registry since the host
// stored it. Names without a slash are Docker's official images, or were built on the host.
func (i Image) mayBePushedAgain(name string) bool {
	repository := shortName(repositoryOf(name))
	hasRegistry := strings.Contains(repository, "/") && !strings.HasPrefix(repository, "localhost/")
	return hasRegistry && !strings.Contains(name, "@") && i.hasRepositoryDigest
}

// refresh returns the image that the registry has under the tag of a cached image. If the registry
// cannot tell, it says so to progress and returns cached, so that offline hosts keep working.
func (c Container) refresh(ctx context.Context, name string, cached Image, progress io.Writer) (Image, error) {
	if !cached.mayBePushedAgain(name) {
		return cached, nil
	}
	name = c.Engine.qualified(name)
	keep := func(why string) (Image, error) {
		fmt.Fprintf(progress, "rc: using the host's copy of image %s, because %s; to skip this check, add --pull missing\n", name, why)
		return cached, nil
	}
	// Pulling the cached digest transfers no data. It shows that the registry responds, and that
	// replacing the cached image cannot lose a build that exists only on the host.
	probe, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	err := c.download(probe, repositoryOf(name)+"@"+cached.Digest, io.Discard)
	// Podman and Docker's containerd store, in which the ID is the digest, also record a digest for a
	// local build. Other stores record it only for an image that has been in the registry.
	wasInRegistry := !c.Engine.Podman && cached.ID != cached.Digest
	switch {
	case ctx.Err() != nil:
		return Image{}, ctx.Err()
	case errors.Is(err, errNotInRegistry) && !wasInRegistry:
		return keep("it may have been built on the host (--pull always replaces it)")
	case err != nil && !errors.Is(err, errNotInRegistry):
		return keep("its registry is unreachable or denies access")
	}
	if err := c.downloadQuietly(ctx, name, progress); errors.Is(err, errNotInRegistry) {
		return keep("its registry lacks that tag")
	} else if err != nil {
		return Image{}, err
	}
	image, err := c.Engine.inspect(ctx, name)
	if err != nil {
		return Image{}, marked{err, ErrHost}
	}
	if image.ID != cached.ID {
		fmt.Fprintf(progress, "rc: downloaded a newer version of image %s\n", name)
	}
	return image, nil
}

// downloadQuietly is download without the messages of the engine, which would otherwise begin the
// logs of every job. It writes one line to progress if the download is slow.
func (c Container) downloadQuietly(ctx context.Context, name string, progress io.Writer) error {
	done := make(chan error, 1)
	go func() { done <- c.download(ctx, name, io.Discard) }()
	select {
	case err := <-done:
		return err
	case <-time.After(quietPull):
		fmt.Fprintf(progress, "rc: updating image %s\n", name)
		return <-done
	}
}
