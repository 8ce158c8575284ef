package volume

import (
	"context"
	"fmt"
	"path"
	"slices"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/project"
	"rcd/cmd/rc/internal/volumestate"
	"rcd/model"
)

// located is one of the checkout's volumes at its current location.
type located struct {
	// Volume has its Dir expanded. Its Hosts include those whose copy is outdated.
	model.Volume
	entry  project.VolumeEntry // as in .rc.yaml
	copies volumestate.Copies
}

// state returns the user's volume state.
func (s *Session) state(ctx context.Context) (_ *volumestate.Store, err error) {
	if s.store == nil {
		s.store, err = s.Cluster.VolumeState(ctx, s.Submitter)
	}
	return s.store, err
}

// locate returns the volumes at the mount points that the user typed. Without any, it returns all
// volumes of the checkout.
func (s *Session) locate(ctx context.Context, typed ...string) (all []located, _ error) {
	entries := s.File.Entries
	if len(typed) > 0 {
		entries = nil
	}
	for _, name := range typed {
		point := path.Clean(job.MountPoint(s.File.Root, s.File.Here, name))
		at := slices.IndexFunc(s.File.Entries, func(e project.VolumeEntry) bool { return e.Path == point })
		if at < 0 {
			return nil, failure.NotFound(fmt.Sprintf("%q is not a volume of this project. See: rc volume list", name))
		}
		entries = append(entries, s.File.Entries[at])
	}
	for _, entry := range entries {
		v, err := s.locateEntry(ctx, entry)
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, nil
}

func (s *Session) locateEntry(ctx context.Context, entry project.VolumeEntry) (located, error) {
	v := located{Volume: entry.Volume, entry: entry}
	store, err := s.state(ctx)
	if err != nil {
		return v, err
	}
	if v.Dir, err = s.dirOf(ctx, entry.Volume); err != nil {
		return v, err
	}
	if v.copies, err = store.Copies(v.Dir); err != nil {
		return v, err
	}
	v.Volume = v.copies.Follow(v.Volume)
	return v, nil
}
