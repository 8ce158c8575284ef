package job

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"rcd/client"
	"rcd/internal/clock"
	"rcd/wire"
)

const (
	// deletePause is the delay between deletion requests. inUseTries limits the attempts while a
	// directory is in use, which it briefly is after a job, a copy or a small upload finishes.
	deletePause = 250 * time.Millisecond
	inUseTries  = 20
)

// Deleting means that a host needs some time to delete job directories.
type Deleting struct {
	JobID, Host string
	More        int // the number of jobs besides JobID
}

func (e Deleting) String() string {
	if e.More > 0 {
		return fmt.Sprintf("host %s is deleting the files of %d jobs", e.Host, e.More+1)
	}
	return fmt.Sprintf("host %s is deleting the files of job %s", e.Host, e.JobID)
}

// DeletionProgress means that a long deletion has handled some of its jobs or directories.
type DeletionProgress struct{ Done, Total int }

func (e DeletionProgress) String() string {
	return fmt.Sprintf("deleting: %d of %d done", e.Done, e.Total)
}

// deleted is the outcome for one job or directory.
type deleted struct {
	wire.ResultsDeletion
	refused error // if set, only JobID is valid
}

func firstRefusal(all []deleted) error {
	for _, d := range all {
		if d.refused != nil {
			return d.refused
		}
	}
	return nil
}

// deleteJobs deletes the files of finished jobs. See deleteInPages for the result.
func (c Cluster) deleteJobs(ctx context.Context, ids []string, purge bool) ([]deleted, error) {
	return deleteInPages(ctx, c, ids, func(ids []string) ([]deleted, error) {
		return c.requestPage(ctx, wire.DeletionPage{Jobs: ids, Purge: purge}, ids)
	})
}

// deleteDirectories deletes unfetched directories. Each outcome that is not refused has one host.
// See deleteInPages for the result.
func (c Cluster) deleteDirectories(ctx context.Context, dirs []wire.UnfetchedResults) ([]deleted, error) {
	return deleteInPages(ctx, c, dirs, func(dirs []wire.UnfetchedResults) ([]deleted, error) {
		var page wire.DeletionPage
		var ids []string
		for _, dir := range dirs {
			page.Directories = append(page.Directories, wire.DirectoryOnHost{Host: dir.Host, JobID: dir.JobID, LeaseID: dir.LeaseID})
			ids = append(ids, dir.JobID)
		}
		return c.requestPage(ctx, page, ids)
	})
}

// requestPage sends one request. ids has the job ID of each of its jobs or directories.
func (c Cluster) requestPage(ctx context.Context, page wire.DeletionPage, ids []string) ([]deleted, error) {
	result, err := c.Client.DeletePage(ctx, page)
	if err != nil {
		return nil, err
	}
	all := make([]deleted, len(ids))
	for i, d := range result.Deletions {
		all[i].ResultsDeletion = wire.ResultsDeletion{JobID: ids[i], Hosts: d.Hosts, Purge: result.Purge}
		if d.Refused != nil {
			all[i].refused = &client.APIError{Status: d.Status, Code: d.Refused.Code, Message: d.Refused.Message, Steps: d.Refused.Steps}
		}
	}
	return all, nil
}

// deleteInPages returns an outcome for each target, in the same order. After an error, it returns
// those of the pages that have finished. request sends one request.
func deleteInPages[T any](ctx context.Context, c Cluster, targets []T, request func([]T) ([]deleted, error)) (all []deleted, _ error) {
	for part := range slices.Chunk(targets, wire.MaxDeletionPage) {
		page, err := repeatDeletion(ctx, c, part, request)
		all = append(all, page...)
		if err != nil {
			return all, err
		}
		if len(all) < len(targets) {
			c.emit(DeletionProgress{len(all), len(targets)})
		}
	}
	return all, nil
}

// repeatDeletion repeats the request for the targets that a host is still deleting, and for a short
// time for those that are in use. If a repetition fails, it also returns the outcomes so far.
func repeatDeletion[T any](ctx context.Context, c Cluster, targets []T, request func([]T) ([]deleted, error)) ([]deleted, error) {
	all, histories := make([]deleted, len(targets)), make([]deletionHistory, len(targets))
	pending := make([]int, len(targets))
	for i := range pending {
		pending[i] = i
		histories[i] = deletionHistory{began: map[string]bool{}, freed: map[string]int64{}}
	}
	announced := map[string]bool{}
	for try := 1; ; try++ {
		var page []T
		for _, i := range pending {
			page = append(page, targets[i])
		}
		done, err := request(page)
		if err != nil && try == 1 {
			return nil, err
		} else if err != nil {
			return all, err
		}
		for k, i := range pending {
			all[i] = done[k]
			histories[i].accumulate(all[i].Hosts)
		}
		c.announceDeleting(done, announced)
		pending = slices.DeleteFunc(pending, func(i int) bool {
			return !slices.ContainsFunc(all[i].Hosts, func(h wire.HostDeletion) bool {
				retryInUse := h.State == wire.DeletionInUse && try < inUseTries
				return h.State == wire.DeletionRunning || retryInUse
			})
		})
		if len(pending) == 0 {
			return all, nil
		}
		if err := clock.Sleep(ctx, deletePause); err != nil {
			return all, err
		}
	}
}

// deletionHistory is what each host has reported for one target so far.
type deletionHistory struct {
	began map[string]bool
	freed map[string]int64
}

// accumulate adds the earlier responses to hosts, because a host that has finished deleting reports
// nothing to delete.
func (d deletionHistory) accumulate(hosts []wire.HostDeletion) {
	for i := range hosts {
		h := &hosts[i]
		d.freed[h.Host] += h.Bytes
		h.Bytes = d.freed[h.Host]
		if h.State == wire.DeletionNothing && d.began[h.Host] {
			h.State = wire.DeletionDone
		}
		d.began[h.Host] = d.began[h.Host] || h.State == wire.DeletionRunning || h.State == wire.DeletionDone
	}
}

// announceDeleting emits Deleting for each busy host that is not in announced, and adds it.
func (c Cluster) announceDeleting(done []deleted, announced map[string]bool) {
	jobsOn := map[string][]string{}
	for _, d := range done {
		for _, h := range d.Hosts {
			if h.State == wire.DeletionRunning && !announced[h.Host] {
				jobsOn[h.Host] = append(jobsOn[h.Host], d.JobID)
			}
		}
	}
	for _, host := range slices.Sorted(maps.Keys(jobsOn)) {
		announced[host] = true
		c.emit(Deleting{JobID: jobsOn[host][0], Host: host, More: len(jobsOn[host]) - 1})
	}
}
