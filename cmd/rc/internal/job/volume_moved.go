package job

import (
	"context"
	"slices"

	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/slashpath"
	"rcd/model"
	"rcd/wire"
)

// VolumeMoved reports whether the project now uses another host or directory for v, a volume that the
// job took from .rc.yaml, or has no location for it. It returns false for a job submitted on another
// machine. After an error, the caller must not treat the volume's files as the project's.
func (c Cluster) VolumeMoved(ctx context.Context, j *wire.Job, v model.Volume) (bool, error) {
	o := originOf(j)
	if o.Sync == "" {
		return false, nil
	}
	entries, sources, _ := project.DefaultVolumes(c.Config, o.Sync) // an invalid file shows no move
	from := o.Sources[v.Path]
	entry, _ := entries.At(v.Path)
	switch {
	case from.Declared:
		entry = volumeentry.Declare(v)
	case entry.Path == v.Path && wasDefault(v, j.Submitter, o.Volumes):
		from = sources[v.Path]
	default:
		return false, nil
	}
	store, err := c.VolumeState(ctx, j.Submitter)
	if err != nil {
		return false, err
	}
	current, _, err := Locate(store, entry, from)
	if err != nil {
		return false, err
	}
	return !isSameCopy(v, store.Expand(current)), nil
}

// wasDefault reports whether a job's volume is one of the entries that the project's defaults had at
// its submission.
func wasDefault(v model.Volume, user string, submitted []string) bool {
	return slices.ContainsFunc(submitted, func(text string) bool {
		entry, err := model.ParseVolume(text)
		entry.Hosts = nil // the volume may have moved before the submission
		return err == nil && isSameCopy(v, entry.ForUser(user))
	})
}

// isSameCopy reports whether a job's volume is at the location of an expanded entry.
func isSameCopy(v, entry model.Volume) bool {
	sharesHost := len(v.Hosts) == 0 || slices.ContainsFunc(v.Hosts, entry.IsOn)
	// A repeated array member mounts a subdirectory.
	inDir := slashpath.Within(v.Dir, entry.Dir)
	return entry.Path == v.Path && sharesHost && inDir
}
