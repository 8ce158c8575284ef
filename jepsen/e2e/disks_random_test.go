package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/seed"
	"rcd/wire"
)

// With 40 MiB free on a disk of 100 MiB, hosts begin to pause users after ten models. With at most
// seven, every job must run.
const (
	modelBytes      = 2 << 20
	modelsWithRoom  = 7
	percentOfModels = 40
)

// smallDiskDay is a random sequence of two users' work on a host with a small disk.
type smallDiskDay struct {
	*Cluster
	host      *Proc
	random    *rand.Rand
	users     map[string]colleague
	submitted int
	// seen has the finished jobs. unfetched has the owners of those that nobody has fetched or deleted.
	seen      map[string]bool
	unfetched map[string]string
	forgotten bool // the jobs have left the history
}

// settle waits until more jobs have finished, and all others wait for space. It returns those others.
func (d *smallDiskDay) settle() (waiting []wire.Job) {
	before := len(d.seen)
	isPaused := func(reason wire.WaitReason) bool { return reason.Code == wire.WaitUserPaused }
	d.Eventually("progress, and then only jobs that wait for space", func() error {
		var list wire.JobList
		if err := d.read(d.Nodes[0], "/v1/jobs?limit=200", &list); err != nil {
			return err
		}
		waiting = nil
		for _, job := range list.Jobs {
			switch {
			case job.Kind != "job", d.seen[job.ID]:
			case job.State == "succeeded":
				d.seen[job.ID], d.unfetched[job.ID] = true, job.Submitter
			case job.FinishedAt != nil:
				d.t.Fatalf("%s has %s: %s", job.ID, job.State, job.Message)
			default:
				waiting = append(waiting, job)
			}
		}
		for _, job := range waiting {
			var view wire.JobView
			if err := d.read(d.Nodes[0], "/v1/jobs/"+job.ID, &view); err != nil {
				return err
			}
			if view.Waiting == nil || !slices.ContainsFunc(view.Waiting.Reasons, isPaused) {
				return fmt.Errorf("%s is %s: %+v", job.ID, view.Job.State, view.Waiting)
			}
		}
		if len(d.seen) == before || (len(waiting) > 0 && len(d.unfetched) <= modelsWithRoom) {
			return fmt.Errorf("%d jobs wait beside %d unfetched results", len(waiting), len(d.unfetched))
		}
		return nil
	})
	return waiting
}

// fetch downloads a job's model as on another machine of its owner, and checks that it is whole.
func (d *smallDiskDay) fetch(job string) {
	download := "rc fetch " + job
	if !d.forgotten && d.random.IntN(2) == 0 {
		download = "rc cp " + job + ":model ."
	}
	model := d.users[d.unfetched[job]].must(fmt.Sprintf(
		`cd %q; export XDG_CACHE_HOME="$PWD/cache"; %s >&2; find . -name model -exec cat {} +; echo end`, d.t.TempDir(), download))
	delete(d.unfetched, job)
	if want := strings.Repeat(job+"\n", modelBytes)[:modelBytes] + "end"; model != want {
		d.t.Errorf("%s downloaded %d bytes that begin with %.20q", download, len(model), model)
	}
}

// submit submits a job, or a sweep with several members. Bob's jobs also store their results on the
// controllers, while those have room.
func (d *smallDiskDay) submit(user string, members int) {
	flags := ""
	if members > 1 {
		flags += fmt.Sprint(" --each seed=1-", members)
	}
	if user == "bob" {
		flags += " --results model"
	}
	d.users[user].must(fmt.Sprintf("mkdir -p project; echo 1 >project/input; rc run --detach --sync project%s -- "+
		"sh -c 'yes $RC_JOB_ID | head -c %d >model # {seed}'", flags, modelBytes))
	d.submitted += members
}

// makeRoom fetches or deletes random results until every job can run.
func (d *smallDiskDay) makeRoom() {
	for keep := modelsWithRoom - d.random.IntN(3); len(d.unfetched) > keep; {
		jobs := slices.Sorted(maps.Keys(d.unfetched))
		job := jobs[d.random.IntN(len(jobs))]
		if d.random.IntN(4) > 0 {
			d.fetch(job)
			continue
		}
		d.Eventually("the deletion of "+job, func() error { // refused while the leader still lists it
			_, err := d.users[d.unfetched[job]].try("rc files " + job + " --unfetched --delete --yes")
			return err
		})
		delete(d.unfetched, job)
	}
}

// forgetJobs empties the history, and checks that rc still lists exactly the unfetched results.
func (d *smallDiskDay) forgetJobs() {
	d.MustRC("settings", "max_finished", "0")
	d.forgotten = true
	d.Eventually("the list of unfetched results", func() error {
		var list wire.UnfetchedList
		if err := json.Unmarshal([]byte(d.UntilRC("files", "--unfetched", "--all-users", "-o", "json")), &list); err != nil {
			return err
		}
		listed := map[string]string{}
		for _, results := range list.Results {
			if results.Kind == wire.UnfetchedNotInHistory {
				listed[results.JobID] = results.User
			}
		}
		if len(list.Results) != len(listed) || !maps.Equal(listed, d.unfetched) {
			return fmt.Errorf("it has %+v, want %v", list.Results, d.unfetched)
		}
		return nil
	})
}

// disruptions returns each kind of disruption once, in random order.
func (d *smallDiskDay) disruptions() []func() {
	restart := func(p *Proc) func() {
		return func() {
			p.End(syscall.SIGKILL)
			p.Start(d.t)
		}
	}
	jumpAYear := func() { d.ageDirectories(d.host, 400*24*time.Hour, slices.Collect(maps.Keys(d.unfetched))...) }
	all := []func(){restart(d.host), restart(d.Nodes[0].Proc), jumpAYear}
	d.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func TestNoUnfetchedResultIsLostOnASmallDisk(t *testing.T) {
	t.Parallel()
	c, small := startSmall(t, 100)
	c.MustRC("drain", "box") // jobs that are pinned to the small host would not wait
	c.MustRC("settings", "max_bundle_share_bytes", fmt.Sprint(8*modelBytes))
	leave(t, small, percentOfModels)
	d := &smallDiskDay{Cluster: c, host: small, random: seed.Rand(t, 0), seen: map[string]bool{}, unfetched: map[string]string{}}
	d.users = map[string]colleague{"ann": c.colleague("ann"), "bob": c.colleague("bob")}
	d.submit("ann", 24+d.random.IntN(4))
	d.submit("bob", 10+d.random.IntN(4))

	disruptions, waits := d.disruptions(), map[string]int{}
	for waiting := d.settle(); len(waiting) > 0; waiting = d.settle() {
		t.Logf("%d jobs have finished, %d results are unfetched, and %d jobs wait", len(d.seen), len(d.unfetched), len(waiting))
		sweeps := map[string]bool{}
		for _, job := range waiting {
			sweeps[job.Array] = job.Array != ""
		}
		for sweep, isSweep := range sweeps {
			if isSweep {
				waits[sweep]++
			}
		}
		if len(disruptions) > 0 {
			disruptions[0]()
			disruptions = disruptions[1:]
			c.WaitHosts()
			d.submit([]string{"ann", "bob"}[d.random.IntN(2)], 1)
		}
		d.makeRoom()
	}

	if len(d.seen) != d.submitted || len(disruptions) > 0 || waits["a-1"] < 2 {
		t.Errorf("%d of %d jobs ran, %d disruptions are left, and the sweeps waited %v times", len(d.seen), d.submitted, len(disruptions), waits)
	}
	d.forgetJobs()
	for _, job := range slices.Sorted(maps.Keys(d.unfetched)) {
		d.fetch(job)
	}
}
