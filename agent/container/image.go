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
	"slices"
	"strings"

	"rcd/model"
)

// Image is an image that the host has.
type Image struct {
	ID string // it never leads to other contents, unlike a name
	// Digest is that of the registry from which it was downloaded, or its ID with the name of the hash.
	Digest          string
	Entrypoint, Cmd []string
	Dir             string // its WORKDIR; "" if that is /
	Path            string // its variable PATH, or ""
}

// Command returns what the image runs for arguments; without any, for its default ones.
func (i Image) Command(arguments []string) []string {
	if len(arguments) == 0 {
		arguments = i.Cmd
	}
	return slices.Concat(i.Entrypoint, arguments)
}

// Pull is Obtain with the default policy, for a caller that needs nothing of the image.
func (c Container) Pull(ctx context.Context, image string, progress io.Writer) error {
	_, err := c.Obtain(ctx, image, model.PullMissing, progress)
	return err
}

// Obtain returns the image with a name, and downloads it first if the policy requires that. It writes the
// messages of the engine to progress. ctx limits the time.
func (c Container) Obtain(ctx context.Context, name string, policy model.Pull, progress io.Writer) (Image, error) {
	if policy != model.PullAlways {
		image, err := c.Engine.inspect(ctx, name)
		switch {
		case err == nil || ctx.Err() != nil:
			return image, err
		case policy == model.PullNever && errors.Is(err, errNoResponse):
			return Image{}, err
		case policy == model.PullNever:
			return Image{}, fmt.Errorf("the host does not have image %s, and pull is never; use --pull missing, or a host that has it", name)
		}
	}
	if err := c.download(ctx, name, progress); err != nil {
		return Image{}, err
	}
	return c.Engine.inspect(ctx, name)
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
	return Image{
		ID: found.ID, Digest: digestOf(name, found.ID, found.RepoDigests), Entrypoint: found.Config.Entrypoint, Cmd: found.Config.Cmd,
		Dir: strings.TrimSuffix(path.Clean("/"+found.Config.WorkingDir), "/"), Path: search,
	}, nil
}

// digestOf returns Image.Digest. An image has a digest for each repository that has it, as REPOSITORY@DIGEST.
func digestOf(name, id string, digests []string) string {
	if _, digest, pinned := strings.Cut(name, "@"); pinned {
		return digest
	}
	if colon := strings.LastIndex(name, ":"); colon > strings.LastIndex(name, "/") {
		name = name[:colon]
	}
	short := func(name string) string {
		return strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/"), "library/")
	}
	for _, prefixed := range []bool{false, true} { // Podman adds a registry to a name without one
		for _, entry := range digests {
			repository, digest, _ := strings.Cut(entry, "@")
			if short(repository) == short(name) || prefixed && strings.HasSuffix(repository, "/"+name) {
				return digest
			}
		}
	}
	return "sha256:" + strings.TrimPrefix(id, "sha256:") // Podman omits it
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
	return fmt.Errorf("image %s: %s; %s", image, text, c.Engine.pullAdvice(text))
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

// pullAdvice returns what to do after an image could not be downloaded. Registries and engines have no
// codes for the causes. Only the advice depends on the text.
func (e Engine) pullAdvice(text string) string {
	text = strings.ToLower(text)
	has := func(parts ...string) bool {
		for _, part := range parts {
			if strings.Contains(text, part) {
				return true
			}
		}
		return false
	}
	login := fmt.Sprintf("ask an administrator of the host to run %s login as the user of the agent", e.Name())
	switch {
	case has("does not exist or may require"): // Docker Hub does not distinguish them
		return "there is no such image, or it needs a login: check the name, or " + login
	case has("unauthorized", "authentication", "credentials", "denied", "forbidden"):
		return "the registry needs a login: " + login
	case has("not found", "unknown", "no such image", "short-name", "invalid reference"):
		return "there is no such image: check its name and tag"
	case has("no matching manifest"):
		return "the image is for other processors; use one for this host"
	case has("no space left"):
		return "free disk space on the host"
	case has("cannot connect to the docker daemon"):
		return "start docker on the host"
	}
	return "check that the host can reach the registry"
}
