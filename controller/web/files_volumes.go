package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"

	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file adds the files in a job's output volumes to its results, at the paths where the job saw
// them. Each file transfer names the job, so the controllers permit it only for the job's owner.

// hasOutputVolume reports whether a job has started with an output volume.
func hasOutputVolume(j *wire.Job) bool {
	return j.Volumes.HasOutputs() && (hasResults(j) || j.StartedAt != nil)
}

// volumesAt returns the output volumes that contain a path or are below it.
func (s *resultSource) volumesAt(name string) model.Volumes {
	return slices.DeleteFunc(slices.Clone(s.job.Volumes), func(v model.Volume) bool {
		overlaps := v.Contains(name) || slashpath.WithinRelative(v.Path, name)
		return v.Mode != model.VolumeOutputs || !overlaps
	})
}

// outputVolumeOf returns the output volume that contains a path.
func (s *resultSource) outputVolumeOf(name string) (model.Volume, bool) {
	v, found := s.job.Volumes.At(name)
	return v, found && v.Mode == model.VolumeOutputs
}

// inVolume converts a path that the job sees into a path from the volume's root. An array member
// sees only its own subdirectory.
func (s *resultSource) inVolume(v model.Volume, name string) string {
	return path.Join(".", s.job.VolumeSubdir, strings.TrimPrefix(name, v.Path))
}

// volumePathOnHost returns a path in a volume for a file transfer, which does not see the job's mounts.
func (s *resultSource) volumePathOnHost(v model.Volume, name string) string {
	onHost := path.Join(v.Dir, s.inVolume(v, name))
	if path.IsAbs(onHost) {
		return onHost
	}
	return "~/" + onHost
}

// list returns the results and output volume files at or below a path, sorted by path. warnings
// explain why some may be missing or out of date.
func (s *resultSource) list(ctx context.Context, name string) (files []resultFile, warnings []string, err error) {
	type part struct {
		files   []resultFile
		warning string
		err     error
	}
	volumes := s.volumesAt(name)
	parts := make([]part, 1+len(volumes))
	var listing sync.WaitGroup
	for i, v := range volumes {
		p := &parts[1+i]
		listing.Go(func() { p.files, p.warning, p.err = s.listVolume(ctx, v, name, maxList/len(volumes)) })
	}
	if _, inVolume := s.outputVolumeOf(name); hasResults(s.job) && !inVolume {
		p := &parts[0]
		p.files, p.warning, p.err = s.listResults(ctx, name)
		p.files = slices.DeleteFunc(p.files, func(f resultFile) bool {
			_, hidden := s.outputVolumeOf(string(f.Path))
			return hidden
		})
	}
	listing.Wait()
	for _, p := range parts {
		if p.err != nil {
			return nil, nil, p.err
		}
		files = append(files, p.files...)
		if p.warning != "" {
			warnings = append(warnings, p.warning)
		}
	}
	slices.SortStableFunc(files, func(a, b resultFile) int { return bundle.ComparePaths(a.Path, b.Path) })
	return files, warnings, nil
}

// listVolume returns the current files of a volume that are at or below a path. limit is the
// maximum size of the host's listing, in bytes.
func (s *resultSource) listVolume(ctx context.Context, v model.Volume, name string, limit int) (files []resultFile, warning string, err error) {
	if !v.Contains(name) {
		name = v.Path
	}
	inside := s.inVolume(v, name)
	ctx, cancel := context.WithTimeout(ctx, hostPatience)
	defer cancel()
	var offer *filecopy.Offer
	err = s.onHost(ctx, func(conn io.ReadWriteCloser) (err error) {
		parts := filecopy.VolumeParts{Named: [][]byte{[]byte(inside)}}
		if offer, err = filecopy.RequestVolume(ctx, conn, v.Dir, parts, filecopy.Options{MaxOffer: limit}); err == nil {
			offer.Finish()
		}
		return err
	})
	if hasCode(err, codeNotOwner) {
		return nil, "", err
	}
	if err != nil {
		return nil, s.whyNotListed(v, name, err), nil
	}
	for f := range offer.Files() {
		if f.Mode.IsDir() || !slashpath.WithinRelative(f.Path, inside) {
			continue
		}
		below := f.Path
		if inside != "." {
			below = strings.TrimPrefix(f.Path, inside)
		}
		e := bundle.Entry{Path: []byte(path.Join(name, below)), Type: bundle.Link, Target: []byte(f.Target)}
		if f.Target == "" {
			e.Type, e.Size, e.Modified = bundle.File, f.Size, f.Modified.UnixNano()
		}
		files = append(files, resultFile{Entry: e})
	}
	if n := offer.Unread(); n > 0 {
		warning = fmt.Sprintf("The job's account cannot read %s in volume %q.", textfmt.Count(n, "path"), v.Path)
	}
	return files, warning, nil
}

// whyNotListed explains why the files of a volume are missing, with the next step.
func (s *resultSource) whyNotListed(v model.Volume, name string, err error) string {
	command := "rc files " + s.job.ID + " " + textfmt.ShellWord(name)
	switch movedTo := filecopy.MovedTo(err); {
	case len(movedTo) > 0:
		return fmt.Sprintf("Volume %q has moved to %s. Open a newer job, or list its files with: %s", v.Path, strings.Join(movedTo, ", "), command)
	case errors.Is(err, filecopy.ErrLongOffer):
		return fmt.Sprintf("Volume %q has too many files for the dashboard. List them with: %s", v.Path, command)
	case errors.Is(err, filecopy.ErrNotFound):
		return fmt.Sprintf("Volume %q is missing on host %s. Check it with: rc volume list", v.Path, s.host())
	}
	return fmt.Sprintf("The files in volume %q are not shown. %s", v.Path, s.whyNotOnHost(err))
}
