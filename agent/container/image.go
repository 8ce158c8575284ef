package container

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/model"
)

// Image is an image that the host has.
type Image struct {
	ID string // it never leads to other contents, unlike a name
	// Digest is that of the registry from which it was downloaded, or its ID with the name of the hash.
	Digest          string
	Entrypoint, Cmd []string
	Dir             string   // its WORKDIR; "" if that is /
	Path            string   // its variable PATH, or ""
	Env             []string // its variables, as NAME=VALUE

	hasRepositoryDigest bool // the engine has recorded Digest for the repository of the name
}

// Command returns what the image runs for arguments; without any, for its default ones.
func (i Image) Command(arguments []string) []string {
	if len(arguments) == 0 {
		arguments = i.Cmd
	}
	return slices.Concat(i.Entrypoint, arguments)
}

// Pull is Obtain with model.PullMissing, for a caller that needs nothing of the image.
func (c Container) Pull(ctx context.Context, image string, progress io.Writer) error {
	_, err := c.Obtain(ctx, image, model.PullMissing, progress)
	return err
}

// Obtain returns the image with a name, and downloads it first if the policy requires that. It writes the
// messages of the engine to progress. ctx limits the time.
func (c Container) Obtain(ctx context.Context, name string, policy model.Pull, progress io.Writer) (Image, error) {
	if policy != model.PullAlways {
		image, err := c.Engine.local(ctx, name)
		switch {
		case err == nil && policy == "":
			return c.refresh(ctx, name, image, progress)
		case err == nil || ctx.Err() != nil:
			return image, err
		case policy == model.PullNever:
			return Image{}, cmp.Or(c.Engine.unavailable(ctx), fmt.Errorf("the host does not have image %s, and pull is never; use --pull missing, or a host that has it", name))
		}
	}
	name = c.Engine.qualified(name)
	if err := c.download(ctx, name, progress); err != nil {
		return Image{}, err
	}
	image, err := c.Engine.inspect(ctx, name)
	if err != nil {
		return Image{}, marked{err, ErrHost}
	}
	if image.mayBePushedAgain(name) {
		c.Checks.note(image.pinned(name))
	}
	return image, nil
}

// ErrNoDigest means that the host lacks a required version of an image, and cannot download it.
var ErrNoDigest = errors.New("this host lacks the version of the image in which the job or its array first started")

// ObtainDigest is Obtain for the version of an image whose Image.Digest is digest, wherever its tag
// points by now. That version cannot change, so it is downloaded only if the host lacks it. The error
// wraps ErrNoDigest.
func (c Container) ObtainDigest(ctx context.Context, name, digest string, policy model.Pull, progress io.Writer) (Image, error) {
	if policy != model.PullNever {
		policy = model.PullMissing
	}
	tagged, _, _ := strings.Cut(name, "@")
	image, err := c.Engine.inspect(ctx, digest) // an image that is in no registry has its ID as its digest
	if err != nil {
		image, err = c.Obtain(ctx, repositoryOf(tagged)+"@"+digest, policy, progress)
	}
	if err != nil {
		return Image{}, fmt.Errorf("%w; if it was built on a host, push it to a registry, or copy it with %s save and load (%w)", ErrNoDigest, c.Engine.Name(), err)
	}
	image.Digest = digest
	return image, nil
}

// marked is an error that also wraps a sentinel, without its text.
type marked struct{ cause, mark error }

func (m marked) Error() string   { return m.cause.Error() }
func (m marked) Unwrap() []error { return []error{m.cause, m.mark} }

// unavailable returns an error that wraps ErrHost if the engine does not work at all.
func (e Engine) unavailable(ctx context.Context) error {
	if _, err := e.names(ctx, ""); err != nil {
		return marked{err, ErrHost}
	}
	return nil
}

// qualified returns the name with which the engine downloads the image that Docker would. For a name without a
// registry, Podman would use the aliases and the search list of the host.
func (e Engine) qualified(name string) string {
	first, _, hasPath := strings.Cut(name, "/")
	switch {
	case !e.Podman, hasPath && (first == "localhost" || strings.ContainsAny(first, ".:")):
		return name
	case hasPath:
		return "docker.io/" + name
	}
	return "docker.io/library/" + name
}

var idPrefix = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(sha256:)?[0-9a-f]{12,64}$`) })

// local returns the image that the host has for a name. Podman stores those that were built or imported without a
// registry below localhost. As with Docker, such an image replaces a downloaded one.
func (e Engine) local(ctx context.Context, name string) (Image, error) {
	if e.qualified(name) == name || idPrefix().MatchString(name) {
		return e.inspect(ctx, name)
	}
	if image, err := e.inspect(ctx, "localhost/"+name); err == nil || errors.Is(err, errNoResponse) {
		return image, err
	}
	return e.inspect(ctx, e.qualified(name))
}

// inspect returns an image of the host.
func (e Engine) inspect(ctx context.Context, name string) (Image, error) {
	out, err := e.output(ctx, "image", "inspect", name)
	var all []struct {
		ID          string
		RepoDigests []string
		Config      struct {
			Entrypoint, Cmd, Env []string
			WorkingDir           string
		}
	}
	if json.Unmarshal([]byte(out), &all) != nil || len(all) == 0 || all[0].ID == "" {
		return Image{}, cmp.Or(err, fmt.Errorf("%s does not describe image %s", e.Name(), name))
	}
	found, search := all[0], ""
	for _, entry := range found.Config.Env {
		if value, ok := strings.CutPrefix(entry, "PATH="); ok {
			search = value
		}
	}
	digest := digestOf(name, found.ID, found.RepoDigests)
	return Image{
		ID: found.ID, Digest: digest, Entrypoint: found.Config.Entrypoint, Cmd: found.Config.Cmd,
		Dir: strings.TrimSuffix(path.Clean("/"+found.Config.WorkingDir), "/"), Path: search, Env: found.Config.Env,
		hasRepositoryDigest: slices.ContainsFunc(found.RepoDigests, func(entry string) bool {
			return shortName(entry) == shortName(repositoryOf(name))+"@"+digest
		}),
	}, nil
}

// digestOf returns Image.Digest. An image has a digest for each repository that has it, as REPOSITORY@DIGEST.
func digestOf(name, id string, digests []string) string {
	if _, digest, pinned := strings.Cut(name, "@"); pinned {
		return digest
	}
	name = repositoryOf(name)
	for _, prefixed := range []bool{false, true} { // Podman adds a registry to a name without one
		for _, entry := range digests {
			repository, digest, _ := strings.Cut(entry, "@")
			if shortName(repository) == shortName(name) || prefixed && strings.HasSuffix(repository, "/"+name) {
				return digest
			}
		}
	}
	return "sha256:" + strings.TrimPrefix(id, "sha256:") // Podman omits it
}

// repositoryOf returns a name without its tag. The name must have no digest.
func repositoryOf(name string) string {
	if colon := strings.LastIndex(name, ":"); colon > strings.LastIndex(name, "/") {
		return name[:colon]
	}
	return name
}

// shortName returns a name without the prefixes that Docker Hub implies.
func shortName(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/"), "library/")
}

// download requests an image from its registry.
func (c Container) download(ctx context.Context, image string, progress io.Writer) error {
	fmt.Fprintf(progress, "rc: downloading image %s\n", image)
	messages := &tail{Writer: progress}
	err := c.Engine.run(ctx, messages, messages, "pull", image)
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("image %s was not downloaded within %v; ask an administrator of the host to download it with %s pull, or to raise image_timeout", image, c.ImageTimeout, c.Engine.Name())
	case ctx.Err() != nil:
		return ctx.Err()
	}
	text := LastMessage(messages.kept.String())
	err = fmt.Errorf("image %s: %s; %s", image, text, c.Engine.pullAdvice(text))
	switch causeOfPull(text) {
	case pullNoSpace:
		return marked{err, ErrNoSpace}
	case pullNoEngine, pullUnreachable:
		return marked{err, ErrHost}
	case pullMissing:
		return cmp.Or(c.Engine.unavailable(ctx), error(marked{err, errNotInRegistry}))
	default:
		return cmp.Or(c.Engine.unavailable(ctx), err) // "permission denied" can also be about the socket of the engine
	}
}

// tail is a writer that also keeps the last messages.
type tail struct {
	io.Writer
	kept bytes.Buffer
}

func (t *tail) Write(p []byte) (int, error) {
	const most = 4 << 10
	if t.kept.Len() > most {
		t.kept.Reset()
	}
	t.kept.Write(p)
	return t.Writer.Write(p)
}

// pullCause is why an image could not be downloaded.
type pullCause uint8

const (
	pullUnreachable pullCause = iota // also any message that is not known
	pullMissingOrPrivate
	pullPrivate
	pullMissing
	pullOtherCPU
	pullNoSpace
	pullNoEngine
)

// causeOfPull returns the cause of a message, for which registries and engines have no codes. A mistake only
// decides whether the job tries other hosts.
func causeOfPull(text string) pullCause {
	switch has := containsAny(text); {
	case has("no space left"):
		return pullNoSpace
	case has("x509", "proxyconnect"): // "unknown authority" is not about the image
		return pullUnreachable
	case has("does not exist or may require", "requested access to the resource is denied"): // Docker Hub does not distinguish them
		return pullMissingOrPrivate
	case has("unauthorized", "authentication", "credentials", "denied", "forbidden"):
		return pullPrivate
	case has("not found", "unknown", "no such image", "short-name", "invalid reference"):
		return pullMissing
	case has("no matching manifest", "no image found in"):
		return pullOtherCPU
	case has("cannot connect to the docker daemon"):
		return pullNoEngine
	}
	return pullUnreachable
}

// pullAdvice returns what to do after an image could not be downloaded.
func (e Engine) pullAdvice(text string) string {
	command := "docker login"
	if e.Podman { // its default file is below /run, and lost at a reboot
		command = "podman login --authfile ~/.config/containers/auth.json"
	}
	login := "ask an administrator of the host to run " + command + " as the user of the agent"
	switch causeOfPull(text) {
	case pullMissingOrPrivate:
		return "there is no such image, or it needs a login: check the name, or " + login
	case pullPrivate:
		return "the registry needs a login: " + login
	case pullMissing:
		return "there is no such image: check its name and tag"
	case pullOtherCPU:
		return "the image is for other processors; use one for this host"
	case pullNoSpace:
		return "free disk space on the host"
	case pullNoEngine:
		return "start docker on the host"
	default:
		return "check that the host can reach the registry"
	}
}
