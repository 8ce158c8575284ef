package cp

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	jobs "rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// A copy runs outside the job's mounts, where each volume is an empty directory. This file redirects
// JOB:PATH to the volume's directory on the host.

// projectPath returns the PATH of JOB:PATH in the notation of model.Volume.Path.
func projectPath(job *wire.Job, typed string) string {
	names, _ := storedNames(job, client.CopyOptions{From: typed})
	return path.Clean(names[0])
}

// namesContents reports whether a path of rc cp stands for a directory's contents.
func namesContents(typed string) bool {
	_, last := path.Split(filepath.ToSlash(typed))
	return last == "" || last == "." || last == ".." || typed == "~"
}

// redirected translates a path inside one of the job's volumes to its location on the host. It
// returns other paths unchanged.
func redirected(job *wire.Job, typed string) string {
	name := projectPath(job, typed)
	v, found := job.Volumes.At(name)
	if !found {
		return typed
	}
	if name == v.Path || namesContents(typed) {
		return asDirectory(stored.VolumePath(job, v, name))
	}
	return stored.VolumePath(job, v, name)
}

func sourcesOf(o client.CopyOptions) []string { return append([]string{o.From}, o.More...) }

// readsVolume reports whether any source of a download is in a volume.
func readsVolume(job *wire.Job, o client.CopyOptions) bool {
	return slices.ContainsFunc(sourcesOf(o), func(source string) bool {
		_, found := job.Volumes.At(projectPath(job, source))
		return found
	})
}

// mountBelow returns the path from a directory down to a volume's mount point, if there is one.
func mountBelow(dir string, v model.Volume) (string, bool) {
	if dir == "." {
		return v.Path, v.InProject()
	}
	return strings.CutPrefix(v.Path, dir+"/")
}

// mayMatch reports whether a glob could match name. Any pattern with braces is assumed to match.
func mayMatch(pattern, name string) bool {
	matched, _ := path.Match(pattern, name)
	return matched || pattern == name || strings.Contains(pattern, "{")
}

// noteOmittedVolumes tells the user about volumes that a source such as JOB:. or JOB:*/log appears
// to include, but does not.
func noteOmittedVolumes(job *wire.Job, o client.CopyOptions, note func(suggest.Message)) {
	for _, v := range job.Volumes {
		passesOver := func(source string) bool {
			name := projectPath(job, source)
			patterns, parts := strings.Split(name, "/"), strings.Split(v.Path, "/")
			n := min(len(patterns), len(parts))
			if name == "." {
				return true
			}
			return !v.Contains(name) && slices.EqualFunc(patterns[:n], parts[:n], mayMatch)
		}
		if v.InProject() && slices.ContainsFunc(sourcesOf(o), passesOver) {
			omitted := suggest.Textf("volume %q is not included", v.Path)
			if job.Array != "" { // omit the job ID, so that the members' notes can be merged
				note(omitted.Within("", "; name it as the source to copy it"))
			} else {
				note(omitted.With(suggest.RC("Copy it", "cp", "--no-clobber", jobs.CopyArgument(job, v.Path), ".")))
			}
		}
	}
}

// redirectUpload returns the destination path of a copy to a job. It refuses a copy that would
// change a read-only volume, or whose files a volume's mount would hide. host is the destination's
// host, for use in error messages.
func redirectUpload(job *wire.Job, host string, o client.CopyOptions) (string, error) {
	name := projectPath(job, o.To)
	if v, found := job.Volumes.At(name); found {
		if v.Mode == model.VolumeReadOnly {
			return "", refuseCopy(suggest.Textf("volume %q is read-only in job %s", v.Path, job.ID).
				With(copyStep("Write to its host instead", o, sourcesOf(o), host+":"+redirected(job, o.To))))
		}
		return redirected(job, o.To), nil
	}
	for _, v := range job.Volumes {
		below, found := mountBelow(name, v)
		if !found {
			continue
		}
		for _, source := range sourcesOf(o) {
			if hidden := partAt(source, below); hidden != "" && (!o.Push || exists(hidden)) {
				return "", refuseCopy(
					suggest.Textf("volume %q of job %s would hide the copy of %q; name the other files individually", v.Path, job.ID, hidden).
						With(copyStep("Copy into the volume, overwriting its files", o, []string{hidden + "/"}, jobs.CopyArgument(job, v.Path))))
			}
		}
	}
	return o.To, nil
}

// checkVolumeExists returns an error if a volume does not exist on its host. Otherwise, the
// upload would create the directory, and jobs would treat it as a complete volume.
func (c Copier) checkVolumeExists(ctx context.Context, job *wire.Job, v model.Volume, at stored.VolumeLocation, submitter string) error {
	_, err := c.listOnHost(ctx, copyAt(at, client.CopyOptions{JobID: job.ID, Submitter: submitter}), v.Dir, filecopy.VolumeParts{})
	if errors.Is(err, filecopy.ErrNotFound) {
		return failure.NotFound(fmt.Sprintf("volume %q does not exist on %s; create it with rc volume add first", v.Path, at.Host))
	}
	return err
}

// listOnHost lists parts of a directory, including their parent directories, on the host that o
// addresses.
func (c Copier) listOnHost(ctx context.Context, o client.CopyOptions, dir string, parts filecopy.VolumeParts) ([]filecopy.OfferedFile, error) {
	opened, err := c.Client.OpenCopy(ctx, o)
	if err != nil {
		return nil, err
	}
	offer, err := filecopy.RequestVolume(ctx, opened, dir, parts, filecopy.Options{Silence: client.DefaultCopySilence})
	if errors.Is(err, filecopy.ErrNotFound) {
		return nil, err
	}
	if err != nil {
		return nil, opened.Explain(ctx, err)
	}
	defer offer.Finish()
	return slices.Collect(offer.Files()), nil
}

// checkNoLinkToVolume rejects an upload whose destination resolves through a symlink to a volume's
// mount point. The mount would hide the uploaded files from the job.
func (c Copier) checkNoLinkToVolume(ctx context.Context, job *wire.Job, o client.CopyOptions) error {
	if len(job.Volumes) == 0 || job.Directory == "" {
		return nil
	}
	const maxLinks = 40 // as in Linux
	name := projectPath(job, o.To)
	for n := 0; n < maxLinks && name != "." && filepath.IsLocal(name); n++ {
		// Request a child that cannot exist, to list the path's components without its contents.
		parents, err := c.listOnHost(ctx, client.CopyOptions{JobID: job.ID, Submitter: o.Submitter}, job.Directory, filecopy.VolumeParts{Named: [][]byte{[]byte(name + "/\x00")}})
		if errors.Is(err, filecopy.ErrNotFound) {
			return nil // the copy itself reports this error
		}
		at := slices.IndexFunc(parents, func(f filecopy.OfferedFile) bool { return f.Target != "" })
		if at < 0 {
			return err
		}
		link := parents[at]
		target := path.Join(path.Dir(link.Path), link.Target)
		if path.IsAbs(link.Target) {
			target = projectPath(job, link.Target)
		}
		name = path.Join(target, strings.TrimPrefix(name, link.Path))
		if v, found := job.Volumes.At(name); found {
			destination := jobs.CopyArgument(job, name)
			if namesContents(o.To) {
				destination += "/"
			}
			return refuseCopy(suggest.Textf("%q is a symbolic link into volume %q", link.Path, v.Path).
				With(copyStep("Copy into the volume", o, sourcesOf(o), destination)))
		}
	}
	return nil
}

// partAt returns the source path that would be copied to below, which is relative to the
// destination directory. It returns "" if none could be, and does not check that the path exists.
func partAt(source, below string) string {
	source = filepath.ToSlash(source)
	if namesContents(source) {
		return path.Join(source, below)
	}
	if top, _, _ := strings.Cut(below, "/"); mayMatch(path.Base(source), top) {
		return path.Join(path.Dir(source), below)
	}
	return ""
}

func refuseCopy(m suggest.Message) error { return failure.Refusal(failure.ExitUsage, "usage", m) }

// copyStep returns the step that copies sources of o to another destination.
func copyStep(label string, o client.CopyOptions, sources []string, destination string) suggest.Step {
	args := []string{"cp"}
	for _, source := range sources {
		if !o.Push {
			source = o.DeviceID + o.JobID + ":" + source
		}
		args = append(args, source)
	}
	return suggest.RC(label, append(args, destination)...)
}

// copyAt returns o, the options of a copy from or to a job. If the volume has left the job's host,
// it changes them to address the volume's current host.
func copyAt(at stored.VolumeLocation, o client.CopyOptions) client.CopyOptions {
	if at.DeviceID != "" {
		o.JobID, o.DeviceID = "", at.DeviceID
	}
	return o
}
