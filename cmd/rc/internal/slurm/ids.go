package slurm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// errUnknownJob has the words of Slurm, which scripts search for.
var errUnknownJob = errors.New("Invalid job id specified") //nolint:staticcheck // see above

// jobRef is a job ID of Slurm: 12 is the job j-12 or the whole array a-12, and 12_3 and 12_[1-3,7] are members.
type jobRef struct {
	text   string
	number uint64
	tasks  typed.Spans // nil: all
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
		var ok bool
		ref.tasks, ok = typed.ParseSpans(tasks)
		valid = valid && ok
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

// joinMembers replaces the IDs that name members of the same array by one, so that they need one request.
func joinMembers(refs []jobRef) (joined []jobRef) {
	places := map[uint64]int{}
	for _, ref := range refs {
		place, seen := places[ref.number]
		switch {
		case ref.tasks == nil:
			joined = append(joined, ref)
		case seen:
			joined[place].tasks = append(joined[place].tasks, ref.tasks...)
		default:
			places[ref.number], ref.tasks = len(joined), slices.Clone(ref.tasks)
			joined = append(joined, ref)
		}
	}
	return joined
}

// members returns the array with the number of the ID, and those of its members that the ID names. There is at
// least one.
func (r jobRef) members(ctx context.Context, api *client.Client) (*wire.ArrayMembers, error) {
	var o client.MembersOptions
	if len(r.tasks) <= wire.MaxTaskSpans {
		o.Tasks = r.tasks.String()
	}
	list, err := api.ArrayMembers(ctx, model.ArrayID(r.number), o)
	if failure.HasCode(err, wire.CodeNotFound) {
		return nil, r.unknown()
	} else if err != nil {
		return nil, err
	}
	if r.tasks != nil { // the request may have had no filter
		list.Members = slices.DeleteFunc(list.Members, func(m wire.ArrayMember) bool { return !r.tasks.Has(list.Array.TaskOf(&m)) })
	}
	if len(list.Members) == 0 {
		return nil, r.unknown()
	}
	return list, nil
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
	list, err := r.members(ctx, api)
	if err != nil {
		return nil, err
	}
	for i := range list.Members {
		ids = append(ids, list.Members[i].JobID)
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
