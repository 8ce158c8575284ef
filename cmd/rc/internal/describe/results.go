package describe

import (
	"cmp"
	"fmt"
	"path"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// LastHosts returns the hosts on which the program of a job with a directory has last started, by rank.
func LastHosts(job *wire.Job) []string {
	if job.Work == nil {
		return nil
	}
	return job.Work.Hosts
}

// hostsText returns a text such as "host box".
func hostsText(hosts []string) string {
	if len(hosts) == 1 {
		return "host " + hosts[0]
	}
	return "hosts " + strings.Join(hosts, ", ")
}

// sizeOnHosts returns a text such as "2 files, 1.5 kB, ", or "" if the size is not known.
func sizeOnHosts(there wire.HostResults) string {
	if there.State != wire.ResultsCounted {
		return ""
	}
	text := StoredSize(&wire.StoredResults{Files: there.Files, Bytes: there.Bytes}) + ", "
	if there.AtLeast {
		return "at least " + text
	}
	return text
}

// resultRows returns the details about the results of a job: their size, where they are, and until when.
func resultRows(job *wire.Job, now time.Time) [][2]string {
	w := job.Work
	if w == nil {
		return nil
	}
	var rows [][2]string
	add := func(name, format string, args ...any) {
		rows = append(rows, [2]string{name, fmt.Sprintf(format, args...)})
	}
	switch s := w.Stored; {
	case s == nil:
	case s.Complete && s.Files == 0 && s.Until == nil:
		add("results", "no files")
	case s.Complete:
		add("results", "%s, on the controllers; list: rc files %s", StoredSize(s), job.ID)
	default:
		add("results", "%s, on the controllers since %s (attempt %d)", StoredSize(s), human.Ago(&s.At, now), s.Attempt)
	}
	if s := w.Stored; s != nil && s.Until != nil {
		add("kept until", "%s, if the controllers have space", human.FullTime(s.Until))
	}
	if len(w.Hosts) > 0 && (w.Stored == nil || !w.Stored.Complete) {
		name := "results"
		if w.Stored != nil {
			name = "newer ones"
		}
		there := *cmp.Or(w.OnHosts, &wire.HostResults{})
		if there.State == wire.ResultsUnknown && w.Served && w.Unsaved != "" && w.Sizes != nil {
			there = wire.HostResults{State: wire.ResultsCounted, Files: w.Sizes.Files, Bytes: w.Sizes.Bytes}
		}
		switch {
		case w.Gone():
			add(name, "previously on %s", hostsText(w.Hosts))
		case there.State == wire.ResultsDeleted:
			add(name, "deleted from %s; see when and why: rc files %s", hostsText(w.Hosts), job.ID)
		case w.Uploading:
			add(name, "%son %s, and being stored; list: rc files %s", sizeOnHosts(there), hostsText(w.Hosts), job.ID)
		default:
			add(name, "%sonly on %s; list: rc files %s", sizeOnHosts(there), hostsText(w.Hosts), job.ID)
			if there.Until != nil {
				add("kept there", "until %s (keep_directories)", human.FullTime(there.Until))
			} else if client.Terminal(job) {
				add("kept there", "%s", resultsRetention)
			}
		}
	}
	if w.Unsaved != "" && w.Served {
		add("served", "to other hosts, because %s", w.UnsavedText)
	} else if w.Unsaved != "" {
		add("not stored", "because %s", w.UnsavedText)
	}
	if w.BoundTo != "" {
		add("bound to", "host %s, since %s; see: rc why %s", w.BoundTo, human.Ago(w.BoundSince, now), job.ID)
	}
	return append(rows, servedRows(job, now)...)
}

// OneJobAdvice returns what to run if the paths given to rc VERB ID are really more IDs.
func OneJobAdvice(verb, id string, paths ...string) (advice suggest.Message, areIDs bool) {
	step := suggest.RC("For several jobs", verb, id)
	for _, name := range paths {
		other := path.Base(name) // in a subdirectory, the path has a prefix
		if !JobID.MatchString(other) && !IsArrayID(other) {
			return suggest.Message{}, false
		}
		step = step.And(suggest.RC("", verb, other))
	}
	return suggest.Text("rc " + verb + " takes one job, followed by paths").With(step), true
}
