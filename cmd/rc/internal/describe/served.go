package describe

import (
	"cmp"
	"fmt"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/model"
	"rcd/wire"
)

// The rest of a job is what it has written outside of its --results.

// HasRest reports whether the host has reported a rest. w can be nil.
func HasRest(w *wire.Work) bool { return w != nil && w.Sizes != nil && w.Sizes.RestFiles > 0 }

// LacksRest reports whether the controllers lack the last state of the rest. w can be nil.
func LacksRest(w *wire.Work) bool { return w.LacksRest() }

// MissingRest describes what the controllers lack of the rest, or returns "".
func MissingRest(w *wire.Work) string {
	switch {
	case !LacksRest(w):
		return ""
	case w.Rest != nil && w.Rest.Files > 0:
		return fmt.Sprintf("the files outside of --results are from attempt %d, as stored at %s", w.Rest.Attempt, human.FullTime(&w.Rest.At))
	}
	return "the files outside of --results are missing (" + restSize(w) + ")"
}

// StoredVersion describes what the controllers have of a job, which may be only its rest; nil: nothing.
func StoredVersion(job *wire.Job) *wire.StoredResults { return job.Work.StoredVersion() }

// Size returns a text such as "3 files, 1.2 MB".
func Size(files, bytes int64) string {
	return StoredSize(&wire.StoredResults{Files: files, Bytes: bytes})
}

func restSize(w *wire.Work) string { return Size(w.Sizes.RestFiles, w.Sizes.RestBytes) }

// These texts say how long a host keeps a finished job's results, and its files outside --results.
const (
	resultsRetention = "by default until they are fetched or deleted"
	restRetention    = "by default for 30 days"
)

// RestText returns the size of the rest of a job, where it is and for how long; "" if it has none.
func RestText(job *wire.Job) string {
	w := job.Work
	if !HasRest(w) {
		return ""
	}
	size, hosts, earlier := restSize(w), hostsText(w.Hosts), ""
	if w.Rest != nil && w.Rest.Files > 0 {
		earlier = "; the controllers store a copy from " + human.FullTime(&w.Rest.At)
	}
	switch {
	case !LacksRest(w) && w.Rest.Until != nil:
		return size + ", on the controllers until " + w.Rest.Until.UTC().Format(time.DateOnly)
	case !LacksRest(w):
		return size + ", on the controllers"
	case w.Gone(), model.ParseUnsaved(w.RestUnsaved).Final(), w.OnHosts != nil && w.OnHosts.State == wire.ResultsDeleted:
		return size + ", previously on " + hosts + earlier
	case w.RestUploading:
		return size + ", on " + hosts + ", and being stored"
	case client.Terminal(job):
		return size + ", only on " + hosts + ", " + restRetention + earlier
	}
	return size + ", only on " + hosts + earlier
}

// CarriedRest returns the size of the rest that follows a job to its present attempt; "" if none is known.
func CarriedRest(job *wire.Job) string {
	w, earlier := job.Work, job.EarlierAttempts
	if w == nil || len(earlier) == 0 || client.Terminal(job) {
		return ""
	}
	last := earlier[len(earlier)-1]
	switch {
	case last.StartedAt == nil || !w.Served:
	case w.Rest != nil && w.Rest.Files > 0 && int(w.Rest.Attempt) == last.Number:
		return StoredSize(w.Rest)
	case job.StartedAt == nil && !w.Uploading && HasRest(w):
		return restSize(w)
	}
	return ""
}

// RestOfMembers returns a text about the members of an array whose rest is only on their hosts, or "".
func RestOfMembers(list *wire.ArrayMembers) string {
	var ids []string
	var files, bytes int64
	for _, m := range list.Members {
		if HasRest(m.Work) && LacksRest(m.Work) {
			ids = append(ids, m.JobID)
			files, bytes = files+m.Work.Sizes.RestFiles, bytes+m.Work.Sizes.RestBytes
		}
	}
	if ids == nil {
		return ""
	}
	return fmt.Sprintf("outside of --results, %s wrote %s, which only the hosts keep. See: rc describe %s", someJobs(ids), Size(files, bytes), ids[0])
}

// servedAtEnd is ResultsAtEnd for results that their host serves.
func servedAtEnd(job *wire.Job) string {
	w, size := job.Work, ""
	if w.Sizes != nil {
		size = " (" + Size(w.Sizes.Files, w.Sizes.Bytes) + ")"
	}
	return fmt.Sprintf("its results%s stay on %s, %s, because %s", size, hostsText(w.Hosts), resultsRetention, w.UnsavedText)
}

// servedRows returns the details about the rest, the last rc save and the fetch of a job with Work.
func servedRows(job *wire.Job, now time.Time) (rows [][2]string) {
	w := job.Work
	add := func(name, format string, args ...any) {
		rows = append(rows, [2]string{name, fmt.Sprintf(format, args...)})
	}
	if text := RestText(job); text != "" {
		add("other files", "outside of --results: %s", text)
	}
	if s := w.Saved; s != nil {
		add("last save", "%s, %s (attempt %d); list: rc files %s --saved", StoredSize(s), human.Ago(&s.At, now), s.Attempt, job.ID)
	}
	switch host := cmp.Or(w.BoundTo, job.Host()); {
	case w.AwaySince != nil:
		add("needs files", "from an unreachable host, since %s; see: rc why %s", human.Ago(w.AwaySince, now), job.ID)
	case w.FetchFrom != "" && w.FetchFrom != host:
		add("needs files", "from host %s; any other host fetches them before starting the job", w.FetchFrom)
	}
	if job.Unfetched > 0 {
		add("fetch", "%s, not counted against --retries", timesText("failed", job.Unfetched))
	}
	return rows
}

// RetryWaitText describes wire.JobView.RetryAt, or returns "".
func RetryWaitText(id string, at *time.Time) string {
	if at == nil {
		return ""
	}
	return fmt.Sprintf("waits for its host until %s; see: rc why %s", human.LocalTime(*at), id)
}

// resumesText names the version with which a job continues another, or returns "".
func resumesText(job *wire.Job) string {
	if job.ResumeSaved {
		return job.Resume + ", from its last rc save"
	}
	return job.Resume
}
