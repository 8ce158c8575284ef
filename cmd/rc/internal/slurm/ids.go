package slurm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/model"
	"rcd/wire"
)

// errUnknownJob has the words of Slurm, which scripts search for.
var errUnknownJob = errors.New("Invalid job id specified") //nolint:staticcheck // see above

// jobRef is a job ID of Slurm: 12 is the job j-12 or the whole array a-12, and 12_3 and 12_[1-3,7] are members.
type jobRef struct {
	text   string
	number uint64
	tasks  []numberSpan // nil: all
}

// parseJobRef reads one job ID.
func parseJobRef(text string) (jobRef, error) {
	number, tasks, hasTasks := strings.Cut(text, "_")
	n, err := strconv.ParseUint(number, 10, 63)
	ref, valid := jobRef{text: text, number: n}, err == nil && n > 0
	if hasTasks && tasks != "*" {
		if inside, ok := strings.CutPrefix(tasks, "["); ok && strings.HasSuffix(inside, "]") {
			tasks, _, _ = strings.Cut(strings.TrimSuffix(inside, "]"), "%") // squeue prints the limit there
		}
		for part := range strings.SplitSeq(tasks, ",") {
			s, ok := parseSpan(part)
			ref.tasks, valid = append(ref.tasks, s), valid && ok
		}
	}
	switch {
	case valid:
		return ref, nil
	case strings.Contains(text, "."):
		return ref, fmt.Errorf("invalid job id %q: steps have no IDs here; name the whole job, or list its commands with rc jobs --hold JOB", text)
	}
	return ref, fmt.Errorf("invalid job id %q; use the number that sbatch printed, such as 12, 12_3 or 12_[1-3,7]", text)
}

// parseJobRefs reads lists of job IDs with commas.
func parseJobRefs(lists ...string) (refs []jobRef, err error) {
	for _, list := range lists {
		elements := splitOutsideBrackets(list)
		if len(elements) == 0 {
			elements = []string{list} // the ID of a failed submit must not mean all jobs
		}
		for _, text := range elements {
			ref, err := parseJobRef(text)
			if err != nil {
				return nil, err
			}
			refs = append(refs, ref)
		}
	}
	return refs, nil
}

// hasTask reports whether the ID includes the member of its array with a task ID.
func (r jobRef) hasTask(task uint64) bool {
	return r.tasks == nil || slices.ContainsFunc(r.tasks, func(s numberSpan) bool { return s.first <= task && task <= s.last })
}

// unknown returns the error for an ID that names no job.
func (r jobRef) unknown() error {
	return fmt.Errorf("%w: %s does not exist, or is no longer in the job history; list jobs with squeue or rc jobs", errUnknownJob, r.text)
}

// resolve returns the IDs in rc: that of a job, that of an array, or those of some members. It needs a login.
func (r jobRef) resolve(ctx context.Context, api *client.Client) (ids []string, err error) {
	if r.tasks == nil {
		if array, err := api.Array(ctx, model.ArrayID(r.number)); err == nil {
			return []string{array.ID}, nil
		} else if !failure.HasCode(err, wire.CodeNotFound) {
			return nil, err
		}
		view, err := r.view(ctx, api)
		if err != nil {
			return nil, err
		}
		return []string{view.Job.ID}, nil
	}
	list, err := api.ArrayMembers(ctx, model.ArrayID(r.number), client.MembersOptions{})
	if failure.HasCode(err, wire.CodeNotFound) {
		return nil, r.unknown()
	} else if err != nil {
		return nil, err
	}
	for i := range list.Members {
		if m := &list.Members[i]; r.hasTask(memberTask(&list.Array, m)) {
			ids = append(ids, m.JobID)
		}
	}
	if ids == nil {
		return nil, r.unknown()
	}
	return ids, nil
}

// view returns the job with the number of the ID.
func (r jobRef) view(ctx context.Context, api *client.Client) (*wire.JobView, error) {
	id := model.JobID(r.number)
	view, err := api.JobView(ctx, id)
	if failure.HasCode(err, wire.CodeNotFound) {
		return nil, r.unknown()
	}
	return view, err
}

// memberTask returns the task ID of a member. In an array that is not from sbatch, that is its index.
func memberTask(a *wire.Array, m *wire.ArrayMember) uint64 {
	if len(a.Axes) == 1 && a.Axes[0] == runner.TaskAxis && len(m.Values) == 1 {
		if task, err := strconv.ParseUint(m.Values[0], 10, 63); err == nil {
			return task
		}
	}
	return uint64(m.Index)
}
