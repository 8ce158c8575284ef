package job

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// A request to a host that is measuring its directories takes at least 2 s. So rc waits for at least
// 10 minutes in all, and says so about twice a minute.
const (
	measuringTries       = 300
	measuringNoticeTries = 15
)

// UnfetchedQuery selects results that nobody has fetched. The zero value selects all of the caller's.
type UnfetchedQuery struct {
	ID        string // a complete job ID or array ID
	Host      string
	User      string // for administrators, like AllUsers
	AllUsers  bool
	OlderThan time.Duration
}

func (q UnfetchedQuery) selects(r wire.UnfetchedResults) bool {
	inArray := !describe.IsArrayID(q.ID) || r.Array == q.ID
	return inArray && r.Age() >= q.OlderThan
}

// Measuring means that a host needs some time to find the sizes of its directories.
type Measuring struct{ Host string }

func (e Measuring) String() string {
	return fmt.Sprintf("waiting for host %s to measure its directories", e.Host)
}

// Unfetched lists the results that q selects. Check the state of each host in the list.
func (c Cluster) Unfetched(ctx context.Context, q UnfetchedQuery) (*wire.UnfetchedList, error) {
	request := wire.UnfetchedRequest{Host: q.Host, User: q.User, AllUsers: q.AllUsers}
	if _, isJob := model.ParseJobID(q.ID); isJob {
		request.JobID = q.ID
	} else if q.ID != "" && !describe.IsArrayID(q.ID) {
		return nil, failure.Misuse(suggest.Textf("%.100q is not a complete ID, such as j-12", q.ID).With(suggest.RC("List the IDs", "files", "--unfetched")))
	}
	list, err := c.Client.Unfetched(ctx, request)
	if err != nil {
		return nil, err
	}
	if err := c.awaitMeasuring(ctx, request, list); err != nil {
		return nil, err
	}
	list.Results = slices.DeleteFunc(list.Results, func(r wire.UnfetchedResults) bool { return !q.selects(r) })
	slices.SortStableFunc(list.Results, func(a, b wire.UnfetchedResults) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return list, nil
}

// awaitMeasuring adds the directories of the hosts that were still measuring to list. It asks each
// host separately, because several slow hosts might never all finish during the same request.
func (c Cluster) awaitMeasuring(ctx context.Context, request wire.UnfetchedRequest, list *wire.UnfetchedList) error {
	triesLeft := measuringTries
	for i := range list.Hosts {
		host := &list.Hosts[i]
		request.Host = host.Host
		for try := 0; host.State == wire.InventoryMeasuring && triesLeft > 0; try++ {
			triesLeft--
			if try%measuringNoticeTries == 0 {
				c.emit(Measuring{host.Host})
			}
			more, err := c.Client.Unfetched(ctx, request)
			if err != nil {
				return err
			}
			if len(more.Hosts) != 1 {
				return fmt.Errorf("the controllers have not listed host %q; try again", host.Host)
			}
			*host = more.Hosts[0]
			list.Results = append(list.Results, more.Results...)
			list.OtherTokenBytes += more.OtherTokenBytes
		}
	}
	return nil
}

// UnfetchedDirectories returns the caller's unfetched directories of a job. unknown is the error from
// looking up the job in the history, or nil. It takes precedence if no directory is found.
func (c Cluster) UnfetchedDirectories(ctx context.Context, id string, unknown error) ([]wire.UnfetchedResults, error) {
	if err := NoArray(id); err != nil {
		return nil, err
	}
	list, err := c.Unfetched(ctx, UnfetchedQuery{ID: id})
	if err != nil {
		return nil, cmp.Or(unknown, err)
	}
	return directoriesIn(list, id, unknown)
}

// directoriesIn returns the directories in the list for one job, or an error if there are none.
func directoriesIn(list *wire.UnfetchedList, id string, unknown error) ([]wire.UnfetchedResults, error) {
	dirs := slices.DeleteFunc(list.Results, func(r wire.UnfetchedResults) bool { return r.Kind == wire.UnfetchedLastCopy })
	switch {
	case len(dirs) > 0:
		return dirs, nil
	case unknown != nil:
		return nil, unknown
	}
	return nil, failure.NotFound(fmt.Sprintf("no host lists an unfetched directory of yours for job %s", id),
		suggest.RC("List your unfetched results", "files", "--unfetched"))
}

// deleteWithoutRecord deletes the unfetched directories of the job out.ID, which is not in the
// history, and adds them to out. It returns unknown if there are none.
func (c Cluster) deleteWithoutRecord(ctx context.Context, out *Deletion, unknown error) error {
	if describe.IsArrayID(out.ID) {
		return unknown
	}
	list, err := c.Unfetched(ctx, UnfetchedQuery{ID: out.ID, AllUsers: true})
	isAdmin := !failure.HasCode(err, wire.CodeForbidden)
	if !isAdmin {
		list, err = c.Unfetched(ctx, UnfetchedQuery{ID: out.ID})
	}
	if err != nil {
		return unknown
	}
	dirs, err := directoriesIn(list, out.ID, unknown)
	if err != nil {
		return err
	}
	// A host can have a directory with the same number from another cluster. It has no user.
	if isAdmin && slices.ContainsFunc(dirs, func(r wire.UnfetchedResults) bool { return r.User == "" }) {
		return suggest.Textf("a directory named %s may belong to another cluster's job", out.ID).
			With(suggest.RC("Review it before deleting", "files", out.ID, "--unfetched", "--all-users", "--delete")).Err()
	}
	out.Jobs = []wire.ResultsDeletion{{JobID: out.ID}}
	done, err := c.deleteDirectories(ctx, dirs)
	for _, d := range done {
		out.Jobs[0].Hosts = append(out.Jobs[0].Hosts, d.Hosts...)
	}
	return cmp.Or(err, firstRefusal(done))
}

// UnfetchedDeletion is the result of DeleteUnfetched.
type UnfetchedDeletion struct {
	Deleted []wire.UnfetchedResults `json:"deleted"`
	Kept    []KeptResults           `json:"kept"`
	// Hosts says whether each host has listed all of its results, as in wire.UnfetchedList.
	Hosts []wire.UnfetchedHost `json:"hosts"`
}

// KeptResults are results that were selected, but not deleted.
type KeptResults struct {
	wire.UnfetchedResults
	State string `json:"state"` // as in wire.HostDeletion, or keptForDirectory
}

// keptForDirectory is the state of a last copy whose job has, or may have, a directory that must not
// be deleted.
const keptForDirectory = "has_directory"

func (k KeptResults) String() string {
	switch {
	case k.State == wire.DeletionInUse:
		return fmt.Sprintf("kept the results of job %s, because a job, a hold or a transfer needs them; try again when it finishes", k.JobID)
	case k.State == keptForDirectory:
		return fmt.Sprintf("kept the results of job %s on the controllers, because a host may still have a directory of that job; to delete both, run: rc files %[1]s --purge", k.JobID)
	case k.Host == "":
		return fmt.Sprintf("a controller has not confirmed the deletion for job %s; check rc status, then run: rc files %[1]s --purge", k.JobID)
	}
	return deletionText(k.JobID, wire.HostDeletion{Host: k.Host, State: k.State})
}

// Summary returns one line about the deleted results.
func (d *UnfetchedDeletion) Summary() string {
	if len(d.Deleted) == 0 {
		return "deleted no results"
	}
	return "deleted " + UnfetchedText(d.Deleted)
}

// UnfetchedText describes results by their number of jobs and total size.
func UnfetchedText(results []wire.UnfetchedResults) string {
	jobs, bytes := map[string]bool{}, int64(0)
	for _, r := range results {
		jobs[r.JobID] = true
		bytes += r.Bytes
	}
	return fmt.Sprintf("the unfetched results of %s (%s)", textfmt.Count(len(jobs), "job"), human.BytesText(bytes))
}

func (d *UnfetchedDeletion) add(r wire.UnfetchedResults, state string) {
	switch state {
	case wire.DeletionDone:
		d.Deleted = append(d.Deleted, r)
	case wire.DeletionNothing: // somebody else has deleted it, or the job has run again
	default:
		d.Kept = append(d.Kept, KeptResults{r, state})
	}
}

// DeleteUnfetched deletes the results in a list that Unfetched has returned for q. Unless q names a
// host, it also purges the controllers' copies of those results. After an error, the result has what
// was processed so far.
func (c Cluster) DeleteUnfetched(ctx context.Context, q UnfetchedQuery, list *wire.UnfetchedList) (*UnfetchedDeletion, error) {
	out := &UnfetchedDeletion{Deleted: []wire.UnfetchedResults{}, Kept: []KeptResults{}, Hosts: list.Hosts}
	listed := map[string]bool{}
	var dirs []wire.UnfetchedResults
	for _, r := range list.Results {
		switch {
		case r.InUse:
			out.add(r, wire.DeletionInUse)
		case r.Kind == wire.UnfetchedLastCopy:
			listed[r.JobID] = true
		default:
			dirs = append(dirs, r)
		}
	}
	done, err := c.deleteDirectories(ctx, dirs)
	for i, d := range done {
		if d.refused != nil {
			continue
		}
		r, state := dirs[i], d.Hosts[0].State
		out.add(r, state)
		if r.Kind == wire.UnfetchedDirectory && state == wire.DeletionDone {
			listed[r.JobID] = true
		}
	}
	if err := cmp.Or(err, firstRefusal(done)); err != nil {
		return out, err
	}
	if q.Host != "" || len(listed) == 0 {
		return out, nil
	}
	return out, c.purgeLastCopies(ctx, q, listed, out)
}

// purgeLastCopies purges the last copies that q selects, if their jobs are in listed. It lists them
// again, because deleting a directory turns the controllers' second copy into a last one.
func (c Cluster) purgeLastCopies(ctx context.Context, q UnfetchedQuery, listed map[string]bool, out *UnfetchedDeletion) error {
	anyAge := q
	anyAge.OlderThan = 0
	left, err := c.Unfetched(ctx, anyAge)
	if err != nil {
		return err
	}
	onHost, complete := remainingDirectories(left, out.Deleted)
	var copies []wire.UnfetchedResults
	var ids []string
	for _, r := range left.Results {
		if r.Kind != wire.UnfetchedLastCopy || !listed[r.JobID] || !q.selects(r) {
			continue
		}
		if r.InUse {
			out.add(r, wire.DeletionInUse)
			continue
		}
		// A purge also deletes the job's directories, so every host of the job must show that it has none.
		mayHaveDirectory := onHost[r.JobID]
		if !mayHaveDirectory && !complete {
			ofJob, err := c.Unfetched(ctx, UnfetchedQuery{ID: r.JobID, User: q.User, AllUsers: q.AllUsers})
			if err != nil {
				return err
			}
			found, answered := remainingDirectories(ofJob, out.Deleted)
			mayHaveDirectory = len(found) > 0 || !answered
		}
		if mayHaveDirectory {
			out.add(r, keptForDirectory)
			continue
		}
		copies = append(copies, r)
		ids = append(ids, r.JobID)
	}
	done, err := c.deleteJobs(ctx, ids, true)
	for i, d := range done {
		switch {
		case d.refused != nil:
		case len(d.Purge.Controllers) > 0:
			out.add(copies[i], wire.DeletionFailed)
		default:
			out.add(copies[i], wire.DeletionDone)
		}
	}
	return cmp.Or(err, firstRefusal(done))
}

// remainingDirectories returns the jobs in the history that still have a directory in list, and whether
// every host's list is complete. It skips those in deleted, because a host's scan may predate the deletion.
func remainingDirectories(list *wire.UnfetchedList, deleted []wire.UnfetchedResults) (jobs map[string]bool, complete bool) {
	type directory struct{ job, host, lease string }
	gone := map[directory]bool{}
	for _, r := range deleted {
		gone[directory{r.JobID, r.Host, r.LeaseID}] = true
	}
	jobs = map[string]bool{}
	for _, r := range list.Results {
		ofJob := r.Kind == wire.UnfetchedDirectory || r.Kind == wire.UnfetchedEarlierAttempt
		if ofJob && !gone[directory{r.JobID, r.Host, r.LeaseID}] {
			jobs[r.JobID] = true
		}
	}
	return jobs, !slices.ContainsFunc(list.Hosts, func(h wire.UnfetchedHost) bool { return h.State != wire.InventoryComplete })
}
