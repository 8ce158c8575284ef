package slurm

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

// showJobs is scontrol show job. Without IDs, it shows the jobs that squeue knows.
func (c *Call) showJobs(ctx context.Context, ids []string, oneLine bool) error {
	refs, err := parseJobRefs(ids...)
	if err != nil {
		return err
	}
	records, now, err := c.ownDetails(ctx, refs)
	if records == nil && err == nil {
		records, now, err = c.selectedDetails(ctx, refs)
	}
	if err != nil {
		return err
	}
	var text strings.Builder
	if len(records) == 0 {
		text.WriteString("No jobs in the system\n")
	}
	for i := range records {
		lines := records[i].scontrolLines(now)
		if oneLine {
			text.WriteString(strings.Join(lines, " ") + "\n")
		} else {
			text.WriteString(strings.Join(lines, "\n   ") + "\n\n")
		}
	}
	_, err = io.WriteString(c.Stdout, text.String())
	return err
}

// ownDetails returns the job in which the command runs, if the IDs name only that job; otherwise nil. It uses the token
// of the job for the same reasons as requeueOwnJob.
func (c *Call) ownDetails(ctx context.Context, refs []jobRef) (records []jobRecord, now time.Time, err error) {
	if len(refs) != 1 {
		return nil, now, nil
	}
	api, err := c.process().OwnJobClient()
	if api == nil {
		return nil, now, err
	}
	defer api.Close()
	view, err := runner.OwnJobView(ctx, api)
	if failure.HasCode(err, wire.CodeUnauthorized) { // the token is left over from a job that has ended
		return nil, now, nil
	} else if err != nil {
		return nil, now, err
	}
	own := recordOfView(view)
	if !refs[0].namesOnly(&own) {
		return nil, now, nil
	}
	view = awaitStartReport(ctx, view, api.JobView)
	own = recordOfView(view)
	own.details = detailsOf(&view.Job, &own)
	return []jobRecord{own}, time.Now(), nil
}

// awaitStartReport returns a later view of a job if this one lacks its start. The first line of a script can run before
// the controllers have the report of its host, with the time and the directory. After an error, the view stays.
func awaitStartReport(ctx context.Context, view *wire.JobView, read func(context.Context, string) (*wire.JobView, error)) *wire.JobView {
	const (
		patience = 5 * time.Second // outlasts the election of a leader
		pause    = 50 * time.Millisecond
	)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for view.Job.State == model.JobAssigned.String() && view.Job.StartedAt == nil && clock.Sleep(ctx, pause) == nil {
		if later, err := read(ctx, view.Job.ID); err == nil {
			view = later
		}
	}
	return view
}

// selectedDetails returns the jobs with some IDs, or all without IDs, and the time of the cluster.
func (c *Call) selectedDetails(ctx context.Context, refs []jobRef) (records []jobRecord, now time.Time, err error) {
	cluster, err := c.connect()
	if err != nil {
		return nil, now, err
	}
	defer cluster.Client.Close()
	selection := jobSelection{refs: refs}
	if refs == nil {
		selection.endedWithin = squeueKeeps
	}
	if records, err = selection.records(ctx, cluster); err != nil {
		return nil, now, err
	}
	if refs != nil && len(records) == 0 {
		return nil, now, refs[0].unknown()
	}
	slices.SortFunc(records, func(a, b jobRecord) int { return cmp.Compare(a.number, b.number) })
	return records, cluster.Now(), addDetails(ctx, cluster.Client, records)
}

// scontrolLines returns the fields that rc knows, in the lines and the order of Slurm. Scripts cut these lines at "=".
func (r *jobRecord) scontrolLines(now time.Time) (lines []string) {
	d := r.details
	add := func(format string, args ...any) { lines = append(lines, human.Clean(fmt.Sprintf(format, args...))) }
	bit := map[bool]int{true: 1}
	member := ""
	if r.array != 0 {
		member = fmt.Sprintf(" ArrayJobId=%d ArrayTaskId=%d", r.array, r.task)
	}
	add("JobId=%d%s JobName=%s", r.number, member, r.name)
	add("UserId=%s", r.user)
	add("JobState=%s Reason=%s", r.state, r.reason)
	add("Requeue=%d Restarts=%d BatchFlag=%d ExitCode=%s", bit[d.requeues], d.restarts, bit[d.isBatch], r.exitCode)
	add("RunTime=%s TimeLimit=%s TimeMin=N/A", elapsedText(r.elapsed(now), false), r.limitText(0, false))
	add("SubmitTime=%s", timeText(&r.submitted, ""))
	add("StartTime=%s EndTime=%s Deadline=N/A", timeText(r.started, "Unknown"), timeText(r.endTime(), "Unknown"))
	add("Partition=%s", r.partitionText())
	add("NodeList=%s", strings.Join(r.hosts, ","))
	if host := r.firstHost(); host != "" {
		add("BatchHost=%s", host)
	}
	size := "NumNodes=" + strconv.Itoa(r.nodes)
	if d.tasks > 0 {
		size += fmt.Sprintf(" NumCPUs=%d NumTasks=%d CPUs/Task=%d", d.cpus, d.tasks, d.cpusPerTask)
	}
	add("%s", size)
	add("Command=%s", cmp.Or(d.command, noText))
	add("WorkDir=%s", cmp.Or(d.dir, noText))
	if d.stdout != "" {
		add("StdErr=%s", d.stderr)
		add("StdIn=/dev/null")
		add("StdOut=%s", d.stdout)
	}
	return lines
}
