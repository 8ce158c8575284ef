package slurm

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/auth/jobtoken"
	"rcd/model"
	"rcd/wire"
)

func scancelSubset() subset {
	const (
		byID     = "select jobs by their IDs, `--user` or `--name`"
		noSignal = "`scancel` only cancels; send a signal with `rc exec JOB -- kill`, or use `scontrol requeue`"
	)
	return subset{
		name: "scancel", usage: []string{"[OPTIONS] [ID ...]"},
		summary: "Cancel jobs. An ID identifies a job or a whole job array (`12`), or array members (`12_3`, `12_[1-3,7]`).",
		rules: []rule{
			{option{"user", 'u', needsValue}, "USER", translated, "cancel only this user's jobs; your Unix login name stands for your rc user name"},
			{option{"me", 0, noValue}, "", translated, "cancel only your jobs"},
			{option{"name", 'n', needsValue}, "NAME", translated, "cancel only jobs with this name"},
			{option{"jobname", 0, needsValue}, "NAME", translated, "alias for `--name`"},
			{option{"state", 't', needsValue}, "STATE", translated, "cancel only jobs in this state: PENDING or RUNNING"},
			{option{"quiet", 'Q', noValue}, "", translated, "no effect, because finished or unknown jobs never cause an error"},
			{option{"help", 'h', noValue}, "", translated, "print this help"},
			{option{"usage", 0, noValue}, "", translated, "alias for `--help`"},
			{option{"version", 'V', noValue}, "", translated, "print the version"},
			{option{"ctld", 0, noValue}, "", ignored, ""},
			{option{"hurry", 'H', noValue}, "", ignored, ""},
			{option{"verbose", 'v', noValue}, "", ignored, ""},
			{option{"account", 'A', needsValue}, "", refused, byID},
			{option{"batch", 'b', noValue}, "", refused, noSignal},
			{option{"clusters", 'M', needsValue}, "", refused, "choose the cluster with `rc --context NAME scancel`"},
			{option{"full", 'f', noValue}, "", refused, noSignal},
			{option{"interactive", 'i', noValue}, "", refused, "preview the jobs by running `squeue` with the same filters"},
			{option{"nodelist", 'w', needsValue}, "", refused, byID + "; `rc drain` empties a host"},
			{option{"partition", 'p', needsValue}, "", refused, byID},
			{option{"qos", 'q', needsValue}, "", refused, byID},
			{option{"reservation", 'R', needsValue}, "", refused, byID},
			{option{"sibling", 0, needsValue}, "", refused, "choose the cluster with `rc --context NAME scancel`"},
			{option{"signal", 's', needsValue}, "", refused, noSignal},
			{option{"wckey", 0, needsValue}, "", refused, byID},
		},
		notes: []string{
			"Without `rc login`, a script and its tasks can cancel only their own job. The job is then reported as FAILED with signal 15, not as CANCELLED.",
			"A job array shares its ID with its first member. When the first member of array 12 runs `scancel 12`, it cancels only itself. Use `12_*` to cancel the whole array.",
			"`SCANCEL_STATE`, `SCANCEL_USER` and `SCANCEL_NAME` set defaults for the corresponding options. `scancel` fails without " +
				"canceling anything if the environment sets an unsupported option, such as `SCANCEL_PARTITION` or `SLURM_CLUSTERS`.",
		},
	}
}

func (c *Call) scancel(ctx context.Context) error {
	options, words, err := c.readQuery(scancelSubset())
	if err != nil {
		return err
	}
	options = slices.DeleteFunc(options, func(o given) bool { return o.long == "quiet" })
	if len(options)+len(words) == 0 {
		return errors.New("no job given; specify a job ID, or use --me for all your jobs")
	}
	if task := c.getenv("SLURM_ARRAY_TASK_ID"); task != "" { // the number of the first member is also that of its array
		if i := slices.Index(words, c.getenv("SLURM_JOB_ID")); i >= 0 {
			words[i] = c.getenv("SLURM_ARRAY_JOB_ID") + "_" + task
		}
	}
	var selection jobSelection
	if selection.refs, err = parseJobRefs(words...); err != nil {
		return err
	}
	for _, o := range options {
		if err := selection.add(c, o); err != nil {
			return err
		}
	}
	cluster, err := c.connect()
	if err != nil {
		return err
	}
	defer cluster.Client.Close()
	records, err := selection.records(ctx, cluster)
	if err != nil && !errors.Is(err, errUnknownJob) {
		return err
	}
	if _, inJob := jobtoken.Parse(cluster.Config.Token); inJob && len(records) > 0 { // it is the own job
		return c.process().RequestCancel(ctx)
	}
	ids, shown := cancelTargets(records, selection.states == nil)
	if len(ids) == 0 {
		return nil
	}
	rows, err := cluster.RowsOf(ctx, ids)
	if err != nil {
		return err
	}
	results := cluster.KillAll(ctx, rows, ids, client.KillOptions{Submitter: cluster.Config.Submitter})
	for _, id := range ids {
		result := results[id]
		if result == nil || errors.Is(result, client.ErrNotCancellable) || failure.HasCode(result, wire.CodeNotFound) {
			continue
		}
		prefix := "error: Kill job error on job id " + shown[id] + ": "
		if errors.Is(result, client.ErrForbidden) {
			prefix += "Access/permission denied: "
		}
		c.logError(prefix, result)
		err = failure.Exit(exitError)
	}
	return err
}

// cancelTargets returns the IDs in rc of the jobs that have not ended, and the ID of Slurm for each. With
// wholeArrays, an array is cancelled in one step, unless only some of its members were named.
func cancelTargets(records []jobRecord, wholeArrays bool) (ids []string, shown map[string]string) {
	shown = map[string]string{}
	for i := range records {
		r := &records[i]
		id, text := model.JobID(r.number), r.id()
		if wholeArrays && r.array != 0 && !r.picked {
			id, text = model.ArrayID(r.array), strconv.FormatUint(r.array, 10)
		}
		if !r.state.final() && shown[id] == "" {
			ids, shown[id] = append(ids, id), text
		}
	}
	return ids, shown
}
