package shim

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"rcd/agent/container"
	"rcd/internal/text/slashpath"
	"rcd/model"
)

const (
	imageName = "image.cbor" // only if the job has a container
	kindImage = 160
)

// Image is the image in which a job has started. Its name may lead to another one later.
type Image struct {
	Used model.UsedImage `cbor:"1,keyasint"`
	ID   string          `cbor:"2,keyasint"` // in the engine
}

// ImageOf returns the image of the job in a directory. It is zero before the container exists, and if a shim of
// an earlier build has started the job.
func ImageOf(dir string) Image {
	var image Image
	if readRecord(dir, imageName, kindImage, &image) != nil {
		return Image{}
	}
	return image
}

// Report returns what the leader receives about the image; nil if it is not known.
func (i Image) Report() *model.UsedImage {
	if i.ID == "" {
		return nil
	}
	return &i.Used
}

// setting is what the container of a job has started with.
type setting struct {
	image   container.Image
	dir     string   // working directory
	inImage bool     // dir is a directory of the image
	mounts  []string // the directories of the host, which hide those of the image
}

// hiding returns the directory of the host that hides a path of the image, or "".
func (s *setting) hiding(file string) string {
	for _, dir := range s.mounts {
		if inDir(file, dir) {
			return dir
		}
	}
	return ""
}

// inDir reports whether a path is dir or below it. Neither has to be clean.
func inDir(file, dir string) bool { return slashpath.Within(path.Clean(file), path.Clean(dir)) }

// commandInImage returns the arguments of the container, and whether they replace the entrypoint of its image.
func (s Spec) commandInImage() (command []string, whole bool) {
	switch {
	case slices.Equal(s.Command, model.ShellCommand):
		return s.Command, true
	case s.Entrypoint != "":
		return append([]string{s.Entrypoint}, s.Command...), true
	case s.Outer != nil && len(s.Command) > 0: // as docker exec
		return s.Command, true
	}
	return s.Command, s.NoEntrypoint
}

// pull returns the image of a job, after a download if it needs one.
func (s Spec) pull(ctx context.Context, c container.Container, progress io.Writer) (container.Image, error) {
	c.Checks.Dir = s.ImageChecks
	if s.RequiredDigest != "" {
		return c.ObtainDigest(ctx, s.Image, s.RequiredDigest, s.Pull, progress)
	}
	if s.Outer == nil || s.Outer.ID == "" || s.Pull == model.PullAlways {
		return c.Obtain(ctx, s.Image, s.Pull, progress)
	}
	image, err := c.Obtain(ctx, s.Outer.ID, model.PullNever, progress)
	image.Digest = s.Outer.Used.Digest
	return image, err
}

// cwdOfImage is a working directory that a job has named, and that is to be found in its image.
type cwdOfImage struct {
	dir    string // "": the one that the image names
	onHost error  // why the host's cannot be used; nil if the job has requested that of the image
}

// findInContainer is find for a job with an image. If the result is not nil, the job starts in its image, and
// Cwd is only where it would start by default.
func (f *finder) findInContainer() (notice string, cwd *cwdOfImage, err error) {
	if dir, ok := strings.CutPrefix(f.Cwd, model.ImageDirPrefix); ok {
		cwd = &cwdOfImage{dir: dir}
	} else if notice, err = f.find(); err == nil || f.Cwd == "" {
		return notice, nil, err
	} else if _, inVolume := f.volumeSource(f.Cwd); inVolume {
		return "", nil, err
	} else {
		cwd = &cwdOfImage{dir: f.Cwd, onHost: err}
	}
	f.Cwd, f.ClientCwd = "", ""
	_, err = f.find()
	return "", cwd, err
}

// enter sets the directory in which a job starts, if that is one of the image: cwd, or that of the image's
// default command. Docker would create a directory that does not exist, so a misspelled one must fail here.
func (s *setting) enter(ctx context.Context, c container.Container, spec Spec, cwd *cwdOfImage) error {
	if cwd == nil {
		isDefault := spec.Cwd == "" && len(spec.Command) == 0 && spec.Entrypoint == ""
		if isDefault && s.image.Dir != "" && s.hiding(s.image.Dir) == "" {
			s.dir, s.inImage = s.image.Dir, true
		}
		return nil
	}
	dir := path.Clean(cmp.Or(cwd.dir, s.image.Dir, "/"))
	switch hiding := s.hiding(dir); {
	case hiding != "" && cwd.onHost != nil:
		return cwd.onHost
	case hiding != "":
		return fmt.Errorf("working directory: the container has %s of the host, which hides %s of the image; use another directory", hiding, dir)
	}
	s.dir, s.inImage = dir, true
	if dir == s.image.Dir || dir == "/" {
		return nil
	}
	found, err := c.Has(ctx, s.image, dir+"/.")
	switch {
	case err != nil:
		return engineError{err}
	case found[0]:
		return nil
	case cwd.onHost != nil:
		return fmt.Errorf("%w; image %s does not have it either", cwd.onHost, spec.Image)
	}
	return fmt.Errorf("working directory: image %s has no directory %s; submit the job with one that it has", spec.Image, dir)
}

// recordImage stores what the container of the job was created with.
func (s *supervisor) recordImage(in *setting) {
	s.setting = in
	image := Image{ID: in.image.ID, Used: model.UsedImage{Digest: in.image.Digest}}
	if in.inImage {
		image.Used.Dir = in.dir
	}
	if err := writeRecord(s.dir, imageName, kindImage, image, replace); err != nil {
		s.log.Error("failed to record the image of the job", "err", err)
	}
}
