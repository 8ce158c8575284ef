package fetch

import (
	"cmp"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/fetchplan"
)

// This file chooses what to download. It reads no contents, and changes nothing.

// result tracks one file, symlink or directory of the job's results through a fetch.
type result struct {
	files.File
	name     string // intended path, relative to the destination
	state    fetchplan.State
	at       string // current local path, or ""
	contents string // see mirror.ContentsOf; set after the download
	paged    bool   // a page has delivered it to the stage; see transfer.pullPages
	original string // contents as the job wrote them; set only with transfer.fromRecord
	isTable  bool   // this is an array's members.csv
	moved    bool   // this fetch moved it to at
	earlier  string // a local file that may be an earlier version, or ""
	unseen   string // the job whose version was replaced but not sent to this job, or ""

	// follows is set if --watch downloads the file only because it may be a log that has grown; see
	// mayBeGrowingLog.
	follows  bool
	extends  string // see fetchplan.Result.Extends
	appended bool   // this fetch appended to the local file

	// newlyNamed is set if the local copy was downloaded automatically, and this is the first fetch
	// that requests it by name.
	newlyNamed bool

	unverified *unverifiedCopy // set if the download only serves to verify a local copy
}

// wasEdited reports whether the user changed the result while it was set aside in j-12/. Such a
// file is moved into place as an edited output, which later fetches of this job do not overwrite.
func (r *result) wasEdited() bool { return r.original != "" && r.original != r.contents }

// planned returns the result as the planner sees it.
func (r *result) planned() fetchplan.Result {
	kind := fetchplan.File
	if r.Mode.IsDir() {
		kind = fetchplan.Dir
	} else if r.Target != "" {
		kind = fetchplan.Link
	}
	return fetchplan.Result{JobID: r.JobID, Name: r.name, Kind: kind, State: r.state, At: r.at, Contents: r.contents, Extends: r.extends}
}

// choose sets the state of each result, and returns the files and links to download.
func (t *transfer) choose() (wanted []*result) {
	t.report.Postponed, t.report.PostponedBytes = 0, 0
	for _, r := range t.unchosen {
		r.state, r.at = fetchplan.Unrequested, t.find(r, r.name, anyCopy)
	}
	// With --mirror, postpone downloads folder by folder. Otherwise, all files form one group.
	groups := map[string][]*result{}
	for _, r := range t.results {
		r.state, r.at = t.locate(r)
		if r.state != fetchplan.Missing {
			continue
		}
		// The local copy probably matches, so the download is cheap and is never postponed.
		if r.unverified != nil {
			wanted = append(wanted, r)
			continue
		}
		group := ""
		if t.mirrors() {
			group = r.planned().Folder()
		}
		groups[group] = append(groups[group], r)
	}
	// The smallest folders come first, so that as many as possible arrive complete.
	smallerFirst := func(a, b []*result) int {
		return cmp.Or(cmp.Compare(sizeOf(a), sizeOf(b)), cmp.Compare(a[0].name, b[0].name))
	}
	room := cmp.Or(t.Limit, math.MaxInt64)
	for _, group := range slices.SortedFunc(maps.Values(groups), smallerFirst) {
		fitting := t.postpone(group, room)
		wanted = append(wanted, fitting...)
		room -= sizeOf(fitting)
	}
	return wanted
}

func sizeOf(results []*result) (size int64) {
	for _, r := range results {
		size += r.Bytes
	}
	return size
}

// postpone returns the results to download within a budget of room bytes. If they do not all fit,
// it returns only the small files that do, and marks the rest as postponed.
func (t *transfer) postpone(wanted []*result, room int64) []*result {
	if sizeOf(wanted) <= room {
		return wanted
	}
	for _, r := range slices.SortedStableFunc(slices.Values(wanted), func(a, b *result) int { return cmp.Compare(a.Bytes, b.Bytes) }) {
		room -= r.Bytes
		if r.Bytes > smallFile || room < 0 {
			r.state = fetchplan.Postponed
			t.report.Postponed++
			t.report.PostponedBytes += r.Bytes
		}
	}
	return slices.DeleteFunc(wanted, func(r *result) bool { return r.state == fetchplan.Postponed })
}

// locate looks for a local copy of a result from an earlier fetch. If a copy has the right size and
// modification time but its contents cannot be trusted, locate returns fetchplan.Missing and sets
// r.unverified, so that the result is downloaded and compared with the copy.
func (t *transfer) locate(r *result) (state fetchplan.State, at string) {
	r.unverified = nil
	state, at = t.locateCopy(r, t.trusts)
	if state != fetchplan.Missing || r.earlier == "" {
		return state, at
	}
	if state, at := t.locateCopy(r, anyCopy); state != fetchplan.Missing {
		r.unverified, r.earlier = &unverifiedCopy{state, at}, at
	}
	return fetchplan.Missing, ""
}

// copyFilter reports whether a local file with the same size and modification time as r counts as a
// copy of r.
type copyFilter func(r *result, local string) bool

func anyCopy(*result, string) bool { return true }

func (t *transfer) locateCopy(r *result, accepts copyFilter) (state fetchplan.State, at string) {
	if r.Mode.IsDir() {
		return fetchplan.Staged, ""
	}
	if t.fromRecord {
		return fetchplan.Aside, r.at
	}
	at = t.find(r, r.name, accepts)
	// With --mirror, a copy under an alternative name such as link.j-12 counts as present only for
	// symlinks and special names, and never with --force.
	mustBeInPlace := t.mirrors() && (r.planned().IsData() || t.resolvesConflicts())
	if t.fromVolume && t.Force {
		mustBeInPlace = r.Bytes <= smallFile || t.isNamed(r.name)
	}
	if at == r.name || (at != "" && !mustBeInPlace) {
		return fetchplan.Present, at
	}
	if t.mirrors() {
		if at := t.find(r, path.Join(t.id, r.name), accepts); at != "" {
			return fetchplan.Aside, at
		}
	}
	return fetchplan.Missing, ""
}

// find returns the local path that already contains a result, or "". It tries name, and then
// alternatives such as loss.j-12.png. If it finds a different file there, it sets r.earlier.
func (t *transfer) find(r *result, name string, accepts copyFilter) string {
	parent := t.to.findDirectory(path.Dir(name), r.JobID)
	if parent == "" {
		return ""
	}
	for n := fetchplan.FirstCandidate(name); ; n++ {
		local := path.Join(parent, fetchplan.Candidate(path.Base(name), r.JobID, n))
		// parent contains no symlinks, so os.Lstat is safe. root.Lstat would reopen parent.
		info, err := os.Lstat(t.to.Absolute(local))
		if err == nil && t.to.resembles(local, info, r) && accepts(r, local) {
			return local
		}
		if err == nil && info.Mode().IsRegular() {
			r.earlier = local
		}
		// An unused name normally ends the search. However, database journals and ignore files may
		// have been saved under a later alternative.
		if err != nil && !t.to.Exists(fetchplan.DatabaseOf(local)) && !fetchplan.IsGitignore(local) {
			return ""
		}
	}
}

// findDirectory returns the existing local directory that corresponds to a result directory,
// possibly under an alternative name. It returns "" if there is none.
func (d *destination) findDirectory(name, jobID string) string {
	if name == "." || d.Dirs[name] {
		return name
	}
	parent := d.findDirectory(path.Dir(name), jobID)
	if parent == "" {
		return ""
	}
	for n := fetchplan.FirstCandidate(name); ; n++ {
		local := path.Join(parent, fetchplan.Candidate(path.Base(name), jobID, n))
		info, err := d.root.Lstat(local)
		if err != nil {
			return ""
		}
		if info.IsDir() {
			d.Dirs[local] = true
			return local
		}
	}
}

// resembles reports whether a local file has a result's size and modification time or, if the
// result is a symlink, the same target.
func (d *destination) resembles(local string, info fs.FileInfo, r *result) bool {
	if r.Target != "" {
		target, _ := d.root.Readlink(local)
		return filepath.ToSlash(target) == r.Target
	}
	if !info.Mode().IsRegular() || info.Size() != r.Bytes {
		return false
	}
	same := info.ModTime().Sub(r.Modified).Abs() < time.Microsecond && sameUse(info.Mode(), r.Mode)
	return same || d.ledger.Get(d.Absolute(local)).Stamps == stampsOf(r, info)
}
