package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// The table has the values of secrets only while a job may still start with them. The hold of a failed job has
// its own copy, and the jobs inside a hold or job get the values from its host. The names stay.

// forgetSecrets deletes the values of the jobs and arrays that have ended. It runs at the end of an entry: before
// that, a job that has ended can return to the queue, or pass its environment to a hold.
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

// forgetSecretsOfArray deletes the values from the template of an array, if its last member has ended.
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

// replaceEnded is putJob for a job that has ended, after the effects of the entry are settled.
func (t *txn) replaceEnded(row model.Job) {
	now, old := t.jobs.put(row)
	t.indexJob(old, now)
}

// secrets verifies that a job or an array has the values of its secrets until its end, and none after it.
func (c *checker) secrets(what string, number uint64, s *model.JobSpec, ended bool) {
	switch values := len(s.SecretValues()); {
	case ended && values > 0:
		c.found("%s %d has ended, and still has the value of a secret", what, number)
	case !ended && values < len(s.Secrets):
		c.found("%s %d has not ended, and lacks the value of a secret", what, number)
	}
}

// SharedHosts returns the hosts on which a job with secrets can run in an account that other users have, too. They
// are sorted. A job that has a host can still move, by a refusal or a requeue.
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
