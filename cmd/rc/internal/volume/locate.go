package volume

import (
	"context"
	"fmt"
	"path"
	"slices"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/project"
	"rcd/model"
)

// located is one of the checkout's volumes at its current location.
type located struct {
	// Volume has {user} replaced in its Dir. Its Hosts include the hosts whose copy is outdated.
	model.Volume
	// entry is the volume's entry in .rc.yaml. If the file gives only a path and a mode, the hosts
	// and directory are filled in from the checkout's state.
	entry    project.VolumeEntry
	declared bool // .rc.yaml names no directory
	copies   volumestate.Copies
}

// isPlaced reports whether the checkout has a location for the volume.
func (v located) isPlaced() bool { return !volumeentry.IsDeclaration(v.Volume) }

// current returns the volume on its current hosts, but with {user} not expanded.
func (v located) current() model.Volume {
	current := v.entry.Volume
	current.Hosts = v.Hosts
	return current
}

func (s *Session) notAddedError(ctx context.Context, v located) error {
	return s.Cluster.NotAddedError(ctx, s.store, s.File.SourceOf(v.entry).Slot)
}

// state returns the user's volume state. The first call opens it and sets s.store.
func (s *Session) state(ctx context.Context) (_ *volumestate.Store, err error) {
	if s.store == nil {
		s.store, err = s.Cluster.VolumeState(ctx, s.Submitter)
	}
	return s.store, err
}

// locate returns the volumes at the mount points that the user typed. If typed is empty, it returns
// all volumes for which the checkout has a location.
func (s *Session) locate(ctx context.Context, typed ...string) (all []located, _ error) {
	entries := s.File.Entries
	if len(typed) > 0 {
		entries = nil
	}
	for _, name := range typed {
		if name == "" { // probably an unset shell variable
			return nil, &failure.Usage{Text: "the path is empty"}
		}
		point := path.Clean(volumeentry.MountPoint(s.File.Root, s.File.Here, name))
		at := slices.IndexFunc(s.File.Entries, func(e project.VolumeEntry) bool { return s.localPath(e.Path) == s.localPath(point) })
		if at < 0 {
			return nil, failure.NotFound(fmt.Sprintf("%q is not a volume of this project", name), showVolumes)
		}
		entries = append(entries, s.File.Entries[at])
	}
	for _, entry := range entries {
		v, err := s.locateEntry(ctx, entry)
		if err != nil {
			return nil, err
		}
		if v.isPlaced() {
			all = append(all, v)
		} else if len(typed) > 0 {
			return nil, s.notAddedError(ctx, v)
		}
	}
	return all, nil
}

// locateEntry returns the current location of an entry's volume. It also succeeds if the checkout
// has no location for the volume; see isPlaced.
func (s *Session) locateEntry(ctx context.Context, entry project.VolumeEntry) (located, error) {
	store, err := s.state(ctx)
	if err != nil {
		return located{}, err
	}
	from := s.File.SourceOf(entry)
	current, copies, err := job.Locate(store, entry.Volume, from)
	if from.Declared {
		entry.Volume = current
	}
	return located{Volume: store.Expand(current), entry: entry, declared: from.Declared, copies: copies}, err
}
