package filecopy

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"rcd/internal/files/manifest"
)

// This file decides what a sync changes. It compares three versions of each path: the client's, the
// one in the manifest, and the one on the host.

// maxSources limits the number of sources in manifest.Header.Current. At the limit, a sync forgets
// all other sources. A forgotten source needs --force the next time it replaces or deletes a file.
const maxSources = 256

// volumeManifest is the host's manifest of a volume.
type volumeManifest struct {
	manifest.Header
	records map[string]manifest.Record
}

// readVolumeManifest returns nil if the volume has no manifest.
func readVolumeManifest(file string) (*volumeManifest, error) {
	r, err := manifest.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer r.Close()
	m := &volumeManifest{Header: r.Header, records: map[string]manifest.Record{}}
	for {
		record, err := r.Next()
		if record == nil {
			return m, err
		}
		m.records[string(record.Name)] = *record
	}
}

func (m *volumeManifest) write(file string) error {
	return manifest.Write(file, m.Header, slices.Collect(maps.Values(m.records)))
}

func versionOf(e *entry) manifest.Version {
	switch e.Type {
	case typeDir:
		return manifest.Version{Kind: manifest.Dir}
	case typeLink:
		return manifest.Version{Kind: manifest.Link, Target: e.Target}
	}
	return manifest.Version{Kind: manifest.File, Size: e.Size, Modified: e.Modified}
}

func recordOf(e *entry) manifest.Record {
	return manifest.Record{Name: e.Path, Local: versionOf(e), Changed: e.Changed}
}

// looksEqual reports whether two versions from different machines match. It ignores time
// differences below a microsecond, because Windows stores times less precisely.
func looksEqual(a, b manifest.Version) bool {
	if time.Duration(a.Modified-b.Modified).Abs() < time.Microsecond {
		a.Modified = b.Modified
	}
	return a.Equal(b)
}

// isUploaded reports whether the file on the host is a version that rc uploaded, according to its
// manifest record. That is true if the file matches r.Stored. If r.Stored is nil or r is pending, a
// match with r.Local counts too.
func isUploaded(r manifest.Record, there manifest.Version) bool {
	if r.Stored != nil && r.Stored.Equal(there) {
		return true
	}
	return (r.Stored == nil || r.Pending) && r.Local.Equal(there)
}

// syncPlanner computes the plan of one sync.
type syncPlanner struct {
	SyncOptions
	SyncPlan
	old   *volumeManifest
	there map[string]manifest.Version // the files on the host
	local map[string]*entry

	next   *volumeManifest // the new manifest; paths in send and remove are Pending
	send   map[string]bool
	linked map[string]bool // see SyncPlan.Linked
	remove []string        // the paths to delete, each directory after its contents
	// growth is the net change in the volume's size, in bytes. overlap is the extra space needed
	// while the old and new versions of a replaced file briefly both exist.
	growth, overlap int64
}

// planSync plans a sync from the client's list. old is nil if the volume has no manifest.
func planSync(list []entry, old *volumeManifest, there map[string]manifest.Version, interrupted bool, how SyncOptions) (*syncPlanner, error) {
	p := &syncPlanner{SyncOptions: how, old: old, there: there, local: make(map[string]*entry, len(list)), send: map[string]bool{}, linked: map[string]bool{}}
	p.NoManifest, p.Interrupted = old == nil, interrupted
	if old == nil {
		p.old = &volumeManifest{}
	}
	p.next = &volumeManifest{Header: manifest.Header{Source: list[0].Source}, records: make(map[string]manifest.Record, len(list))}
	for i := range list[1:] {
		e := &list[i+1]
		p.local[string(e.Path)] = e
		p.planListed(e)
	}
	if err := p.planRemovals(); err != nil {
		return nil, err
	}
	p.planSources()
	return p, nil
}

// recorded returns the record of a path in the old manifest. It clears the ctime if the manifest
// came from another source, because ctimes from different directories are not comparable.
func (p *syncPlanner) recorded(name string) (manifest.Record, bool) {
	r, known := p.old.records[name]
	if p.old.Source != p.next.Source {
		r.Changed = 0
	}
	return r, known
}

// planListed plans what to do with one entry of the client's file list.
func (p *syncPlanner) planListed(e *entry) {
	name, next := string(e.Path), recordOf(e)
	there, exists := p.there[name]
	old, known := p.recorded(name)
	uploaded := known && isUploaded(old, there)
	sameAsRecorded := known && looksEqual(old.Local, next.Local)
	rewritten := sameAsRecorded && old.Changed != 0 && old.Changed != next.Changed
	notArrived := old.Pending && old.Stored != nil && old.Stored.Equal(there)
	unfinished := notArrived || (old.Pending && !uploaded)
	edited := !sameAsRecorded || rewritten || unfinished
	hasLinkTarget := exists && e.isOutside() && there.Kind != manifest.Link && !uploaded

	switch {
	// The client has a symlink that points outside the source, but the host has real files there.
	// Keep them, because they may be the only copy of the link's target.
	case hasLinkTarget:
		p.Linked.add(name)
		p.linked[name] = true
		next.Stored = &manifest.Version{}
		p.next.records[name] = next
	case !exists, there.Kind != next.Local.Kind: // planRemovals removes any entry of the other type
		p.planUpload(e, &p.Added)
	case e.Type == typeDir:
		p.next.records[name] = next
	case uploaded && !edited, looksEqual(there, next.Local) && !rewritten && !notArrived:
		if !uploaded && !old.Pending && !p.NoManifest { // probably a job's file that the user has downloaded
			next.Stored = &manifest.Version{}
		} else if !there.Equal(next.Local) {
			next.Stored = &there
		}
		p.next.records[name] = next
	case !edited && !p.Restore:
		p.Kept.add(name)
		old.Changed = next.Changed
		p.next.records[name] = old
	default:
		if p.isForeign(name, next.Local.Modified) {
			p.Foreign.add(name)
		}
		p.planUpload(e, &p.Replaced)
		p.growth -= there.Size
		p.overlap = max(p.overlap, min(there.Size, e.Size))
		p.Loss.addReplaced(name, there.Size, next.Local.Size)
	}
}

func (l *SyncLoss) addReplaced(name string, oldSize, newSize int64) {
	lost := max(oldSize-newSize, 0)
	l.Shrunk += lost
	if lost > newSize {
		l.Truncated.add(name)
		l.TruncatedBy += lost
	}
}

// isForeign reports whether something other than rc wrote a file on the host. Without a manifest, the
// only sign is that the file is newer than its replacement.
func (p *syncPlanner) isForeign(name string, replacementModified int64) bool {
	if p.NoManifest {
		return p.there[name].Modified > replacementModified
	}
	old, known := p.recorded(name)
	return !known || !isUploaded(old, p.there[name])
}

func (p *syncPlanner) planUpload(e *entry, tally *SyncFiles) {
	name, next := string(e.Path), recordOf(e)
	next.Stored, next.Pending = new(p.there[name]), true
	p.next.records[name] = next
	p.send[name] = true
	if e.Type == typeDir {
		p.Dirs++
		return
	}
	tally.add(name)
	p.Bytes += e.Size
	p.growth += e.Size
}

// planRemovals decides whether to delete each path on the host that the client lacks, or that has a
// different file type on the client.
func (p *syncPlanner) planRemovals() error {
	type contents struct{ size, modified int64 }
	added := map[contents]int{}
	for name := range p.send {
		if e := p.local[name]; e.Type == typeFile && p.there[name].Kind != manifest.File {
			added[contents{e.Size, e.Modified}]++
		}
	}
	occupied := map[string]bool{} // directories that keep at least one entry
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(p.there))) {
		there, e := p.there[name], p.local[name]
		old, known := p.recorded(name)
		isDir := there.Kind == manifest.Dir
		if p.isLinked(name) {
			continue
		}
		if known && !isDir {
			p.Uploaded++
		}
		if e != nil && versionOf(e).Kind == there.Kind {
			p.Loss.Total += there.Size
			continue
		}
		inTheWay := p.isInTheWay(name)
		// Replacing an uploaded link to the outside, usually with its target, deletes no data.
		if e != nil && LeadsOut(name, string(there.Target)) && !p.isForeign(name, 0) {
			p.remove = append(p.remove, name)
			continue
		}
		if inTheWay && p.NoDelete && !isDir {
			return fmt.Errorf("%q has changed its type locally, so it must be deleted; omit --no-delete", p.retyped(name))
		}
		unwanted := known || p.NoManifest
		if stays := !unwanted || p.NoDelete || occupied[name]; stays && !inTheWay {
			occupied[path.Dir(name)] = true
			if known && isUploaded(old, there) {
				p.next.records[name] = old
				p.Loss.Total += there.Size
			}
			if unwanted && !isDir {
				p.Spared.add(name)
			}
			continue
		}
		p.remove = append(p.remove, name)
		if e == nil {
			p.next.records[name] = manifest.Record{Name: []byte(name), Stored: &there, Pending: true}
		}
		if isDir {
			p.Dirs++
			continue
		}
		p.Deleted.add(name)
		p.Loss.Total += there.Size
		p.growth -= there.Size
		if !p.NoManifest && p.isForeign(name, 0) {
			p.Foreign.add(name)
		}
		if same := (contents{there.Size, there.Modified}); added[same] > 0 {
			added[same]--
			p.Renamed++
		} else {
			p.Loss.Deleted += there.Size
		}
	}
	return nil
}

// isLinked reports whether name is at or below one of the paths in SyncPlan.Linked.
func (p *syncPlanner) isLinked(name string) bool {
	for above := name; above != "." && len(p.linked) > 0; above = path.Dir(above) {
		if p.linked[above] {
			return true
		}
	}
	return false
}

// retyped returns name or its ancestor if that path has a different file type on the client than on
// the host, and "" otherwise. The caller must have ruled out that name has the same type on both
// sides.
func (p *syncPlanner) retyped(name string) string {
	for above := name; above != "."; above = path.Dir(above) {
		if e := p.local[above]; e != nil && (above == name || e.Type != typeDir) {
			return above
		}
	}
	return ""
}

func (p *syncPlanner) isInTheWay(name string) bool { return p.retyped(name) != "" }

// planSources sets OtherSource if the sync would undo changes that were uploaded from another local
// directory. It also computes the new manifest's Header.Current, which records the sources that the
// volume is up to date with.
func (p *syncPlanner) planSources() {
	source := p.next.Source
	current, known := p.old.Current[source]
	switch {
	case p.NoManifest, current:
	case p.Replaced.Count+p.Deleted.Count > 0:
		p.OtherSource = true
	case known && p.Changes() > 0: // the other source may have deleted what this one would add
		p.OtherSource = true
	case p.Interrupted && p.Spared.Count > 0: // only the other source can complete those files
		p.OtherSource = true
	}
	p.next.Current = map[string]bool{}
	if len(p.old.Current) < maxSources {
		for other, wasCurrent := range p.old.Current {
			p.next.Current[other] = wasCurrent && p.Changes() == 0
		}
	}
	if current || p.NoManifest || p.Spared.Count == 0 {
		p.next.Current[source] = true
	}
}
