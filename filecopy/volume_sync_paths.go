package filecopy

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"rcd/internal/files/manifest"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/slashpath"
)

// This file plans the sync of selected paths in an output volume. Jobs write all files in such a
// volume, so no manifest provides a base for a three-way comparison: the client's version simply
// replaces the selected paths. The volume has a manifest only while such a sync is unfinished. Its
// records list the paths that may contain a mix of old and new files.

// SyncPaths selects the parts of an output volume that a sync replaces. All paths are clean and
// relative to the volume. The source must contain only these paths, their contents and their parents.
type SyncPaths struct {
	Paths [][]byte `cbor:"1,keyasint"` // "." is the whole volume
	// Keep are the paths that stay as they are, although the source omits them.
	Keep [][]byte `cbor:"2,keyasint,omitempty"`
}

// Covers reports whether the sync may change a path.
func (s *SyncPaths) Covers(name string) bool {
	contains := func(dir []byte) bool { return slashpath.WithinRelative(name, string(dir)) }
	return slices.ContainsFunc(s.Paths, contains) && !slices.ContainsFunc(s.Keep, contains)
}

// planPathSync is planSync for SyncOptions.Only.
func planPathSync(list []entry, old *volumeManifest, there map[string]manifest.Version, interrupted bool, how SyncOptions) (*syncPlanner, error) {
	p := &syncPlanner{SyncOptions: how, old: old, there: there, local: make(map[string]*entry, len(list)), send: map[string]bool{}}
	p.Interrupted = interrupted
	if old == nil {
		p.old = &volumeManifest{}
	}
	p.next = &volumeManifest{Header: manifest.Header{Source: list[0].Source}, records: map[string]manifest.Record{}}
	for i := range list[1:] {
		e := &list[i+1]
		p.local[string(e.Path)] = e
		if err := p.planPathUpload(e); err != nil {
			return nil, err
		}
	}
	if err := p.planPathRemovals(); err != nil {
		return nil, err
	}
	for _, name := range how.Only.Paths {
		if _, planned := p.next.records[string(name)]; !planned {
			p.next.records[string(name)] = manifest.Record{Name: name, Pending: true}
		}
	}
	if interrupted {
		p.Unfinished = p.old.topPending()
	}
	// Completing this sync lets jobs use the volume again, so it must also cover every path that an
	// interrupted sync left unfinished.
	for _, name := range p.Unfinished {
		if how.Approved != nil && !(&SyncPaths{Paths: how.Only.Paths}).Covers(string(name)) {
			return nil, fmt.Errorf("the sync of %q in the volume was interrupted; finish that one first", name)
		}
	}
	return p, nil
}

func (p *syncPlanner) planPathUpload(e *entry) error {
	name, local := string(e.Path), versionOf(e)
	there, exists := p.there[name]
	switch {
	case looksEqual(there, local):
	case exists && !p.Only.Covers(name):
		return fmt.Errorf("%q is not a directory in the volume; sync that path instead", name)
	case there.Kind != local.Kind: // planPathRemovals removes any entry of the other type
		p.planUpload(e, &p.Added)
	default:
		p.planUpload(e, &p.Replaced)
		p.growth -= there.Size
		p.overlap = max(p.overlap, min(there.Size, e.Size))
		p.lose(name)
	}
	return nil
}

func (p *syncPlanner) planPathRemovals() error {
	occupied := map[string]bool{} // directories that keep at least one entry
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(p.there))) {
		there, e := p.there[name], p.local[name]
		isWanted := e != nil && versionOf(e).Kind == there.Kind
		stays := !p.Only.Covers(name) || p.NoDelete || occupied[name]
		switch {
		case isWanted:
			occupied[path.Dir(name)] = true
			continue
		case stays && p.isInTheWay(name):
			return fmt.Errorf("%q has changed its type locally; delete it in the volume first with rc volume clear", p.retyped(name))
		case stays:
			occupied[path.Dir(name)] = true
			if p.Only.Covers(name) && there.Kind != manifest.Dir {
				p.Spared.add(name)
			}
			continue
		}
		p.remove = append(p.remove, name)
		if there.Kind == manifest.Dir {
			p.Dirs++
			continue
		}
		p.Deleted.add(name)
		p.growth -= there.Size
		p.lose(name)
	}
	return nil
}

// lose records that the plan replaces or deletes a file on the host. In an output volume, every
// such file counts as written by a job.
func (p *syncPlanner) lose(name string) {
	p.Foreign.add(name)
	p.Newest = max(p.Newest, p.there[name].Modified)
}

// topPending returns the paths whose records are Pending, omitting any that are inside another such
// path.
func (m *volumeManifest) topPending() (names [][]byte) {
	for _, name := range slices.Sorted(maps.Keys(m.records)) {
		isTop := m.records[name].Pending
		for above := name; isTop && above != "." && above != "/"; {
			above = path.Dir(above)
			isTop = !m.records[above].Pending
		}
		if isTop {
			names = append(names, []byte(name))
		}
	}
	return names
}

// checkNotHalfSynced refuses to download the named paths of a volume while an unfinished sync
// leaves them with a mix of old and new files.
func checkNotHalfSynced(dir string, named [][]byte) error {
	if len(named) == 0 || !volumedir.IsHalfSynced(dir) {
		return nil
	}
	m, err := readVolumeManifest(volumedir.ManifestFile(dir))
	if m == nil {
		return err
	}
	requested, pending := SyncPaths{Paths: named}, SyncPaths{Paths: m.topPending()}
	for _, name := range slices.Concat(requested.Paths, pending.Paths) {
		if requested.Covers(string(name)) && pending.Covers(string(name)) {
			return fmt.Errorf("%q in the volume is a mix of two versions, because a sync has not finished; complete it with rc volume sync", name)
		}
	}
	return nil
}
