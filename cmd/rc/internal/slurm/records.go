package slurm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/model"
	"rcd/wire"
)

// jobRecord is a job as Slurm would show it: once for all its hosts.
type jobRecord struct {
	number uint64
	// array is 0 for a job that is no member of one. atOnce is the limit of the array; 0: none.
	array, task uint64
	atOnce      int
	arraySize   int // 0: not known
	// picked: an ID has named this member, and not its whole array.
	picked bool
	// folded are the task IDs of the pending members for which the record stands, such as "2-4%2".
	folded string

	name, user string
	selector   string
	partition  string // "": none
	state      jobState
	reason     string
	exitCode   string
	nodes      int
	hosts      []string // by rank; empty unless it has started

	submitted      time.Time
	started, ended *time.Time

	details jobDetails // only after addDetails
}

// id returns the job ID of Slurm.
func (r *jobRecord) id() string {
	switch {
	case r.folded != "":
		return fmt.Sprintf("%d_[%s]", r.array, r.folded)
	case r.array != 0:
		return fmt.Sprintf("%d_%d", r.array, r.task)
	}
	return strconv.FormatUint(r.number, 10)
}

// rawID returns the number of the job, or that of its array for folded members.
func (r *jobRecord) rawID() string {
	if r.folded != "" {
		return strconv.FormatUint(r.array, 10)
	}
	return strconv.FormatUint(r.number, 10)
}

// elapsed returns how long the last attempt has run.
func (r *jobRecord) elapsed(now time.Time) time.Duration {
	if r.started == nil {
		return 0
	}
	return max(cmp.Or(r.ended, &now).Sub(*r.started), 0)
}

// recordOf returns the record of a job. first is whether it is the first in the queue.
func recordOf(j *wire.Job, first bool) jobRecord {
	r := jobRecord{name: j.Name, user: j.Submitter, selector: j.Selector, partition: partitionOf(j.Selector), nodes: max(j.Hosts, 1), submitted: j.SubmittedAt}
	r.number, _ = model.ParseJobID(j.ID)
	if r.state, r.reason = stateOf(j); first && r.reason == reasonBehind {
		r.reason = reasonFirst
	}
	r.exitCode, r.ended = exitCodeOf(j, r.state), j.FinishedAt
	if r.name == "" && len(j.Command) > 0 {
		r.name = path.Base(j.Command[0])
	}
	r.name = cmp.Or(r.name, j.Kind, model.KindJob.String())
	ranAndFinished := r.state.final() && j.StartedAt != nil
	if r.state == stateRunning || ranAndFinished { // the devices of other jobs are only requested
		r.started, r.hosts = j.StartedAt, []string{j.Host()}
	}
	return r
}

// partitionOf returns the partitions in a selector of sbatch, with commas, or "".
func partitionOf(selector string) string {
	for _, form := range [][2]string{{",partition=", ","}, {",partition in (", ")"}} {
		if _, rest, ok := strings.Cut(","+selector, form[0]); ok {
			names, _, _ := strings.Cut(rest, form[1])
			return names
		}
	}
	return ""
}

// recordOfView returns the record of a job that is no later rank.
func recordOfView(view *wire.JobView) jobRecord {
	j := &view.Job
	r := recordOf(j, view.QueuePosition == 1)
	if waitsForLimit(view) {
		r.reason = reasonLimit
	}
	for i := 1; i < len(view.Ranks) && r.hosts != nil; i++ {
		r.hosts = append(r.hosts, view.Ranks[i].Host())
	}
	if j.Array != "" && j.ArrayIndex != nil {
		r.array, _ = model.ParseArrayID(j.Array)
		r.task = uint64(*j.ArrayIndex)
		if task, err := strconv.ParseUint(j.Each[runner.TaskAxis], 10, 63); err == nil && len(j.Each) == 1 {
			r.task = task
		}
	}
	return r
}

// isSlurmJob reports whether Slurm would count a job as one. It calls those inside a job steps.
func isSlurmJob(kind, hold string) bool { return hold == "" && kind != model.KindCopy.String() }

// jobRecords returns the job or the members that an ID names, or errUnknownJob.
func jobRecords(ctx context.Context, api *client.Client, ref jobRef) ([]jobRecord, error) {
	if ref.tasks == nil {
		view, err := ref.view(ctx, api)
		switch {
		case errors.Is(err, errUnknownJob): // the history may still have later members
		case err != nil:
			return nil, err
		case !isSlurmJob(view.Job.Kind, view.Job.Hold) || view.Job.Rank > 0:
			return nil, ref.unknown()
		case view.Job.Array != model.ArrayID(ref.number):
			r := recordOfView(view)
			r.picked = true
			return []jobRecord{r}, nil
		}
	}
	return memberRecords(ctx, api, ref)
}

// memberRecords is jobRecords for an array.
func memberRecords(ctx context.Context, api *client.Client, ref jobRef) (records []jobRecord, err error) {
	list, err := ref.members(ctx, api)
	if err != nil {
		return nil, err
	}
	members := list.Members
	// Members have the same options, and the queued ones wait for the same reason.
	next := max(slices.IndexFunc(members, func(m wire.ArrayMember) bool { return m.Result == wire.ArrayQueued }), 0)
	sample := ref
	sample.number, _ = model.ParseJobID(members[next].JobID)
	view, err := sample.view(ctx, api)
	if errors.Is(err, errUnknownJob) { // it has just left the history
		view = &wire.JobView{Job: wire.Job{Name: list.Array.Name, Command: list.Array.Command, Submitter: list.Array.Submitter}}
	} else if err != nil {
		return nil, err
	}
	j := view.Job
	for i := range members {
		m := &members[i]
		j.ID, j.State, j.ExitCode, j.Code, j.Origin = m.JobID, m.State, m.ExitCode, m.Code, m.Origin
		j.DeviceID, j.StartedAt, j.FinishedAt = m.DeviceID, m.StartedAt, m.FinishedAt
		r := recordOf(&j, view.QueuePosition == 1)
		if r.state == statePending && waitsForLimit(view) {
			r.reason = reasonLimit
		}
		r.array, r.task, r.atOnce, r.picked = ref.number, list.Array.TaskOf(m), list.Array.AtOnce, ref.tasks != nil
		r.arraySize = list.Array.Size
		records = append(records, r)
	}
	return records, nil
}

// listRecords returns the jobs that a query selects, in the order of rc ps. It returns all members of their arrays.
func listRecords(ctx context.Context, api *client.Client, q wire.RowQuery) ([]jobRecord, error) {
	q.ByArray, q.Detail = true, wire.RowsWide
	list, err := api.Rows(ctx, q)
	if err != nil {
		return nil, err
	}
	var parts [][]jobRecord
	var refs []jobRef // of the parts that are nil, because a row does not describe them
	listed := map[uint64]bool{}
	for i := range list.Rows {
		row := &list.Rows[i]
		number, isArray := model.ParseArrayID(row.ID)
		if !isArray {
			number, _ = model.ParseJobID(row.ID)
			number -= uint64(row.Rank)
		}
		switch waits := row.State == "" && row.Rank == 0; {
		case !isSlurmJob(row.Kind, row.Hold) || listed[number]:
			continue
		case isArray || (row.Hosts > 1 && !waits):
			parts, refs = append(parts, nil), append(refs, jobRef{number: number})
		default:
			r := recordOf(jobOfRow(row), row.QueuePlace == 1)
			if row.AtMax {
				r.reason = reasonLimit
			}
			parts = append(parts, []jobRecord{r})
		}
		listed[number] = true
	}
	found, err := recordsOfEach(ctx, api, refs)
	if err != nil {
		return nil, err
	}
	for i := range parts {
		if parts[i] == nil {
			parts[i], found = found[0], found[1:]
		}
	}
	return slices.Concat(parts...), nil
}

// jobOfRow returns the fields of a job that recordOf reads.
func jobOfRow(row *wire.JobRow) *wire.Job {
	return &wire.Job{
		ID: row.ID, Kind: row.Kind, Name: row.Name, Command: row.Command, Submitter: row.Submitter, Selector: row.Selector,
		State: cmp.Or(row.State, model.JobQueued.String()), Gates: row.Gates, Hosts: row.Hosts, DeviceID: row.DeviceID,
		SubmittedAt: *cmp.Or(row.SubmittedAt, &time.Time{}), StartedAt: row.StartedAt, FinishedAt: row.FinishedAt,
		ExitCode: row.ExitCode, Code: row.Code, Origin: row.Origin,
	}
}

// recordsOfEach returns the records of each ID, and none for an unknown one.
func recordsOfEach(ctx context.Context, api *client.Client, refs []jobRef) ([][]jobRecord, error) {
	found := make([][]jobRecord, len(refs))
	return found, job.ForEachAtOnce(ctx, len(refs), func(ctx context.Context, i int) (err error) {
		if found[i], err = jobRecords(ctx, api, refs[i]); errors.Is(err, errUnknownJob) {
			return nil
		}
		return err
	})
}

// foldPending replaces the pending members of each array by one record, in the place of the first.
func foldPending(records []jobRecord) (folded []jobRecord) {
	places, tasks := map[uint64]int{}, map[uint64][]uint64{}
	for _, r := range records {
		if r.array != 0 && r.state == statePending {
			if tasks[r.array] = append(tasks[r.array], r.task); len(tasks[r.array]) > 1 {
				continue
			}
			places[r.array] = len(folded)
		}
		folded = append(folded, r)
	}
	for array, place := range places {
		r := &folded[place]
		if r.picked && len(tasks[array]) == 1 {
			continue
		}
		r.folded = rangesText(tasks[array])
		if r.atOnce > 0 {
			r.folded += "%" + strconv.Itoa(r.atOnce)
		}
	}
	return folded
}

// rangesText sorts numbers and writes them like "1-3,7". It uses no steps, because submitit cannot read them.
func rangesText(numbers []uint64) string {
	slices.Sort(numbers)
	var ranges []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] <= numbers[n-1]+1 {
			n++
		}
		text := strconv.FormatUint(numbers[0], 10)
		if last := numbers[n-1]; last > numbers[0] {
			text += "-" + strconv.FormatUint(last, 10)
		}
		ranges, numbers = append(ranges, text), numbers[n:]
	}
	return strings.Join(ranges, ",")
}

// partitionText returns the partitions of a job for a column.
func (r *jobRecord) partitionText() string { return cmp.Or(r.partition, runner.NoPartition) }

// timeText returns a time as Slurm prints it, or otherwise for nil.
func timeText(t *time.Time, otherwise string) string {
	if t == nil {
		return otherwise
	}
	return t.Local().Format("2006-01-02T15:04:05")
}
