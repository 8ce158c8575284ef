package container

import (
	"cmp"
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
	// silentPeriod is how long a host skips a registry that has not responded.
	silentPeriod = 5 * time.Minute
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

// pinned returns the name, which must have a tag at most, with the image's digest instead. Checks has
// a record of it if the host has found the image in its registry.
func (i Image) pinned(name string) string { return repositoryOf(name) + "@" + i.Digest }

// registryOf returns the host name of an image's registry.
func registryOf(name string) string {
	if first, _, _ := strings.Cut(name, "/"); strings.ContainsAny(first, ".:") {
		return first
	}
	return "docker.io"
}

// refresh returns the image that the registry has under the tag of a cached image. If the registry
// cannot tell, it says so to progress and returns cached, so that offline hosts keep working. It
// fails if the registry denies access to an image that came from it, or has
// another image that the host cannot download.
func (c Container) refresh(ctx context.Context, name string, cached Image, progress io.Writer) (Image, error) {
	if !cached.mayBePushedAgain(name) {
		return cached, nil
	}
	name = c.Engine.qualified(name)
	keep := func(why string) (Image, error) {
		_, _ = fmt.Fprintf(progress, "rc: using the host's copy of image %s, because %s; to skip this check, add --pull missing\n", name, why)
		return cached, nil
	}
	const unreachable = "its registry is unreachable"
	silent := "silent " + registryOf(name)
	if c.Checks.noted(silent, silentPeriod) {
		return keep(unreachable)
	}
	// Podman and Docker's containerd store, in which the ID is the digest, also record a digest for a
	// local build, which must not be replaced. Pulling that digest tells, and transfers no data.
	// Docker Hub also denies access to a repository that does not exist.
	mayBeLocal := (c.Engine.Podman || cached.ID == cached.Digest) && !c.Checks.noted(cached.pinned(name), keepChecks)
	var pull quietResult
	if mayBeLocal {
		pull = c.downloadQuietly(ctx, cached.pinned(name), io.Discard)
		if errors.Is(pull.err, errNotInRegistry) || pull.wasDenied() {
			return keep("it may have been built on the host (--pull always replaces it)")
		}
	}
	outdated := false
	if pull.err == nil {
		pull = c.downloadQuietly(ctx, name, progress)
		outdated = pull.foundOtherImage()
	}
	switch {
	case pull.err == nil:
	case ctx.Err() != nil:
		return Image{}, pull.err
	case outdated:
		return Image{}, fmt.Errorf("%w; to run the host's older copy, add --pull missing", pull.err)
	case pull.wasDenied():
		return Image{}, fmt.Errorf("the host's copy of image %s may be outdated, and its registry denies access; to run that copy, add --pull missing (%w)", name, pull.err)
	case pull.timedOut:
		c.Checks.note(silent)
		return keep(unreachable)
	case errors.Is(pull.err, errNotInRegistry):
		return keep("its registry lacks that tag")
	default:
		return keep(fmt.Sprintf("%s or has failed (%s)", unreachable, LastMessage(pull.messages)))
	}
	image, err := c.Engine.inspect(ctx, name)
	if err != nil {
		return Image{}, marked{err, ErrHost}
	}
	c.Checks.note(image.pinned(name))
	if image.ID != cached.ID {
		_, _ = fmt.Fprintf(progress, "rc: downloaded a newer version of image %s\n", name)
	}
	return image, nil
}

// quietResult is the result of downloadQuietly.
type quietResult struct {
	err      error
	messages string // of the engine
	timedOut bool   // the registry has not responded
}

// foundOtherImage reports whether a failed pull shows that the tag points to an image that the host lacks.
func (r quietResult) foundOtherImage() bool {
	cause := causeOfPull(LastMessage(r.messages))
	return cause == pullNoSpace || cause == pullOtherCPU || containsAny(r.messages)("pulling fs layer", "copying blob")
}

// wasDenied reports whether the registry has refused to tell the host about the image.
func (r quietResult) wasDenied() bool {
	cause := causeOfPull(LastMessage(r.messages))
	return r.err != nil && (cause == pullPrivate || cause == pullMissingOrPrivate)
}

// pullWatcher collects the messages of a pull, and stops a timer when they show that the registry
// has responded. Engines have no other way to report that.
type pullWatcher struct {
	messages strings.Builder
	timer    *time.Timer // nil once it is stopped
}

func (w *pullWatcher) Write(p []byte) (int, error) {
	w.messages.Write(p)
	if w.timer != nil && containsAny(w.messages.String())("pulling from", "getting image source", "copying blob") {
		w.timer.Stop()
		w.timer = nil
	}
	return len(p), nil
}

// downloadQuietly is download without the messages of the engine, which would otherwise begin the
// logs of every job. It writes one line to progress if the download is slow, and gives up if the
// registry does not respond within registryTimeout.
func (c Container) downloadQuietly(ctx context.Context, name string, progress io.Writer) quietResult {
	pull, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(cmp.Or(c.Checks.timeout, registryTimeout), cancel)
	defer timer.Stop()
	watcher := &pullWatcher{timer: timer}
	done := make(chan error, 1)
	go func() { done <- c.download(pull, name, watcher) }()
	var err error
	select {
	case err = <-done:
	case <-time.After(quietPull):
		_, _ = fmt.Fprintf(progress, "rc: updating image %s\n", name)
		err = <-done
	}
	return quietResult{err: err, messages: watcher.messages.String(), timedOut: pull.Err() != nil && ctx.Err() == nil}
}
