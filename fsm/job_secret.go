package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// Secret values are stored only while a job may still start with them, while their names remain
// afterward. A --keep hold has its own copy of the values. Jobs inside a hold or another job
// receive the values from the host.

// forgetSecrets deletes the secret values of finished jobs and arrays. It runs last in an entry,
// because until then an ended job can return to the queue or pass its environment to a hold.
func (t *txn) forgetSecrets() {
	for j := range t.jobs.written {
		switch {
		case len(j.Secrets) == 0 || !j.State.Terminal():
		case j.Template != nil:
			t.forgetSecretsOfArray(j.Array)
		case len(j.SecretValues()) > 0:
			row := *j
			row.Env = j.PlainEnv()
			t.replaceEnded(row)
		}
	}
	for a := range t.arrays.written { // a restore deletes members that have not ended
		t.forgetSecretsOfArray(a.Number)
	}
}

// forgetSecretsOfArray deletes the secret values from an array's template once all members have
// ended.
func (t *txn) forgetSecretsOfArray(number uint64) {
	template := t.arrays.get(number).Template
	if template == nil || len(template.Spec.Secrets) == 0 {
		return
	}
	if own, _ := t.tallies.all.Get(number); !own.Ended() || len(template.Spec.SecretValues()) == 0 {
		return
	}
	plain := *template
	plain.Spec.Env = template.Spec.PlainEnv()
	array := t.replaceTemplate(t.Array(number), &plain)
	for _, j := range t.ArrayMembers(number) {
		row := *j
		link(&row, array)
		t.replaceEnded(row)
	}
}

// replaceEnded stores and reindexes a finished job without triggering follow-up work. Use it
// instead of putJob once the entry has been settled.
func (t *txn) replaceEnded(row model.Job) {
	now, old := t.jobs.put(row)
	t.indexJob(old, now)
}

// secrets verifies that a job or array stores all its secret values until it ends, and none
// afterward.
func (c *checker) secrets(what string, number uint64, s *model.JobSpec, ended bool) {
	switch values := len(s.SecretValues()); {
	case ended && values > 0:
		c.found("%s %d has ended, and still has the value of a secret", what, number)
	case !ended && values < len(s.Secrets):
		c.found("%s %d has not ended, and lacks the value of a secret", what, number)
	}
}

// SharedHosts returns the sorted hosts on which a job with secrets could run under a Unix account
// shared with other users. It considers all matching hosts even for a placed job, because a refusal
// or requeue can move the job.
func (v *View) SharedHosts(j *model.Job) (hosts []string) {
	if len(j.Secrets) == 0 {
		return nil
	}
	add := func(d *model.Device) {
		if d != nil && d.Account().Shared(j.Account() != "") {
			hosts = append(hosts, d.Host)
		}
	}
	for _, id := range j.PinnedDevices() {
		add(v.devices.get(id))
	}
	if parsed, err := v.parseSelector(j.Selector); err == nil && j.Pinned == "" {
		for _, d := range v.devices.scan {
			if parsed.MatchStable(d.Label) && !scheduler.SkipsDisplay(parsed, d) {
				add(d)
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
