package fsm

import (
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// The lease table only names bundles. Which controller has one is not in the log.

// NeededBundle is a bundle that a service names or a job which has not ended, or that has results which these need.
type NeededBundle struct {
	Owner string // see model.OwnerKey
	ID    string
	Job   *model.Job // the first of these jobs; for a service, a row with the number of its last job
	// Results: it has the results of Job, and no job has it as the files of its submit.
	Results bool
	// Spare: results.evict may take it all the same, because it is only the saved rest of running jobs whose hosts
	// are in contact.
	Spare bool
}

// NeededBundles returns each needed bundle once for each owner. Its cost depends on their number, not on
// that of the jobs. The caller owns the slice.
func (v *View) NeededBundles() []NeededBundle {
	var all []NeededBundle
	for at := 0; at < v.bundles.len(); {
		key, _ := v.bundles.tree.GetAt(at)
		owner, id, _ := strings.Cut(key.name, "/")
		all = append(all, NeededBundle{Owner: owner, ID: id, Job: v.firstUnended(key.Number)})
		at = v.bundles.rank(namedKey{key.name, lastOrder})
	}
	ofServices := map[string]bool{} // by name in the index; never iterated
	listed := func(name string) bool {
		return ofServices[name] || v.bundles.rank(namedKey{name, firstOrder}) != v.bundles.rank(namedKey{name, lastOrder})
	}
	for _, s := range v.services.scan {
		if s.Spec.Bundle == nil {
			continue
		}
		if j := jobOfService(s); !listed(bundleName(j)) {
			all = append(all, NeededBundle{Owner: j.OwnerKey(), ID: j.Bundle.ID, Job: j})
			ofServices[bundleName(j)] = true
		}
	}
	last := ""
	for key := range v.results.tree.Scan {
		if key.name != last && !listed(key.name) {
			owner, id, _ := strings.Cut(key.name, "/")
			all = append(all, NeededBundle{Owner: owner, ID: id, Job: v.jobs.get(key.Number), Results: true, Spare: v.isEvictableRest(owner, id)})
		}
		last = key.name
	}
	return all
}

// bundleName returns the name of the bundle of a job in the index.
func bundleName(j *model.Job) string { return j.OwnerKey() + "/" + j.Bundle.ID }

// checkBundleHosts rejects a job with a bundle and a valid selector if it would wait for an upgrade of hosts.
// Its client can copy the files instead, unless another option needs the upgrade anyway.
func (t *txn) checkBundleHosts(s *model.JobSpec) outcome {
	needsUpgrade := s.UsesResults() || len(s.Secrets) > 0 || s.Serves != nil || s.Setup != "" || len(s.Volumes) > 0
	if s.Bundle == nil || needsUpgrade || t.sched.EnoughHostsSupport(s) {
		return outcome{}
	}
	return reject(command.BundleUnsupported, "hosts that the job needs have an older version of rcd, which cannot fetch its files; upgrade them, or use other hosts")
}
