package stored

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/wire"
)

// moreDevices are added to boxDevices from feature level 3 on: two for each set of unfinished jobs.
const moreDevices = `, {name: gpu5, kind: simulated}, {name: gpu6, kind: simulated},
  {name: gpu7, kind: simulated}, {name: gpu8, kind: simulated}`

// unfinished contains the IDs of jobs in the situations that exist from feature level 3 on. An archive has one set
// in its snapshot, and one only in its log.
type unfinished struct {
	Name      string   `json:"name"`      // of the set; the files of its jobs contain it
	Synced    string   `json:"synced"`    // is queued, and only the controllers have its files
	Members   []string `json:"members"`   // of a queued array that runs one job at a time
	Dependent string   `json:"dependent"` // waits for the array, and has a free device
	Preempted string   `json:"preempted"` // is queued again after its first attempt
	Claimant  string   `json:"claimant"`  // was running on the device of the preempted job
	Failed    string   `json:"failed"`    // has failed with --keep, and left the file "core" in its directory
	Kept      string   `json:"kept"`      // the hold of the failed job, which was running
}

// supports reports whether the programs have a feature level.
func (w *writer) supports(level uint32) bool {
	var members []wire.Member
	poll.True(w.t, "the record of the controller", func() bool {
		members = read[wire.Members](w.site, "/v1/members").Members
		return len(members) > 0
	})
	return members[0].Supports >= level
}

// leaveUnfinished adds a set of unfinished jobs, which occupies two devices. Others wait for the device of the hold.
func (w *writer) leaveUnfinished(name, preempted, kept string) {
	if !w.supports(command.LevelRequeue) {
		return
	}
	w.admin("settings", "preempt_after_ms", "0")
	w.admin("quota", "set", "ann", "--devices", "16")
	u := unfinished{Name: name}

	w.write(name+"/data/input", "queued in the "+name+"\n")
	w.write(name+"/main.sh", `read line < data/input; echo "$line"`+"\n")
	u.Synced = w.submit("run", "-d", "box:gpu2", "--name", name, "--sync", name, "--", "sh", "main.sh")

	array := w.submit("run", "-d", "box:gpu2", "--each", "seed=4,5", "--at-once", "1", "--", "sh", "-c", `echo "seed {seed} at $RC_ARRAY_INDEX"`)
	for _, job := range slices.Backward(read[wire.JobList](w.site, allJobs).Jobs) {
		if job.Array == array {
			u.Members = append(u.Members, job.ID)
		}
	}
	u.Dependent = w.submit("run", "-d", "box:gpu0", "--after", array, "--", "sh", "-c", "echo report")

	u.Preempted = w.submit("run", "-d", preempted, "--preemptible", "--", "sh", "-c", `echo "attempt $RC_ATTEMPT"; [ $RC_ATTEMPT = 2 ] || sleep 3600`)
	w.waitJob(u.Preempted, "running")
	poll.True(w.t, "output of "+u.Preempted, func() bool { return w.ann("logs", u.Preempted) != "" })
	u.Claimant = w.submit("run", "-d", preempted, "--", "sleep", "3600")
	w.waitJob(u.Claimant, "running")

	w.write(name+"-bug/main.sh", "echo 'dumped in the "+name+"' > core; exit 6\n")
	u.Failed = w.submit("run", "-d", kept, "--max-runtime", "8h", "--keep", "30m", "--sync", name+"-bug", "--", "sh", "main.sh")
	u.Kept = w.waitJob(u.Failed, "failed").KeptBy
	w.waitJob(u.Kept, "running")

	w.Unfinished = append(w.Unfinished, u)
}

func (s *site) job(id string) wire.Job {
	s.t.Helper()
	return read[wire.JobView](s, "/v1/jobs/"+id).Job
}

func (o *opened) expectJob(id, state, what string, is func(wire.Job) bool) {
	o.t.Helper()
	if job := o.job(id); job.State != state || !is(job) {
		o.t.Errorf("%s is not %s and %s: %+v", id, state, what, job)
	}
}

func (o *opened) oldLevel() uint32 {
	return decode[wire.Members](o.t, o.old.API["/v1/members"]).FeatureLevel
}

// expectUnfinished requires that the controllers show each situation. So it also fails for an archive that lacks one.
func (o *opened) expectUnfinished() {
	if level := o.oldLevel(); level >= command.LevelRequeue && len(o.old.Unfinished) != 2 {
		o.t.Fatalf("the archive of feature level %d has %d sets of unfinished jobs, want 2", level, len(o.old.Unfinished))
	}
	for _, u := range o.old.Unfinished {
		o.expectJob(u.Synced, "queued", "with two files", func(j wire.Job) bool { return j.Bundle != nil && j.Bundle.Files == 2 })
		o.expectJob(u.Members[1], "queued", "a member of an array", func(j wire.Job) bool { return j.Each["seed"] == "5" })
		o.expectJob(u.Dependent, "queued", "waiting for the array", func(j wire.Job) bool { return slices.Contains(j.Gates, "after") })
		o.expectJob(u.Preempted, "queued", "preempted once", func(j wire.Job) bool { return j.Preemptions == 1 })
		o.expectJob(u.Kept, "running", "the hold of "+u.Failed, func(j wire.Job) bool { return j.HeldAfter == u.Failed })
	}
}

// takeOverKept repeats each failed job with corrected files, and returns the new jobs.
func (o *opened) takeOverKept() (repeated []string) {
	o.write("corrected/main.sh", "echo corrected\n")
	for _, u := range o.old.Unfinished {
		job := o.job(strings.TrimSpace(o.ann("again", u.Failed, "--sync", "corrected", "--detach")))
		if job.TakesOver != u.Kept {
			o.t.Errorf("%s repeats %s and takes over %q, want %s", job.ID, u.Failed, job.TakesOver, u.Kept)
		}
		repeated = append(repeated, job.ID)
	}
	return repeated
}

// expectContinued requires that the jobs of a set run to their end, once their host has returned from a power cut.
func (o *opened) expectContinued(u unfinished) {
	o.expectEnd(u.Synced, "succeeded", "queued in the "+u.Name+"\n")

	var last wire.Job
	for i, id := range u.Members {
		last = o.expectEnd(id, "succeeded", fmt.Sprintf("seed %d at %d\n", 4+i, i))
	}
	if job := o.expectEnd(u.Dependent, "succeeded", "report\n"); number(job.Lease) < number(last.Lease) {
		o.t.Errorf("%s has the lease %s, so it has not waited for %s with %s", job.ID, job.Lease, last.ID, last.Lease)
	}

	o.waitJob(u.Claimant, "lost")
	if job := o.expectEnd(u.Preempted, "succeeded", "attempt 1\nattempt 2\n"); job.Preemptions != 1 {
		o.t.Errorf("%s was preempted %d times, want once", job.ID, job.Preemptions)
	}

	o.ann("cp", u.Failed+":core", u.Name+".core")
	if text, err := os.ReadFile(o.path(u.Name + ".core")); string(text) != "dumped in the "+u.Name+"\n" {
		o.t.Errorf("the file of %s contains %q: %v", u.Failed, text, err)
	}
}
