package fsm

import (
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// The lease table only references bundles by ID. The Raft log does not record which controllers
// store them.

// NeededBundle is a bundle of project files or results that a service or unfinished job needs.
type NeededBundle struct {
	Owner string // see model.OwnerKey
	ID    string
	Job   *model.Job // the first of these jobs; for a service, a row with the number of its last job
	// Results is set if the bundle contains Job's results and is not also needed as project files.
	Results bool
	// Spare is set if results.evict may remove the bundle anyway; see isEvictableRest.
	Spare bool
}

// NeededBundles returns each needed bundle once per owner. Its cost depends on the number of
// bundles, not jobs. The caller owns the slice.
func (v *View) NeededBundles() []NeededBundle {
	var all []NeededBundle
	for at := 0; at < v.bundles.len(); {
		key, _ := v.bundles.tree.GetAt(at)
		owner, id, _ := strings.Cut(key.name, "/")
		all = append(all, NeededBundle{Owner: owner, ID: id, Job: v.firstUnended(key.Number)})
		// Skip the other jobs that use this bundle.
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

// bundleName returns the index key for a job's project bundle.
func bundleName(j *model.Job) string { return j.OwnerKey() + "/" + j.Bundle.ID }

// checkBundleHosts rejects a job if too few hosts are new enough to fetch its bundle, so that the
// client can copy the files directly. The job is accepted if another option requires a host upgrade
// anyway. The selector must be valid.
func (t *txn) checkBundleHosts(s *model.JobSpec) outcome {
	needsUpgrade := s.UsesResults() || len(s.Secrets) > 0 || s.Serves != nil || s.Setup != "" || len(s.Volumes) > 0
	if s.Bundle == nil || needsUpgrade || t.sched.EnoughHostsSupport(s) {
		return outcome{}
	}
	return reject(command.BundleUnsupported, "hosts that the job needs have an older version of rcd, which cannot fetch its files; upgrade them, or use other hosts").
		with(steps.ShowVersions)
}
