package container

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/internal/text/textfmt"
)

// An engine has no code for whether the host or the image is why a container did not start. A trial finds out.

// Trial starts containers with the options of a job, in which nothing runs but the engine's init process.
type Trial struct {
	Engine  Engine
	GPUs    []string // as in Container
	Devices []string // as in Container
	Options []string // as in Program
	Dir     string   // for temporary files; "": the default of the host
}

// ErrNoTrial means that a trial could not write its temporary files, so it shows nothing about the engine.
var ErrNoTrial = errors.New("cannot prepare a trial container")

const (
	// trialProgram exists in no image, because the kernel provides its directory.
	trialProgram = "/proc/rc-trial"
	// trialUser is the usual ID of a user without rights.
	trialUser = 65534
	// trialTimeout limits the start of a trial container. NVIDIA's toolkit loads the driver, which takes up to
	// 40 s without persistence mode.
	trialTimeout = 2 * time.Minute
	// cleanupTimeout limits the removal of what a trial has created, none of which runs.
	cleanupTimeout = 10 * time.Second
	// mostImages limits the images of the host that Check tries.
	mostImages = 3
	// notFound is the exit code of Docker's init process for a program that does not exist.
	notFound = 127
)

// Check returns nil if the engine can start a container of any image, so that one broken image is no fault
// of the host. It tries an empty image that it creates, and then the newest ones of the host. If all fail,
// the error is that of the empty image where possible: another one can be broken, or removed meanwhile.
func (t Trial) Check(ctx context.Context) error { return t.check(ctx, t.Try) }

// tryFunc is Trial.Try, which tests replace because it mounts.
type tryFunc func(ctx context.Context, image string) error

func (t Trial) check(ctx context.Context, try tryFunc) error {
	created, err := t.tryEmpty(ctx, try)
	if err == nil || errors.Is(err, ErrNoTrial) || errors.Is(err, errNoResponse) {
		return err
	}
	images := t.Engine.Images(ctx)
	for _, image := range images[:min(len(images), mostImages)] {
		failure := try(ctx, image)
		if failure == nil || errors.Is(failure, errNoResponse) {
			return failure
		}
		if !created {
			err = failure
		}
	}
	return err
}

var imageID = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\b[0-9a-f]{64}\b`) })

// Images returns the IDs of the images of the host, the newest first; none if the engine fails.
func (e Engine) Images(ctx context.Context) []string {
	out, _ := e.output(ctx, "images", "--quiet", "--no-trunc")
	return slices.Compact(imageID().FindAllString(out, -1))
}

func trialName() string { return "rc-trial-" + strings.ToLower(rand.Text()) }

// tryEmpty is Try for an image without files, which exists only meanwhile.
func (t Trial) tryEmpty(ctx context.Context, try tryFunc) (created bool, err error) {
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	if err := errors.Join(w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "etc/", Mode: 0o755}), w.Close()); err != nil {
		return false, fmt.Errorf("%w: %w", ErrNoTrial, err)
	}
	name := trialName()
	file := filepath.Join(cmp.Or(t.Dir, os.TempDir()), name+".tmp")
	defer func() { _ = os.Remove(file) }()
	if err := os.WriteFile(file, layer.Bytes(), 0o600); err != nil {
		return false, fmt.Errorf("%w: %w", ErrNoTrial, err)
	}
	defer cleanUp(ctx, func(ctx context.Context) { _, _ = t.Engine.output(ctx, "rmi", "--force", name) })
	if _, err := t.Engine.output(ctx, "import", file, name); err != nil {
		return false, err
	}
	return true, try(ctx, name)
}

// cleanUp calls remove even if ctx has ended.
func cleanUp(ctx context.Context, remove func(context.Context)) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	remove(ctx)
}

// Try returns nil if the engine can start a container of an image that the host has.
func (t Trial) Try(ctx context.Context, image string) error {
	dir, err := os.MkdirTemp(t.Dir, "rc-trial-*.tmp")
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoTrial, err)
	}
	defer func() { _ = os.Remove(dir) }()
	opened, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoTrial, err)
	}
	defer func() { _ = opened.Close() }()
	p := Program{
		Image: image, Command: []string{trialProgram}, NoEntrypoint: true, Dir: "/", User: User{UID: trialUser, GID: trialUser},
		Env:     map[string]string{"NVIDIA_DISABLE_REQUIRE": "1"}, // an image may require a newer driver
		Mounts:  []Mount{{Dir: opened, Target: "/.rc-trial", ReadOnly: true}},
		Options: append(slices.Clip(t.Options), "--no-healthcheck"),
	}
	p.InheritLimits()
	c := Container{Engine: t.Engine, Name: trialName(), GPUs: t.GPUs, Devices: t.Devices}
	defer cleanUp(ctx, func(ctx context.Context) { _ = c.Remove(ctx) })
	if err := c.Create(ctx, p, dir); errors.As(err, new(*os.PathError)) {
		return fmt.Errorf("%w: %w", ErrNoTrial, err)
	} else if err != nil {
		return err
	}
	patient := c.Engine
	patient.Timeout = trialTimeout
	_, startErr := patient.output(ctx, "start", "--attach", c.Name) // it fails in any case, because init does
	state, err := c.State(ctx)
	switch {
	case err != nil:
		return err
	case state.StartedAt.IsZero() && state.Error != "":
		return fmt.Errorf("%s: %s", c.Engine.Name(), state.Error)
	case state.StartedAt.IsZero(), !c.Engine.Podman && state.ExitCode != notFound: // init has not run
		return cmp.Or(startErr, fmt.Errorf("%s has not started a container", c.Engine.Name()))
	}
	return nil
}

// FromSnap reports whether the engine is installed as a snap. That starts containers in which no program can run.
func (e Engine) FromSnap() bool {
	target, _ := filepath.EvalSymlinks(e.Program)
	return filepath.Base(target) == "snap"
}

// Summary returns the error of a trial in one line, without the layers of the engine that have passed it on.
func Summary(err error) string {
	const most = 400
	text := strings.Join(strings.Fields(err.Error()), " ")
	for _, layer := range []string{"failed to create task for container: ", "failed to create shim task: ", "OCI runtime create failed: ", "runc create failed: ", "unable to start container process: ", "error during container init: "} {
		text = strings.Replace(text, layer, "", 1)
	}
	return textfmt.Marked(text, most)
}

// Remedy returns what an operator can do about the message of a failed trial.
func (e Engine) Remedy(message string) string {
	return cmp.Or(e.KnownRemedy(message), "check the log of "+e.Name()+", and container_options in agent.yaml")
}

// KnownRemedy returns what an operator can do about a message of the engine, or "". Only the advice depends on the text.
func (e Engine) KnownRemedy(message string) string {
	const generate = "nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml"
	has := containsAny(message)
	switch {
	case e.FromSnap():
		return "replace the snap of docker with the package docker-ce or docker.io"
	case has("no space left"):
		return "free space for " + e.Name() + ", for example with " + e.Name() + " image prune"
	case e.Podman && has("stat nvidia.com/gpu"):
		return "install podman 4.1 or later, which can give GPUs to containers"
	case e.Podman && has("cdi "):
		return "run " + generate + "; before podman 5.1, add --feature-flag=no-additional-gids-for-device-nodes"
	case has("device driver", "gpu vendor", "cdi "):
		return "install the NVIDIA Container Toolkit, then restart docker"
	case has("unsatisfied condition"):
		return "upgrade the NVIDIA driver, which is too old for this image"
	case has("nvidia"):
		return "check the driver with nvidia-smi, and the NVIDIA Container Toolkit with nvidia-ctk --version"
	case has("catatonit"):
		return "install catatonit"
	case has("unknown flag", "invalid argument \""):
		return "correct container_options in agent.yaml, or upgrade " + e.Name()
	}
	return ""
}

// containsAny returns a function that reports whether a text contains one of its arguments, in any case.
func containsAny(text string) func(parts ...string) bool {
	text = strings.ToLower(text)
	return func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
	}
}
