package fetch

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/cmd/rc/internal/array"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/filecopy"
	"rcd/internal/files/bundle/unpack"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// parallelJobs is how many array members are copied concurrently. It is well below a host's limit
// of 32 copies, which all users share.
const parallelJobs = 4

// membersFile lists the parameter values and states of an array's members.
const membersFile = "members.csv"

// ErrAbsent indicates that the job has no results at a requested path.
var ErrAbsent = errors.New("no such result")

// transfer holds the state of a single fetch.
type transfer struct {
	*Fetcher
	report     *Report
	listing    *files.List        // nil with fromRecord
	results    []*result          // parents first
	members    *wire.ArrayMembers // nil except for an array
	attempt    *wire.Job          // the job when it was listed; nil for an array
	ended      bool               // the job finished before it was listed
	incomplete bool               // a host or array member could not be listed
	rankGone   bool               // see fetchplan.Job
	fromVolume bool               // the results are the files of an output volume
	absent     []string           // requested paths that matched no results
	to         *destination
	stage      *staging.Stage
	hosts      *files.Transfers                 // shared by the listing and the download; may be nil
	copy       func(context.Context, []*result) // pull, except in tests

	endedMembers  map[string]bool // the array members that finished before they were listed
	projectPrefix string          // an array's directory in the project; see recordArray

	// Only for a volume:
	finishedAt time.Time               // when the last rank or member finished; valid if ended
	isNamed    func(local string) bool // see fileState.named
	// replaced lists the earlier downloads that were moved to the trash to make way for a new
	// version.
	replaced []string
	// sourceOf returns the ledger.Source to store for a result that has just been written or
	// verified.
	sourceOf func(*result) ledger.Source

	input    fetchplan.Input        // Results starts with t.results, in the same order
	observed map[string]fs.FileInfo // file info for each entry in input.Local

	// Only for --mirror:
	record    *mirror.Record // valid only while the record is locked
	unchosen  []*result      // results that Paths excludes
	scope     []string       // paths in which deletions apply; empty means all
	deleted   []string       // paths that the job deleted
	succeeded bool
	lost      bool
	listsAll  bool            // an unlisted file is known to be deleted, not lost
	unmarked  bool            // a postponed file is missing from Record.Unfetched; see noteRivals
	broken    map[string]bool // folders in which a step failed
	vacated   map[string]bool // directories in j-12/ from which files were moved

	// Only for --force:
	fromRecord bool     // results lists the files in j-12/, not those in the cluster
	alsoWanted []string // paths to fetch in addition to the job's --results

	mu       sync.Mutex // guards the fields below
	progress filecopy.Progress
	notes    []string // messages from the downloads
	failed   error    // the first download or file error
}

// bring downloads the missing results and moves them into place. Errors for individual files are
// recorded in t.failed instead of being returned.
func (t *transfer) bring(ctx context.Context) (err error) {
	wanted := t.choose()
	if len(wanted) > 0 || t.members != nil || t.mirrors() {
		waited := false
		t.stage, err = staging.Open(ctx, t.to.root, t.id, func() {
			waited = true
			// Release this fetch's transfer slot on the host, because the fetch that holds the
			// staging directory's lock may be waiting for a slot.
			t.hosts.Close()
			t.Note("waiting for another fetch of " + t.id)
		})
		if err != nil {
			return t.cannotWrite(t.to.root.Name(), err)
		}
		defer func() {
			t.ledger.Save() // save before unlocking, because a waiting fetch reads it
			t.stage.Close(t.failed != nil || ctx.Err() != nil || len(t.Paths) > 0 || t.report.Postponed > 0)
		}()
		if waited { // the other fetch may have downloaded some of the files
			t.ledger.Reload()
			wanted = t.choose()
		}
	}
	// Download and hash before locking the mirror record, so that submissions are not blocked.
	t.fillStage(ctx, wanted)
	// Do not occupy a transfer slot on the host while waiting for the mirror record's lock.
	t.hosts.Close()
	defer t.count()
	if t.mirrors() {
		err := mirror.Update(ctx, t.origin.Dir, t.Note, func(record *mirror.Record) error { return t.deliverMirrored(ctx, record) })
		return cmp.Or(context.Cause(ctx), t.cannotWrite(t.origin.Dir, err))
	}
	if t.members != nil {
		t.failed = cmp.Or(t.failed, t.stageTable())
	}
	if err := cmp.Or(context.Cause(ctx), t.prepareInput(ctx)); err != nil {
		return err
	}
	t.apply(t.makePlan())
	defer func() { t.results = slices.DeleteFunc(t.results, func(r *result) bool { return r.isTable }) }()
	if mirror.Exists(t.origin.Dir) { // other jobs in this project use --mirror
		record := t.recordPlain
		if t.isArray() {
			record = t.recordArray
		}
		err := mirror.Update(ctx, t.origin.Dir, t.Note, record)
		if !errors.Is(err, mirror.ErrUntrusted) { // this fetch does not need the record
			return err
		}
	}
	return nil
}

// fillStage downloads results into the staging directory and hashes them.
//
// An interrupted fetch may have left complete files there. A download would skip such a file if its
// size and modification time match, but a running job can change a file without changing either.
// fillStage therefore has those files verified by checksum, unless the job could no longer change
// them when they were downloaded.
func (t *transfer) fillStage(ctx context.Context, wanted []*result) {
	if t.stage == nil { // nothing is wanted
		return
	}
	resumable := t.takeFinalList()
	var final []string
	for _, r := range wanted {
		key := fmt.Sprintf("%s %q", t.to.Submit, r.name)
		if !resumable[key] || !t.isFinal(r) {
			t.demote(r)
		}
		if t.isFinal(r) {
			final = append(final, key)
		}
	}
	t.copy(ctx, wanted)
	t.collect(ctx)
	if t.failed != nil || ctx.Err() != nil {
		t.saveFinalList(final)
	}
}

// count adds the numbers of unchanged and missing files to the report.
func (t *transfer) count() {
	for _, r := range t.results {
		if r.moved || r.isTable || r.Mode.IsDir() {
			continue
		}
		switch r.state {
		case fetchplan.Present, fetchplan.Aside:
			t.report.Unchanged++
		case fetchplan.Missing, fetchplan.Staged:
			t.report.Missing++
		case fetchplan.Postponed, fetchplan.Unrequested: // already counted, where relevant
		}
	}
}

// pull copies the regular files to the stage.
func (t *transfer) pull(ctx context.Context, wanted []*result) {
	defer func() { t.report.Sent = t.progress.Sent }()
	t.expect(wanted)
	if err := t.pullPages(ctx, wanted); err != nil {
		t.failed = t.cannotWrite(t.to.root.Name(), err)
		return
	}
	var copies errgroup.Group
	copies.SetLimit(parallelJobs)
	for id, list := range t.prepareDownloads(ctx, wanted) {
		copies.Go(func() error {
			return t.download(list, func(o filecopy.Options) error {
				_, err := files.Pull(ctx, t.owner, t.Submitter, list, filepath.Join(t.to.root.Name(), t.stage.Of(id, ".")), o)
				return err
			})
		})
	}
	t.failed = t.cannotWrite(t.to.root.Name(), copies.Wait())
}

// expect adds the wanted results to the total of the progress reports.
func (t *transfer) expect(wanted []*result) {
	t.progress.Step = filecopy.StepCopying
	for _, r := range wanted {
		if r.Target == "" {
			t.progress.Total += r.Bytes
		}
	}
}

// prepareDownloads seeds the stage with earlier versions, and returns by job the regular files
// that no page has delivered.
func (t *transfer) prepareDownloads(ctx context.Context, wanted []*result) map[string][]files.File {
	byJob := map[string][]files.File{}
	for _, r := range wanted {
		if r.Target != "" || r.paged {
			continue
		}
		byJob[r.JobID] = append(byJob[r.JobID], r.File)
		if r.earlier != "" && ctx.Err() == nil {
			t.seed(r)
		}
	}
	return byJob
}

// download calls pull for a list of files, and reports progress and long stalls.
func (t *transfer) download(list []files.File, pull func(filecopy.Options) error) error {
	var last filecopy.Progress
	silence := t.watchSilence(hostsOf(list))
	defer silence.Stop()
	return pull(filecopy.Options{
		Note: t.note,
		Progress: func(p filecopy.Progress) {
			if p != last {
				silence.Reset(longSilence)
			}
			t.advance(&last, p)
		},
	})
}

// longSilence is how long a download may stall before rc reports which host it is waiting for. It
// is longer than a leader election.
const longSilence = 15 * time.Second

// watchSilence starts a timer that tells the user, after longSilence, which hosts the fetch is
// waiting for. The caller must stop the timer.
func (t *transfer) watchSilence(hosts []string) *time.Timer {
	source := "the controllers"
	if len(hosts) > 0 {
		source = "host " + strings.Join(hosts, " or ")
	}
	return time.AfterFunc(longSilence, func() {
		t.Note(fmt.Sprintf("waiting for %s: nothing has arrived for %v. After Ctrl-C, continue with: rc fetch %s", source, longSilence, t.id))
	})
}

func hostsOf(list []files.File) (hosts []string) {
	for _, f := range list {
		if f.Host != "" && !slices.Contains(hosts, f.Host) {
			hosts = append(hosts, f.Host)
		}
	}
	return hosts
}

func (t *transfer) note(line string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notes = append(t.notes, line)
}

// advance adds one download's progress since *last to the total, and updates *last.
func (t *transfer) advance(last *filecopy.Progress, now filecopy.Progress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.Done += now.Done - last.Done
	t.progress.Sent += now.Sent - last.Sent
	*last = now
	t.Progress(t.progress)
}

// lacksLinks reports whether err means that symbolic links are unsupported or not permitted.
func lacksLinks(err error) bool {
	const invalidFunction, privilegeNotHeld = syscall.Errno(1), syscall.Errno(1314) // Windows codes
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM) || errors.Is(err, invalidFunction) || errors.Is(err, privilegeNotHeld)
}

func (t *transfer) stageLink(r *result, staged string) error {
	_ = t.to.root.RemoveAll(staged) // left over from an interrupted fetch
	if err := t.to.root.Symlink(filepath.FromSlash(r.Target), staged); err != nil {
		return err
	}
	if dir, err := t.to.root.OpenRoot(path.Dir(staged)); err == nil {
		_ = unpack.SetLinkTime(dir, path.Base(staged), r.Modified.UnixNano()) // best effort
		_ = dir.Close()
	}
	return nil
}

// stageTable generates an array's members.csv and adds it as a result, so that the usual overwrite
// rules apply to it.
func (t *transfer) stageTable() error {
	var table bytes.Buffer
	if err := array.PrintCSV(&table, t.members); err != nil {
		return err
	}
	if err := t.stage.WriteFile(membersFile, table.Bytes(), fs.FileMode(0o666)); err != nil {
		return err
	}
	r := &result{File: files.File{JobID: t.id, Path: membersFile}, name: membersFile, isTable: true}
	t.collectStaged(r, t.stage.Of("", membersFile))
	t.results = append(t.results, r)
	return nil
}

// err returns why the fetch is incomplete, or nil. Missing files are not an error while the job is
// running, because it may have deleted them since they were listed.
func (t *transfer) err() error {
	if t.report.Missing > 0 {
		t.report.Warnings = append(t.report.Warnings, suggest.Texts(t.notes)...)
	}
	switch {
	case t.failed != nil:
		return t.failed
	case t.incomplete:
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: "some results could not be listed, so they were not fetched"}
	case t.report.Missing > 0 && t.ended:
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: textfmt.Count(t.report.Missing, "file") + " could not be fetched"}
	case t.absent != nil:
		return &absentError{failure.NotFound(fmt.Sprintf("%s has no results at %.100q; name a file or a directory, not a pattern", t.id, t.absent[0]),
			suggest.RC("List", "files", t.id))}
	}
	return nil
}

// absentError is an error for the user that also matches ErrAbsent.
type absentError struct{ error }

func (e *absentError) Unwrap() []error { return []error{e.error, ErrAbsent} }
