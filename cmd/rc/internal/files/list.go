package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/stored"
	"rcd/internal/files/bundle"
	"rcd/internal/files/rankcopy"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// List contains the result files of a job or job array, at or below a path.
type List struct {
	ID    string `json:"id"`
	Files []File `json:"files"` // sorted by job, then by path
	Bytes int64  `json:"bytes"`
	// Incomplete is set if a host's or array member's results could not be listed. Warnings
	// explains why.
	Incomplete bool `json:"incomplete,omitempty"`
	// PartlyDeleted is set if the results of a rank or member no longer exist.
	PartlyDeleted bool     `json:"-"`
	Warnings      []string `json:"warnings,omitempty"`

	// Deleted contains the paths that a --mirror job deleted. Only hosts report deletions; see
	// Query.Deleted.
	Deleted []string `json:"-"`

	path       string        // as requested
	only       []string      // as in Query
	needsHosts bool          // Query.Deleted
	job        *wire.Job     // nil for an array
	volumes    model.Volumes // the job's volumes, or one array member's

	locateVolume  stored.VolumeLocator
	transfers     *Transfers
	wantsReceipts bool // Query.Receipts
	inventories   []inventory
	// unreached says why a host that may have more results or deletions could not be listed.
	unreached string
	// shared parallels Warnings, but omits job IDs from the text so that identical warnings from
	// array members can be grouped.
	shared []sharedWarning
}

// sharedWarning is a warning whose text does not name its job. job is "" if it is about the whole array.
type sharedWarning struct{ job, text string }

func (l *List) warn(text string, shared sharedWarning) {
	l.Warnings, l.shared = append(l.Warnings, text), append(l.shared, shared)
}

// unlisted is the error returned when a job's results cannot be listed.
type unlisted struct {
	error
	shared sharedWarning
}

func (e *unlisted) Unwrap() error { return e.error }

// File is a result file or symlink. It can be a directory only if Query.Directories is set.
type File struct {
	JobID string `json:"job_id"`
	Path  string `json:"path"` // slash-separated, relative to the job's directory
	// RawPath is set if the path is not valid UTF-8, which a JSON string cannot represent.
	RawPath  []byte      `json:"raw_path,omitempty"`
	Bytes    int64       `json:"bytes"`
	Modified time.Time   `json:"modified"`
	Target   string      `json:"target,omitempty"` // symlink target
	Mode     fs.FileMode `json:"-"`                // permission bits and fs.ModeDir
	Place

	received bool // the job started with this file and did not change it
}

// Place is where a file was found.
type Place struct {
	Host string `json:"host,omitempty"` // empty if stored on the controllers
	// Until is when the file expires, unless it is evicted earlier to free disk space. It is zero
	// while a job needs the file.
	Until time.Time `json:"until,omitzero"`

	stored    *stored.Results // set if Host is empty
	rank      *wire.Job       // set if Host is not empty
	transfers *Transfers      // see Query.Transfers
	attempt   uint32          // the job attempt that the file comes from
	final     bool            // the job had stopped writing when this copy was stored or listed
	reader    *reader         // the reader that listed the file; nil in a Volume
}

// add appends an entry unless it is outside the requested paths.
func (l *List) add(e bundle.Entry, at Place) {
	name := string(e.Path)
	if !slashpath.WithinRelative(name, l.path) {
		return
	}
	if len(l.only) > 0 && !slashpath.WithinAny(name, l.only) {
		return
	}
	f := File{JobID: l.ID, Path: name, Bytes: e.Size, Modified: time.Unix(0, e.Modified).UTC(), Target: string(e.Target), Place: at, received: e.Received}
	f.Mode = fs.FileMode(e.Mode).Perm()
	if e.Type == bundle.Dir {
		f.Mode |= fs.ModeDir
	}
	if !utf8.ValidString(name) {
		f.RawPath = e.Path
	}
	l.Files = append(l.Files, f)
}

// CleanPath normalizes a user-supplied path for Query.Path. An empty path becomes ".", and a path
// outside the job's directory is an error.
func CleanPath(typed string) (string, error) {
	clean := path.Clean(filepath.ToSlash(typed))
	if path.IsAbs(clean) || slashpath.Within(clean, "..") {
		return "", &failure.Usage{Text: fmt.Sprintf("%.100q is outside the job's directory; use a relative path such as out", typed)}
	}
	return clean, nil
}

// Resolver finds a job by its ID, and locates the job's volumes.
type Resolver interface {
	ResolveJob(ctx context.Context, id string) (*wire.JobView, error)
	VolumeLocator() stored.VolumeLocator
}

// Query selects among the results of a job.
type Query struct {
	Path  string // see CleanPath
	Saved bool   // list the version stored by the last rc save
	// Only, unless it is empty, narrows the list to these clean paths, which need not exist.
	Only        []string
	Directories bool            // include directories
	Except      map[string]bool // IDs of array members to skip
	// Fetched contains the members that the caller already has. They are skipped if their results were deleted.
	Fetched map[string]bool
	// AwaitsQueued suppresses the warning about unstarted members until the array has finished.
	AwaitsQueued bool
	// IgnoresExpired suppresses the warning about members that have left the history.
	IgnoresExpired bool
	Deleted        bool // fill List.Deleted, even if that requires contacting the hosts
	// LocateVolume is required if Path can be in a volume. The function Of sets it automatically.
	LocateVolume stored.VolumeLocator
	// Transfers, if not nil, keeps the hosts' transfer jobs open for Pull. The caller must close it.
	Transfers *Transfers
	// Receipts prepares the list for List.Receipts.
	Receipts bool
	// Contents has small files sent along with the listings, which saves Download a request.
	Contents bool
	// FetchID is a random ID for queries that share an entry in the audit log. The default is a new one.
	FetchID string
	// Members, if not nil, saves OfArray a request. The caller must have just read it.
	Members *wire.ArrayMembers

	hostsFirst bool // list results on their hosts, and use the controllers only if that fails
}

// Of lists the results for a user-supplied job ID or array ID.
func Of(ctx context.Context, c *client.Client, jobs Resolver, id string, q Query) (*List, error) {
	q.LocateVolume = jobs.VolumeLocator()
	if describe.IsArrayID(id) {
		return OfArray(ctx, c, id, q)
	}
	view, err := jobs.ResolveJob(ctx, id)
	if err != nil {
		return nil, err
	}
	return OfJob(ctx, c, view, q)
}

// OfJob lists a job's results across all ranks, or only one rank's if view is a rank above 0. It
// returns an error if a path other than "." matches nothing.
func OfJob(ctx context.Context, c *client.Client, view *wire.JobView, q Query) (*List, error) {
	r := newReader(c, q)
	if err := r.prefetchJobs(ctx, []*wire.JobView{view}, q); err != nil {
		return nil, err
	}
	l, err := ofJob(ctx, r, view, q)
	if err != nil {
		return nil, err
	}
	return l.finish(r, q)
}

// ChangedPaths returns the files that a job wrote, and with --mirror those that it deleted. paths
// has their modification times, which are zero for deletions. c must identify itself as the job's
// owner. Results that no longer exist are omitted, and any other gap in the list is an error.
func ChangedPaths(ctx context.Context, c *client.Client, id string) (paths map[string]time.Time, sizes map[string]int64, _ error) {
	view, err := c.JobView(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	list, err := OfJob(ctx, c, view, Query{Path: ".", Deleted: view.Job.Mirror != nil})
	switch {
	case err != nil && failure.CodeOf(err) == failure.ExitNotFound:
		return nil, nil, nil
	case err != nil:
		return nil, nil, err
	case list.unreached != "":
		return nil, nil, errors.New(list.unreached)
	}
	paths, sizes = map[string]time.Time{}, map[string]int64{}
	if view.Job.Mirror != nil {
		for _, name := range list.Deleted {
			paths[name] = time.Time{}
		}
	}
	for _, f := range list.Files {
		paths[f.Path], sizes[f.Path] = f.Modified, f.Bytes
	}
	return paths, sizes, nil
}

func ofJob(ctx context.Context, c *reader, view *wire.JobView, q Query) (*List, error) {
	job := &view.Job
	if err := checkJob(job); err != nil {
		return nil, err
	}
	l := &List{ID: job.ID, path: q.Path, only: q.Only, job: job, needsHosts: q.Deleted, volumes: job.Volumes, locateVolume: q.LocateVolume, transfers: q.Transfers}
	l.wantsReceipts = q.Receipts
	add := l.addJob
	_, inVolume := job.Volumes.At(q.Path)
	switch {
	case inVolume && q.Saved:
		return nil, &failure.Usage{Text: stored.NotSavedText}
	case inVolume:
		add = l.addVolume
	case q.Saved:
		add = l.addSaved
	}
	err := add(ctx, c, view)
	if !inVolume {
		l.omitVolumes()
	}
	if failure.HasCode(err, codeNotOwner) {
		err = failure.Forbidden(fmt.Sprintf("job %s belongs to %s, and only its owner can list its results", job.ID, job.Submitter))
	}
	return l, err
}

// checkJob returns an error for a job that cannot have results.
func checkJob(job *wire.Job) error {
	switch {
	case job.HeldAfter != "":
		return failure.NotFound(fmt.Sprintf("hold %s has no results of its own", job.ID),
			suggest.RC("List those of the failed job", "files", job.HeldAfter))
	case job.Kind != "job":
		return failure.NotFound(fmt.Sprintf("%s is a %s, which has no results; name a job", job.ID, job.Kind))
	case !describe.HasDirectory(job):
		return failure.NotFound(fmt.Sprintf("job %s has no job directory, so it has no results; use rc init or --results for future jobs", job.ID),
			suggest.Template("Copy this job's files", "cp", "--no-clobber", job.ID+":PATH", "."),
			suggest.RC("Show how to keep the results of future jobs", "init", "--help"))
	case stored.HasRun(job):
		return nil
	case client.Terminal(job):
		return notStarted{failure.NotFound(fmt.Sprintf("job %s has never started, so it has no results", job.ID),
			suggest.RC("Show the reason", "why", job.ID))}
	}
	return notStarted{failure.NotFound(fmt.Sprintf("job %s has not started yet, so it has no results", job.ID),
		suggest.RC("Show why it waits", "why", job.ID), suggest.RC("Wait for it", "wait", job.ID))}
}

// notStarted is the error for a job or an array that has no results because no program has run.
type notStarted struct{ error }

func (e notStarted) Unwrap() error { return e.error }

// IsNotStarted reports whether err means that the job or array has not started.
func IsNotStarted(err error) bool { return errors.As(err, new(notStarted)) }

// finish removes unrequested directories and totals the file sizes. It returns an error if the
// requested path matches nothing.
func (l *List) finish(r *reader, q Query) (*List, error) {
	if !q.Directories {
		l.Files = slices.DeleteFunc(l.Files, func(f File) bool { return f.Mode.IsDir() })
	}
	hasVolume := slices.ContainsFunc(l.volumes, func(v model.Volume) bool { return slashpath.Within(v.Path, l.path) })
	if len(l.Files) == 0 && l.path != "." && !l.Incomplete && !hasVolume {
		if v, found := l.volumes.At(l.path); found {
			return nil, NotInVolume(l.ID, v, l.path)
		}
		if advice, areIDs := describe.OneJobAdvice("files", l.ID, l.path); areIDs {
			return nil, failure.NotFound(advice.Text, advice.Steps...)
		}
		return nil, failure.NotFound(fmt.Sprintf("%s has no results at %.100q; use a path relative to the job's directory, not a pattern", l.ID, l.path),
			suggest.RC("List all results", "files", l.ID))
	}
	if l.Files == nil {
		l.Files = []File{} // not null in JSON
	}
	for i, f := range l.Files {
		l.Bytes += f.Bytes
		l.Files[i].reader = r
	}
	return l, nil
}

// merge sorts the files of the ranks, and keeps the copy of each path that package rankcopy chooses.
// A file or link that wins hides the contents of another rank's directory.
func (l *List) merge() {
	slices.SortStableFunc(l.Files, func(a, b File) int {
		return cmp.Or(bundle.ComparePaths([]byte(a.Path), []byte(b.Path)), cmp.Compare(b.attempt, a.attempt))
	})
	if len(l.Files) == 0 {
		return
	}
	merged := l.Files[:1]
	for _, f := range l.Files[1:] {
		switch last := &merged[len(merged)-1]; {
		case f.Path == last.Path:
			if f.rankCopy().Replaces(last.rankCopy()) {
				*last = f
			}
		case last.Mode.IsDir() || !slashpath.Within(f.Path, last.Path):
			merged = append(merged, f)
		}
	}
	l.Files = merged
}

func (f *File) rankCopy() rankcopy.Copy {
	return rankcopy.Copy{Received: f.received, Modified: f.Modified.UnixNano(), Attempt: f.attempt}
}

// OfArray is like OfJob, but lists every array member that has started.
func OfArray(ctx context.Context, c *client.Client, id string, q Query) (_ *List, err error) {
	array := q.Members
	if array == nil {
		if array, err = c.ArrayMembers(ctx, id, client.MembersOptions{}); err != nil {
			return nil, err
		}
	}
	members := slices.DeleteFunc(slices.Clone(array.Members), func(m wire.ArrayMember) bool {
		return m.StartedAt == nil && (m.Work == nil || len(m.Work.Hosts) == 0)
	})
	if len(members) == 0 {
		return nil, notStarted{failure.NotFound(fmt.Sprintf("no job of array %s has started, so it has no results", id),
			suggest.RC("Show the array", "describe", id))}
	}
	l := &List{ID: id, path: q.Path}
	left := array.Array.Size - len(members)
	if q.IgnoresExpired {
		left = len(array.Members) - len(members)
	}
	if q.AwaitsQueued && !array.Array.Ended() {
		left = 0
	}
	if left > 0 {
		text := fmt.Sprintf("skipping %s of array %s that did not start or expired from the history", textfmt.Count(left, "job"), id)
		l.warn(text, sharedWarning{text: text})
	}
	members = slices.DeleteFunc(members, func(m wire.ArrayMember) bool { return q.Except[m.JobID] })
	r := newReader(c, q)
	views, err := r.prefetchMembers(ctx, members, q)
	if err != nil {
		return nil, err
	}
	r.prefetchVolumes(ctx, views, q)
	err = l.addEach(ctx, len(members), func(ctx context.Context, i int) (*List, error) {
		view, err := r.JobView(ctx, members[i].JobID)
		if err != nil {
			return nil, err
		}
		return ofMember(ctx, r, view, q)
	})
	if err != nil {
		return nil, err
	}
	return l.finish(r, q)
}

// ofMember lists one array member. If the caller has already fetched the member, deleted results
// cause only a warning.
func ofMember(ctx context.Context, c *reader, view *wire.JobView, q Query) (*List, error) {
	l, err := ofJob(ctx, c, view, q)
	deleted := (err == nil && l.PartlyDeleted) || (err != nil && failure.CodeOf(err) == failure.ExitNotFound)
	if !deleted || !q.Fetched[view.Job.ID] {
		return l, err
	}
	const text = "the results were fetched earlier, and are no longer in the cluster"
	l = &List{}
	l.warn("job "+view.Job.ID+": "+text, sharedWarning{view.Job.ID, text})
	return l, nil
}

// parallel is the number of jobs listed concurrently. It is well below a host's limit of 32 file
// transfers, which all users share.
const parallel = 4

// addEach lists n jobs concurrently and appends their files in order. A failure marks l as
// incomplete; addEach returns an error only if all jobs fail or the cause affects them all.
func (l *List) addEach(ctx context.Context, n int, list func(ctx context.Context, i int) (*List, error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	lists, failed := make([]*List, n), make([]error, n)
	var work sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for i := range n {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		work.Go(func() {
			defer func() { <-slots }()
			if lists[i], failed[i] = list(ctx, i); affectsAll(failed[i]) {
				cancel(failed[i])
			}
		})
	}
	work.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if n > 0 && !slices.Contains(failed, nil) {
		return failed[0]
	}
	for i, err := range failed {
		if err != nil {
			text := failure.Of(err).Message.Text
			shared := sharedWarning{text: text}
			if e, ok := errors.AsType[*unlisted](err); ok {
				shared = e.shared
			}
			l.warn(text, shared)
			l.Incomplete = true
			if failure.CodeOf(err) != failure.ExitNotFound {
				l.unreached = text
			}
			l.PartlyDeleted = l.PartlyDeleted || failure.CodeOf(err) == failure.ExitNotFound
			continue
		}
		l.Files, l.Warnings = append(l.Files, lists[i].Files...), append(l.Warnings, lists[i].Warnings...)
		if l.volumes == nil {
			l.volumes = lists[i].volumes
		}
		l.unreached = cmp.Or(l.unreached, lists[i].unreached)
		l.Deleted = append(l.Deleted, lists[i].Deleted...)
		l.inventories = append(l.inventories, lists[i].inventories...)
		l.shared, l.Incomplete = append(l.shared, lists[i].shared...), l.Incomplete || lists[i].Incomplete
	}
	return nil
}

// codeNotOwner duplicates a rejection code from package fsm, which rc does not import.
const codeNotOwner = "not_job_owner"

// affectsAll reports whether err would recur for every other job or host, so that trying them is
// pointless.
func affectsAll(err error) bool {
	if err == nil {
		return false
	}
	return errors.Is(err, client.ErrUnreachable) || errors.Is(err, client.ErrForbidden) || failure.Of(err).Code == codeNotOwner
}
