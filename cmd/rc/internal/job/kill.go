package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/model"
	"rcd/wire"
)

// parallelKills is how many requests KillAll sends at once. The leader writes them in few log entries,
// which leaves running jobs little time to end and pass their devices on.
const parallelKills = 16

// JobsOf returns the IDs of the running and queued jobs, holds and copies of a submitter, one for a job on several
// hosts and one for an array, and the rows for StopOrder. name is "" or the name of the jobs.
func (c Cluster) JobsOf(ctx context.Context, submitter, name string) (ids []string, rows []wire.JobRow, err error) {
	if submitter == "" {
		return nil, nil, nil // the request would select all jobs
	}
	list, err := c.Client.Rows(ctx, wire.RowQuery{Submitter: submitter, Name: name, ByArray: true})
	if err != nil {
		return nil, nil, err
	}
	for _, r := range describe.ShownRows(list.Rows, table.FormatName) {
		ids = append(ids, r.ID)
	}
	// Lists hide copies. They also hide the connections of rc ssh, but those end with their hold.
	for _, r := range list.Rows {
		if r.Kind == model.KindCopy.String() {
			ids = append(ids, r.ID)
		}
	}
	return ids, list.Rows, nil
}

// RowsOf returns the rows that StopOrder needs for some names.
func (c Cluster) RowsOf(ctx context.Context, names []string) ([]wire.JobRow, error) {
	var q wire.RowQuery
	for _, name := range names {
		if _, isJob := model.ParseJobID(name); isJob {
			q.IDs = append(q.IDs, name)
		}
	}
	if len(q.IDs) == 0 {
		q.Limit = 1 // no row is needed, but an outage must be reported before the first change
	} else if len(q.IDs) > wire.MaxRowIDs {
		q.IDs = nil
	}
	list, err := c.Client.Rows(ctx, q)
	if failure.HasCode(err, wire.CodeForbidden) {
		return nil, nil // the token of a job lists nothing, and stops no queued job
	}
	if err != nil {
		return nil, err
	}
	return list.Rows, nil
}

// StopOrder divides names into steps, so that stopping one job starts none of the others:
//
//  1. The queued jobs for one device.
//  2. Each queued job for several devices, from the end of the queue, because it may keep free devices
//     from the jobs behind it.
//  3. The arrays.
//  4. All others, which may free devices.
//
// The order within a step does not matter. Each name occurs once.
func StopOrder(rows []wire.JobRow, names []string) [][]string {
	left := map[string]bool{}
	for _, name := range names {
		left[name] = true
	}
	steps := [][]string{nil}
	for _, j := range slices.Backward(rows) {
		if j.State != "" || j.Array != nil {
			continue // not a queued job
		}
		switch {
		case !left[j.ID]:
		case j.Count > 1 || j.Hosts > 1 || strings.Contains(j.DeviceID, ","):
			steps = append(steps, []string{j.ID})
		default:
			steps[0] = append(steps[0], j.ID)
		}
		delete(left, j.ID)
	}
	var arrays, rest []string
	for _, name := range names {
		if left[name] && describe.IsArrayID(name) {
			arrays = append(arrays, name)
		} else if left[name] {
			rest = append(rest, name)
		}
		delete(left, name)
	}
	if arrays != nil {
		steps = append(steps, arrays)
	}
	return append(steps, rest)
}

// KillAll requests the end of jobs in their StopOrder, and returns the result for each ID. After an outage
// it sends no further requests, because a queued job may be left that would get the device of a running one.
func (c Cluster) KillAll(ctx context.Context, rows []wire.JobRow, ids []string, o client.KillOptions) map[string]error {
	var mu sync.Mutex // guards results and outage
	var outage error
	results := map[string]error{}
	kill := func(id string) {
		mu.Lock()
		earlier := outage
		mu.Unlock()
		var err error
		if earlier != nil {
			err = notStopped(id, earlier)
		} else {
			err = c.Kill(ctx, id, o)
		}
		mu.Lock()
		defer mu.Unlock()
		results[id] = err
		if errors.Is(err, client.ErrUnreachable) {
			outage = err
		}
	}
	slots := make(chan struct{}, parallelKills)
	for _, step := range StopOrder(rows, ids) {
		if outage == nil {
			step, outage = c.killInPages(ctx, step, o, results)
		}
		var requests sync.WaitGroup
		for _, id := range step {
			slots <- struct{}{}
			requests.Go(func() {
				kill(id)
				<-slots
			})
		}
		requests.Wait()
	}
	return results
}

// killInPages kills many jobs with few requests, and adds their results. It returns the names that
// need their own requests, and the error of an outage.
func (c Cluster) killInPages(ctx context.Context, names []string, o client.KillOptions, results map[string]error) (rest []string, outage error) {
	if len(names) <= parallelKills || slices.ContainsFunc(names, describe.IsArrayID) {
		return names, nil
	}
	for len(names) > 0 && outage == nil {
		page := names[:min(len(names), wire.MaxKillPage)]
		refused, err := c.Client.KillPage(ctx, page, o)
		if errors.Is(err, client.ErrForbidden) { // a job's token can only kill singly
			break
		}
		for _, id := range page {
			results[id] = cmp.Or(err, refused[id])
		}
		if errors.Is(err, client.ErrUnreachable) {
			outage = err
		}
		names = names[len(page):]
	}
	return names, outage
}

// notStopped returns the error for a job that KillAll has skipped after an outage.
func notStopped(id string, outage error) error {
	code, why := "unreachable", "no controller responded"
	if failure.IsOverload(outage) {
		code, why = wire.CodeOverloaded, "the cluster is overloaded"
	}
	return &failure.State{Exit: failure.ExitUnreachable, Code: code, Text: fmt.Sprintf("job %s was not stopped, because %s; repeat the command", id, why)}
}
