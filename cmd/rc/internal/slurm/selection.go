package slurm

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/auth/login"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// jobSelection is the filters of squeue, sacct and scancel. A job must pass each one that is not empty.
type jobSelection struct {
	refs       []jobRef
	mine       bool     // the jobs of the caller, in addition to those of users
	users      []string // other users
	names      []string
	partitions []string // in lower case
	states     []jobState
	// endedWithin is how long a job is selected after its end. With refs, 0 means always.
	endedWithin time.Duration
}

// add reads an option that is a filter. The commands spell some of them differently.
func (s *jobSelection) add(c *Call, o given) error {
	values := strings.Split(o.value, ",")
	if o.hasValue && slices.Contains(values, "") { // an unset variable must not select all jobs
		return fmt.Errorf("--%s has an empty value; give it one, or omit it", o.long)
	}
	switch o.long {
	case "jobs":
		refs, err := parseJobRefs(o.value)
		s.refs = append(s.refs, refs...)
		return err
	case "state", "states":
		states, err := parseStates(o.value)
		s.states = append(s.states, states...)
		return err
	case "me":
		s.mine = true
	case "user", "uid":
		others := slices.DeleteFunc(values, c.isLoginName)
		s.mine, s.users = s.mine || len(others) < len(values), append(s.users, others...)
	case "name", "jobname":
		for _, name := range append(values, o.value) { // a name can contain commas
			s.names = append(s.names, rcJobName(name))
		}
	case "partition":
		s.partitions = append(s.partitions, strings.Split(strings.ToLower(o.value), ",")...)
	default:
		panic("slurm: --" + o.long + " is no filter")
	}
	return nil
}

// isLoginName reports whether a name or number is that of the caller on this machine.
func (c *Call) isLoginName(name string) bool {
	if slices.Contains([]string{c.getenv("USER"), c.getenv("LOGNAME"), c.getenv("USERNAME"), strconv.Itoa(os.Getuid())}, name) {
		return true
	}
	account, err := user.Current()
	return err == nil && account.Username == name
}

// records returns the selected jobs, each once.
func (s jobSelection) records(ctx context.Context, cluster job.Cluster) ([]jobRecord, error) {
	if _, inJob := jobtoken.Parse(cluster.Config.Token); inJob {
		return s.ownRecord(ctx, cluster)
	}
	var err error
	me := ""
	if s.mine {
		if me, err = cluster.Config.Owner(ctx, cluster.Client, cluster.Config.Submitter); err != nil {
			return nil, err
		}
	}
	var devices inventory
	if s.partitions != nil {
		if devices, err = readInventory(ctx, cluster.Client); err != nil {
			return nil, err
		}
	}
	inPartition := partitionFilter(s.partitions, devices)
	var records []jobRecord
	if s.refs != nil {
		var found [][]jobRecord
		found, err = recordsOfEach(ctx, cluster.Client, joinMembers(s.refs))
		records = slices.Concat(found...)
	} else {
		q := wire.RowQuery{EndedWithin: s.endedWithin}
		if s.users == nil {
			q.Submitter = me
		}
		records, err = listRecords(ctx, cluster.Client, q)
	}
	if err != nil {
		return nil, err
	}
	if s.endedWithin > 0 || s.refs == nil { // arrays have returned all their members
		since := cluster.Now().Add(-s.endedWithin)
		records = slices.DeleteFunc(records, func(r jobRecord) bool { return r.ended != nil && (s.endedWithin == 0 || r.ended.Before(since)) })
	}
	if len(s.refs) == 1 && len(records) == 0 {
		return nil, s.refs[0].unknown()
	}
	seen := map[uint64]bool{}
	return slices.DeleteFunc(records, func(r jobRecord) bool {
		again := seen[r.number]
		seen[r.number] = true
		return again || !s.hasUser(r.user, me) || !s.passes(&r) || !inPartition(&r)
	}), nil
}

// hasUser reports whether the jobs of a submitter are selected. The default submitter of rc is USER@HOST.
func (s jobSelection) hasUser(submitter, me string) bool {
	selectsEveryone := !s.mine && s.users == nil
	if selectsEveryone || (s.mine && submitter == me) {
		return true
	}
	name, _, _ := strings.Cut(submitter, "@")
	return slices.Contains(s.users, submitter) || slices.Contains(s.users, name)
}

// passes reports whether a job has one of the names and states.
func (s jobSelection) passes(r *jobRecord) bool {
	return (s.names == nil || slices.Contains(s.names, r.name)) && (s.states == nil || slices.Contains(s.states, r.state))
}

// partitionFilter returns whether a job is in one of some partitions. Like sbatch, it ignores them unless a device has
// the label. If only GPUs have it, sbatch selects their hosts for a job without a GPU, so that counts too.
func partitionFilter(names []string, devices inventory) func(r *jobRecord) bool {
	if len(devices.values("partition")) == 0 {
		return func(*jobRecord) bool { return true }
	}
	named := func(name string) bool { return slices.Contains(names, strings.ToLower(name)) }
	members := devices.where(func(d deviceLabels) bool { return named(d["partition"]) })
	hosts := members.values("host")
	slots := devices.where(func(d deviceLabels) bool { return d[model.SlotLabel] != "" && slices.Contains(hosts, d["host"]) })
	byHosts := oneOfTerm("host", slots.values("host"))
	onlyGPUs := !slices.ContainsFunc(members, func(d deviceLabels) bool { return d[model.SlotLabel] != "" })
	return func(r *jobRecord) bool {
		if slices.ContainsFunc(strings.Split(r.partitionText(), ","), named) {
			return true
		}
		return onlyGPUs && strings.Contains(","+r.selector+",", ","+byHosts+",")
	}
}

// ownRecord is records for the token of a job, which can read no other job.
func (s jobSelection) ownRecord(ctx context.Context, cluster job.Cluster) ([]jobRecord, error) {
	view, err := runner.OwnJobView(ctx, cluster.Client)
	if err != nil {
		return nil, err
	}
	own := recordOfView(view)
	if s.refs == nil || slices.ContainsFunc(s.refs, func(ref jobRef) bool { return !ref.namesOnly(&own) }) {
		return nil, failure.Forbidden(fmt.Sprintf("without a login, job %s can access only itself; for other jobs, %s", own.id(), login.Advice(cluster.Config.Env)))
	}
	inPartition := s.partitions == nil || partitionFilter(s.partitions, inventory{{"partition": own.partition}})(&own) // it cannot read devices
	if !s.hasUser(own.user, own.user) || !s.passes(&own) || !inPartition {
		return nil, nil
	}
	return []jobRecord{own}, nil
}

// namesOnly reports whether the ID is one of the two that the variables of a job give it.
func (r jobRef) namesOnly(own *jobRecord) bool {
	if r.tasks == nil {
		return r.number == own.number
	}
	return r.number == own.array && slices.Equal(r.tasks, typed.Spans{{First: own.task, Last: own.task}})
}
