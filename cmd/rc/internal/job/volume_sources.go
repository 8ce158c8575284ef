package job

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/files/volumedir"
	"rcd/internal/net/overload"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// checkSourceVolumes reports the files that --from and --resume cannot deliver, because they are in
// a volume of the source job or would be hidden by one of the new job.
func (r *Tracker) checkSourceVolumes(sources []string, o client.SubmitOptions) error {
	for i, source := range append(slices.Clip(sources), o.Resume) {
		id, name, _ := strings.Cut(source, ":")
		if id == "" {
			continue
		}
		writer, err := r.sourceJob(id)
		if err != nil {
			return err
		}
		if writer == nil {
			continue
		}
		name = path.Clean(name)
		requested := func(v model.Volume) bool { return slashpath.WithinRelative(v.Path, name) }
		resumes := i == len(sources)
		for _, v := range writer.Volumes {
			if v.Contains(name) {
				return &failure.Usage{Text: fmt.Sprintf("--from %s does not cover volume %q; replace it with --after %s, and read the files from %s/",
					textfmt.Line(source), v.Path, id, writtenDir(id, writer, v))}
			}
			if requested(v) && v.Mode != model.VolumeReadOnly {
				r.warnOfSourceVolume(id, writer, v, o.Volumes, resumes)
			}
		}
		if describe.IsArrayID(id) { // its results arrive in a separate directory, which no volume hides
			continue
		}
		for _, v := range o.Volumes {
			if v.Contains(name) {
				return &failure.Usage{Text: fmt.Sprintf("--from %s does not cover volume %q; to read the volume, replace it with --after %s; to read that job's results, add %s",
					textfmt.Line(source), v.Path, id, r.omitFlag(v))}
			}
			if _, mounted := writer.Volumes.At(v.Path); !mounted && v.InProject() && requested(v) {
				r.warnOfHiddenResults(id, v)
			}
		}
	}
	return nil
}

// writtenDir returns where a job that mounts a whole volume finds the files of a job or array.
func writtenDir(id string, writer *wire.Job, v model.Volume) string {
	switch {
	case v.Mode != model.VolumeOutputs:
		return v.Path
	case describe.IsArrayID(id):
		return path.Join(v.Path, path.Dir(writer.VolumeSubdir))
	}
	return path.Join(v.Path, writer.VolumeSubdir)
}

// warnOfSourceVolume warns if the new job will not find the files that a source job wrote to volume
// v at the same path. own lists the new job's volumes.
func (r *Tracker) warnOfSourceVolume(id string, writer *wire.Job, v model.Volume, own model.Volumes, resumes bool) {
	mine, _ := own.At(v.Path)
	shared := mine.Path == v.Path && mine.Dir == v.Dir
	switch dir := writtenDir(id, writer, v); {
	case shared && resumes:
	case !shared || r.mountsSubdir(mine):
		r.emit(Warning{Text: fmt.Sprintf("results do not cover volumes, so what %s wrote to %q is not copied into this job", id, v.Path)})
	case dir != v.Path:
		r.emit(Warning{Text: fmt.Sprintf("--from does not cover volume %q; this job finds the files of %s in %s/", v.Path, id, dir)})
	}
}

// warnOfHiddenResults explains what the host does if a source has results below a mount point.
func (r *Tracker) warnOfHiddenResults(id string, v model.Volume) {
	effect := "this job fails if %s has results there"
	if volumedir.IsManaged(v.Dir) && !r.mountsSubdir(v) {
		effect = "this job sees its current contents, not the results that %s has there"
	}
	r.emit(Warning{Text: fmt.Sprintf("%q is a volume, so %s; to use those results, add %s", v.Path, fmt.Sprintf(effect, id), r.omitFlag(v))})
}

// mountsSubdir reports whether the new job sees only an array member's subdirectory of a volume.
func (r *Tracker) mountsSubdir(v model.Volume) bool {
	repeatsMember := r.again != nil && r.again.job.VolumeSubdir != ""
	return v.Mode == model.VolumeOutputs && (r.Members != nil || repeatsMember)
}

// omitFlag returns the "--volume PATH=" flag that removes v, with the path in the form that
// ApplyVolumeFlags expects.
func (r *Tracker) omitFlag(v model.Volume) string {
	root, name := r.Files, v.Path
	if root == "" && r.again != nil {
		root = r.again.origin.Sync
	}
	if here, inside := localpath.Below(localpath.Real(root), localpath.Real(".")); inside && !r.Elsewhere {
		name, _ = filepath.Rel(here, name) // both are relative to the project
	}
	return "--volume " + textfmt.ShellWord(filepath.ToSlash(name)+"=")
}

// sourceJob looks up a job, or one member of an array. After most errors it returns nil, nil,
// because the submission will report the same error. It does return an overload error, because the
// submission could outlast the overload and succeed without the caller's check.
func (r *Tracker) sourceJob(id string) (*wire.Job, error) {
	if r.again != nil && r.again.job.ID == id {
		return r.again.job, nil
	}
	queueing, stop := r.queueContext()
	defer stop()
	ctx, cancel := overload.WithTimeout(queueing, adviceTimeout)
	defer cancel()
	j, err := r.Track(ctx, r.Submitter).earlier(id)
	if failure.IsOverload(err) && queueing.Err() == nil {
		return nil, err
	}
	return j, nil
}
