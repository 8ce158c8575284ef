package fetch

import (
	"cmp"
	"context"
	"maps"
	"math"
	"path"
	"slices"
	"time"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/mirror"
	"rcd/internal/worktree"
)

// With --mirror, the results of a folder arrive together: in their places, or else in a directory with the
// name of the job.

// folder has the results of one folder of package mirror.
type folder struct {
	name    string
	results []*result // with the directories
	lacking []*result // the files and links that are not in their places
	bytes   int64     // of those that must be copied
	partial bool      // the user has not asked for all that is lacking
	behind  bool      // some of them have not arrived
	diverts string    // why they do not get their places; "": they do
}

// await records that the newest state of a folder is not in place.
func (t *transfer) await(f *folder) error {
	self := mirror.JobOf(t.job)
	var names []string
	for _, r := range f.lacking {
		names = append(names, r.name)
		if o, known := t.record.Outputs[r.name]; known && f.behind && !slices.Contains(o.Heirs, self) && t.wasGiven(r.name, o.Contents) {
			o.Heirs = append(o.Heirs, self)
			t.record.Outputs[r.name] = o
		}
	}
	return t.record.Await(self, f.name, names)
}

// outdate is Record.Outdate for all results, because --from can also bring those that are not in place.
func (t *transfer) outdate(record *mirror.Record) {
	var built time.Time
	for _, r := range t.results {
		if r.isData() && r.Modified.After(built) {
			built = r.Modified
		}
	}
	if !built.IsZero() {
		record.Outdate(t.bundleID(), built)
	}
}

// aside returns a result with its name in the directory of the job.
func (t *transfer) aside(r *result) *result {
	return &result{File: r.File, name: path.Join(t.id, r.name)}
}

// chooseFolders is choose for a mirror. The smaller folders come whole, as far as they fit.
func (t *transfer) chooseFolders() (wanted []*result) {
	byName := map[string]*folder{}
	for _, r := range t.results {
		name := mirror.FolderOf(r.name, r.Mode.IsDir())
		f := cmp.Or(byName[name], &folder{name: name})
		byName[name], f.results = f, append(f.results, r)
		switch {
		case r.Mode.IsDir():
		case t.to.isInPlace(r):
			t.report.Unchanged++
		default:
			f.lacking = append(f.lacking, r)
			r.diverted = t.to.isInPlace(t.aside(r))
			if !r.diverted {
				f.bytes += r.Bytes
			}
		}
	}
	for _, r := range t.unchosen {
		if f := byName[mirror.FolderOf(r.name, false)]; f != nil && r.isData() && !t.to.isInPlace(r) {
			f.partial = true
		}
	}
	t.folders = slices.SortedFunc(maps.Values(byName), func(a, b *folder) int { return cmp.Or(cmp.Compare(a.bytes, b.bytes), cmp.Compare(a.name, b.name)) })
	room := cmp.Or(t.Limit, math.MaxInt64)
	for _, f := range t.folders {
		for _, r := range t.postpone(slices.DeleteFunc(slices.Clone(f.lacking), func(r *result) bool { return r.diverted }), room) {
			wanted, room = append(wanted, r), room-r.Bytes
		}
	}
	slices.SortFunc(t.folders, func(a, b *folder) int { return cmp.Compare(a.name, b.name) })
	return wanted
}

// placeFolders moves what has arrived, under the lock of the record. Ctrl-C does not end it within a folder.
func (t *transfer) placeFolders(ctx context.Context, record *mirror.Record) error {
	t.record, t.to.given = record, t.wasGiven
	self, arrived := mirror.JobOf(t.job), t.failed == nil && ctx.Err() == nil
	progress := record.Jobs[self]
	final := t.ended && !t.Saved && !progress.Fetched
	removals, err := t.removals(ctx, final && arrived)
	if err != nil {
		return err
	}
	for _, f := range t.folders {
		f.behind = !arrived || t.incomplete || t.ended && slices.ContainsFunc(f.lacking, t.isMissing)
		f.diverts = t.whyDiverted(f, removals)
		if f.diverts == "" && f.name != mirror.Top {
			_, _ = t.to.directory(f.name, t.id, true) // before Await, for its mode; place reports an error
		}
		// If rc is killed among the renames, the record keeps the half of a folder from going out.
		if f.diverts == "" || f.behind && final && !f.partial {
			err = cmp.Or(err, t.await(f))
		}
	}
	t.outdate(record)
	progress.Tried = progress.Tried || final && len(t.Paths) == 0 && !t.incomplete
	progress.Failed = t.ended && !t.succeeded
	record.Jobs[self] = progress
	if err := cmp.Or(err, record.Save()); err != nil || !arrived {
		return err
	}
	for _, f := range t.folders {
		if f.diverts == "" {
			t.placeFolder(f)
		} else {
			t.divertFolder(f)
		}
	}
	t.remove(removals)
	if final && len(t.Paths) == 0 && !slices.ContainsFunc(t.folders, func(f *folder) bool { return f.behind || f.diverts != "" }) {
		progress.Fetched = len(t.report.Warnings) == 0
		record.Jobs[self] = progress
	}
	return nil
}

// isMissing reports whether a file is not on this machine.
func (t *transfer) isMissing(r *result) bool {
	_, err := t.to.root.Lstat(t.arrivedAt(r))
	return r.postponed || r.Target == "" && err != nil
}

// arrivedAt returns where a file is before it gets its place.
func (t *transfer) arrivedAt(r *result) string {
	if r.diverted {
		name := t.aside(r).name
		return cmp.Or(t.to.locals[name], name) // an ignore file may have been renamed there
	}
	return t.stage.of(r.JobID, r.Path)
}

func (t *transfer) placeFolder(f *folder) {
	missing := t.report.Missing
	for _, r := range f.lacking {
		t.placeFrom(r, t.arrivedAt(r))
	}
	f.behind = t.failed != nil && t.report.Missing > missing
	self, written := mirror.JobOf(t.job), map[string]bool{}
	for _, r := range f.results {
		written[r.name] = true
	}
	t.record.Settle(f.name, func(name string, by mirror.Job) bool {
		return !f.behind && (by == self || written[name] && t.isSource(by.ID, name))
	})
	t.finishDirectories(f.results)
	t.addOutputs(t.record, f.results)
	t.clearAside(f)
}

// addOutputs records the results that are in their places.
func (t *transfer) addOutputs(record *mirror.Record, results []*result) {
	for _, r := range results {
		known := record.Outputs[r.name]
		switch {
		case r.Mode.IsDir():
			if t.to.dirs[r.name] == r.name {
				record.Add(r.name, mirror.JobOf(t.job), "")
			}
		case r.placed != "":
			record.Add(r.name, mirror.JobOf(t.job), r.placed)
		case known.Modified == r.Modified.UnixNano() && known.Size == r.Bytes:
		case t.to.isInPlace(r) && t.to.isAt(r, r.name): // the record was deleted or not saved
			if contents, err := t.to.contentsOf(r.name); err == nil {
				record.Add(r.name, mirror.JobOf(t.job), contents)
			}
		}
	}
}

func (t *transfer) divertFolder(f *folder) {
	here := slices.DeleteFunc(slices.Clone(f.lacking), func(r *result) bool { return r.postponed })
	if len(here) == 0 {
		return
	}
	if err := makeMarked(t.to.root, t.id); err != nil {
		t.failed, f.behind = cmp.Or(t.failed, err), true
		return
	}
	for _, r := range here {
		if r.diverted {
			t.report.Unchanged++
		} else {
			t.place(t.aside(r))
		}
	}
	t.report.Diverted = append(t.report.Diverted, failure.Diverted{Folder: f.name, As: path.Join(t.id, f.name), Why: f.diverts})
	if f.behind = f.behind || t.failed != nil; !f.behind && !f.partial {
		t.record.Settle(f.name, func(_ string, by mirror.Job) bool { return by == mirror.JobOf(t.job) })
	}
}

// clearAside removes the rest of a folder in the directory of the job: links, and empty directories.
func (t *transfer) clearAside(f *folder) {
	if !slices.ContainsFunc(f.lacking, func(r *result) bool { return r.diverted }) {
		return
	}
	for _, r := range slices.Backward(f.results) {
		if name := t.aside(r).name; t.to.dirs[name] == name || r.diverted && r.Target != "" && t.to.isAt(r, name) {
			_ = t.to.root.Remove(name) // it may have the user's files
			delete(t.to.dirs, name)
		}
	}
	worktree.RemoveFetched(t.to.root, t.id)
}

// removals returns the contents of the outputs that the job has deleted, and that are unchanged here.
func (t *transfer) removals(ctx context.Context, due bool) (map[string]string, error) {
	if !due || t.incomplete {
		return nil, nil
	}
	gone := map[string]string{}
	for _, name := range t.deleted {
		gone[name] = ""
	}
	for name, o := range t.record.Outputs { // --watch has brought these; a lost attempt has not deleted its files
		if o.By == mirror.JobOf(t.job) && t.listsAll {
			gone[name] = ""
		}
	}
	for _, r := range slices.Concat(t.results, t.unchosen) {
		delete(gone, r.name)
	}
	maps.DeleteFunc(gone, func(name, _ string) bool { return len(t.scope) > 0 && !files.Covers(t.scope, name) })
	if !t.succeeded { // an old journal would damage the database that replaces its own
		maps.DeleteFunc(gone, func(name, _ string) bool {
			database, _ := databaseOf(name)
			_, comes := t.to.locals[database]
			return !comes
		})
	}
	if len(gone) == 0 {
		return nil, nil
	}
	tree, err := t.record.List(ctx)
	if err != nil {
		return nil, err
	}
	t.deleted = slices.Collect(maps.Keys(gone))
	removals := map[string]string{}
	for _, e := range tree.Entries {
		if _, isGone := gone[e.Path]; !isGone || !t.record.IsOutput(e) {
			continue
		}
		contents, _ := t.to.contentsOf(e.Path) // a directory has none
		if contents == t.record.Outputs[e.Path].Contents && (e.Mode.IsDir() || t.wasGiven(e.Path, contents)) {
			removals[e.Path] = contents
		}
	}
	return removals, nil
}

// remove deletes the removals in the folders that have arrived in place, or in which the job has only deleted.
func (t *transfer) remove(removals map[string]string) {
	if removals == nil {
		return
	}
	stays, gone := map[string]bool{}, map[string]map[string]bool{}
	for _, f := range t.folders {
		stays[f.name] = f.behind || f.diverts != ""
	}
	for _, name := range t.deleted {
		folder := mirror.FolderOf(name, false)
		if gone[folder] == nil {
			gone[folder] = map[string]bool{}
		}
		gone[folder][name] = true
	}
	for folder, names := range gone {
		t.record.Settle(folder, func(name string, by mirror.Job) bool { return names[name] && t.isSource(by.ID, name) })
	}
	for _, name := range slices.SortedFunc(maps.Keys(removals), compareRemovals) {
		if t.to.protectsFiles(name) {
			continue
		}
		isDir := removals[name] == ""
		if now, _ := t.to.contentsOf(name); stays[mirror.FolderOf(name, isDir)] || now != removals[name] {
			continue
		}
		if t.to.root.Remove(name) == nil { // a directory may have other files
			delete(t.record.Outputs, name)
			if !isDir {
				t.report.Deleted = append(t.report.Deleted, name)
			}
		}
	}
	slices.Sort(t.report.Deleted)
}
