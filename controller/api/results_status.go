package api

import (
	"cmp"
	"iter"
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/internal/files/bundle"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// drainOf returns the progress of a host's drain (its preparation for maintenance), or nil if the
// host is not being drained. The progress lists the jobs whose results the host has yet to upload.
// If the host is unreachable, they are listed under Unsaved rather than Uploading.
func (v *view) drainOf(host string, drain *model.Drain) *wire.Drain {
	out := wireDrain(drain)
	if out == nil {
		return nil
	}
	var results wire.DrainResults
	agent := v.Agent(host)
	for _, j := range v.UploadsOn(host) {
		list := &results.Unsaved
		if j.Storing() && agent != nil && !agent.Silent {
			list = &results.Uploading
		}
		if (j.WantsUpload() || j.WantsRest()) && len(*list) < maxNamed {
			*list = append(*list, j.ID())
			out.Results = &results
		}
	}
	return out
}

// boundProblems reports queued jobs that can start on only one host, because they need result files
// that exist only there. It returns one problem per host.
func (v *view) boundProblems() (out []wire.Problem) {
	for rest := v.BoundJobs(); len(rest) > 0; {
		host, oldest := rest[0].BoundTo(), rest[0]
		var ids []string
		for ; len(rest) > 0 && rest[0].BoundTo() == host; rest = rest[1:] {
			ids = append(ids, rest[0].ID())
			if rest[0].Work.BoundAtMS < oldest.Work.BoundAtMS {
				oldest = rest[0]
			}
		}
		p := wire.Problem{Code: wire.ProblemBound, Since: optionalTime(oldest.Work.BoundAtMS), Command: "rc why " + oldest.ID(), Hosts: model.ListHosts(host)}
		out = append(out, stated(p, areNamed(ids)+" pinned to host "+host, ", which has the only copy of the required results"))
	}
	return out
}

// awayProblems reports queued jobs that are waiting for results on unreachable hosts.
func (v *view) awayProblems() []wire.Problem {
	var ids []string
	var oldest *model.Job
	for j := range v.Gated() {
		if j.Work == nil || j.Work.AwaySinceMS == 0 {
			continue
		}
		ids = append(ids, j.ID())
		if oldest == nil || j.Work.AwaySinceMS < oldest.Work.AwaySinceMS {
			oldest = j
		}
	}
	if oldest == nil {
		return nil
	}
	p := wire.Problem{Code: wire.ProblemResultsAway, Since: optionalTime(oldest.Work.AwaySinceMS), Command: "rc why " + oldest.ID()}
	return []wire.Problem{stated(p, areNamed(ids)+" waiting for results", " that are stored on an unreachable host")}
}

// unstoredResults lists the results that exist only on the given host. It scans all jobs, which is
// acceptable because operators rarely call it.
func (v *view) unstoredResults(r *http.Request, _ auth.Identity) (any, error) {
	host := r.PathValue("id")
	if v.Agent(host) == nil {
		return nil, refuse(wire.CodeNotFound, "no such host %.100q", host).with(steps.ListHosts)
	}
	out := []wire.UnstoredResults{}
	for _, jobs := range []iter.Seq[*model.Job]{v.AllQueued(), slices.Values(v.Active()), v.EndedAfter(-1)} {
		for j := range jobs {
			if j.Work == nil || j.Work.Run.Host != host {
				continue
			}
			if results, ok := unstoredOf(v.withoutExpired(j)); ok && (results.Needed || !v.hasExpired(j)) {
				out = append(out, results)
			}
		}
	}
	size := func(u wire.UnstoredResults) int64 { return *cmp.Or(u.Bytes, new(int64)) }
	slices.SortStableFunc(out, func(a, b wire.UnstoredResults) int {
		switch {
		case a.Needed == b.Needed:
			return cmp.Compare(size(b), size(a))
		case a.Needed:
			return -1
		}
		return 1
	})
	return out, nil
}

// withoutExpired returns j without its stored results if they have expired on the controllers and
// the host has not deleted its copy.
func (v *view) withoutExpired(j *model.Job) *model.Job {
	w := *j.Work
	kept := !j.State.Terminal() || w.Read || w.Retained
	if kept || w.LastCopy || w.Stored == nil {
		return j
	}
	if v.now.UnixMilli() <= v.TimeAfter(max(j.FinishedAtMS, w.Stored.AtMS), v.KeepResultsMS()) {
		return j
	}
	row := *j
	w.Stored, w.Rest = nil, nil
	row.Work = &w
	return &row
}

// unstoredOf describes the files from a job's last attempt that the controllers do not store, and
// that may therefore exist only on the job's host. ok is false if there are none.
func unstoredOf(j *model.Job) (out wire.UnstoredResults, ok bool) {
	w := j.Work
	if w.Run.EndedAtMS == 0 || j.NoResults {
		return out, false
	}
	paths := !w.Current() && w.Unsaved != model.UnsavedDeleted && w.Unsaved != model.UnsavedEvicted
	stillNeeded := !j.State.Terminal() || (w.Read && paths)
	out = wire.UnstoredResults{JobID: j.ID(), Submitter: j.Submitter, OnlyRest: !paths, Needed: stillNeeded}
	// If no upload has failed, or the failure is permanent, w.Sizes may date from an earlier rc
	// save, so report no size.
	maybeStale := paths && (w.Unsaved == 0 || w.Unsaved.Final())
	if w.Sizes == nil || maybeStale {
		return out, paths
	}
	var bytes int64
	if paths {
		bytes = w.Sizes.Bytes
	}
	deleted := w.Unsaved == model.UnsavedDeleted || w.RestUnsaved == model.UnsavedDeleted
	rest := w.Sizes.RestFiles > 0 && !w.RestCurrent() && !deleted
	if rest {
		bytes += w.Sizes.RestBytes
	}
	out.Bytes = &bytes
	return out, paths || rest
}

// hasExpired estimates from the retention period whether the host has deleted a finished job's
// files. Hosts do not report such deletions, and keep unfetched results.
func (v *view) hasExpired(j *model.Job) bool {
	if v.AllowsUnlimitedRetention() && j.Work.Receipt == (model.Receipt{}) {
		return false
	}
	settings := v.Settings()
	retentionMS := max(settings.KeepResults(), model.DefaultKeepResults.Milliseconds())
	if !j.Work.Run.Served {
		retentionMS = bundle.Retention.Milliseconds()
	}
	return v.now.UnixMilli() > v.TimeAfter(j.FinishedAtMS, retentionMS)
}
