package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file implements rc fetch for several IDs, and for results that only their hosts know of.

func isCompleteID(word string) bool {
	return describe.JobID.MatchString(word) || describe.IsArrayID(word)
}

// ids returns the arguments, oldest first, if they are all IDs. Otherwise the later ones are paths.
func (v *fetchCmd) ids() []string {
	ids := append([]string{v.Job}, v.Paths...)
	if slices.ContainsFunc(ids, func(word string) bool { return !isCompleteID(word) }) {
		return nil
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a[1:], b[1:])) })
	return slices.Compact(ids)
}

// fetchSeveral fetches each of ids. A failure does not stop the others, and the first sets the exit code.
func (v *fetchCmd) fetchSeveral(a *app, c *client.Client, show *meter, ids []string) error {
	if v.Watch {
		return &failure.Usage{Text: "--watch follows one job or array; to wait for several, use rc wait --fetch"}
	}
	one, code := *v, failure.ExitOK
	one.Paths = nil
	var unfetched []wire.UnfetchedResults
	if one.takesAll() && !v.Unfetched {
		list, err := a.cluster(c).Unfetched(a.ctx, job.UnfetchedQuery{})
		if err != nil {
			return err
		}
		unfetched = list.Results
		if err := restoreArrays(a, c, unfetched); err != nil {
			return err
		}
	}
	for _, id := range withWholeArrays(ids, unfetched) {
		one.Job, one.hasLeftovers = id, slices.ContainsFunc(unfetched, func(r wire.UnfetchedResults) bool {
			return r.FetchFlag != "" && (r.JobID == id || r.Array == id)
		})
		show.nextCopy()
		err := one.fetchOne(a, c, show)
		if a.interrupted() {
			return err
		}
		isReported := errors.As(err, new(failure.Exit))
		if err != nil && !isReported {
			a.noteOfFetch(failure.Message(err).Within("could not fetch "+id+": ", ""))
		}
		code = cmp.Or(code, failure.CodeOf(err))
	}
	if code != failure.ExitOK {
		return &failure.State{Exit: code, Code: "incomplete", Text: "some results were not fetched"}
	}
	return nil
}

// restoreArrays sets the Array of the members that have left the history, if others in rows still name it.
func restoreArrays(a *app, c *client.Client, rows []wire.UnfetchedResults) error {
	seen := map[string]bool{"": true}
	for _, r := range rows {
		if seen[r.Array] {
			continue
		}
		seen[r.Array] = true
		isMember, err := membersOf(a, c, r.Array)
		if err != nil {
			return err
		}
		for i := range rows {
			if rows[i].Kind == wire.UnfetchedNotInHistory && isMember(rows[i].JobID) {
				rows[i].Array = r.Array
			}
		}
	}
	return nil
}

// membersOf returns a function that reports whether a job belongs to an array, whose members have consecutive numbers.
func membersOf(a *app, c *client.Client, id string) (func(jobID string) bool, error) {
	first, _ := model.ParseArrayID(id)
	array, err := c.Array(a.ctx, id)
	return func(jobID string) bool {
		number, _ := model.ParseJobID(jobID)
		return number >= first && number < first+uint64(array.Size)
	}, err
}

// withWholeArrays replaces the members of an array with its ID if ids has all that are unfetched. Fetched
// one by one, members would compete for the same paths in the project.
func withWholeArrays(ids []string, unfetched []wire.UnfetchedResults) (merged []string) {
	arrayOf, isPartial := map[string]string{}, map[string]bool{"": true}
	for _, r := range unfetched {
		arrayOf[r.JobID] = r.Array
		isPartial[r.Array] = isPartial[r.Array] || !slices.Contains(ids, r.JobID)
	}
	for _, id := range ids {
		if array := arrayOf[id]; !isPartial[array] {
			id = array
		}
		if !slices.Contains(merged, id) {
			merged = append(merged, id)
		}
	}
	return merged
}

// fetchLeftovers downloads what an ordinary fetch of a job or array omits, although the hosts count it as
// unfetched: earlier attempts, and members that have left the history.
func (v *fetchCmd) fetchLeftovers(a *app, c *client.Client, show *meter, id string) (failed error) {
	query, inArray := job.UnfetchedQuery{ID: id}, ""
	isExpiredMember := func(string) bool { return false }
	if describe.IsArrayID(id) {
		var err error
		if isExpiredMember, err = membersOf(a, c, id); err != nil {
			return err
		}
		query, inArray = job.UnfetchedQuery{}, id
	}
	list, err := a.cluster(c).Unfetched(a.ctx, query)
	if err != nil {
		return err
	}
	byJob := map[string][]wire.UnfetchedResults{}
	var order []string
	for _, r := range list.Results {
		isFlagged := r.FetchFlag == "--unfetched" && (r.JobID == id || r.Array == id)
		if isFlagged || (r.Kind == wire.UnfetchedNotInHistory && isExpiredMember(r.JobID)) {
			byJob[r.JobID], order = append(byJob[r.JobID], r), append(order, r.JobID)
		}
	}
	for _, member := range slices.Compact(slices.Sorted(slices.Values(order))) {
		if !a.interrupted() {
			failed = cmp.Or(failed, v.fetchDirectories(a, c, show, byJob[member], inArray))
		}
	}
	if at := slices.IndexFunc(list.Hosts, func(h wire.UnfetchedHost) bool { return h.State != wire.InventoryComplete }); at >= 0 {
		text := fmt.Sprintf("host %s may have more results of %s: %s", list.Hosts[at].Host, id, list.Hosts[at].Message)
		if inArray != "" {
			return cmp.Or[error](failed, &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: text})
		}
		a.warnOfFetch([]suggest.Message{suggest.Text(text)}, nil) // the job's final results are complete
	}
	return failed
}

// fetchDirectories downloads the directories of one job to the current directory, or to that of its array.
func (v *fetchCmd) fetchDirectories(a *app, c *client.Client, show *meter, dirs []wire.UnfetchedResults, array string) error {
	report, err := fetch.Directories(a.ctx, c, dirs, a.fetchOptions(show, fetch.Options{Array: array}))
	a.reportAndSummarize(report, err)
	return err
}
