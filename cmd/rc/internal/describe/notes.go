package describe

import (
	"fmt"
	"io"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// HasDirectory reports whether a job has a directory of its own, and so can have results.
func HasDirectory(job *wire.Job) bool {
	return job.Bundle != nil || job.Files || len(job.Results) > 0 || HasSources(job)
}

// HasSources reports whether a job starts with the results of others.
func HasSources(job *wire.Job) bool { return len(job.From) > 0 || job.Resume != "" }

// CanResume reports whether rc again --resume finds results of a job.
func CanResume(job *wire.Job) bool {
	return job.Work != nil && !job.NoResults && !job.Files // new files of that size cannot be stored either
}

// Notes returns the notes about the files with which the attempts of a job have started.
func Notes(job *wire.Job) []wire.WorkNote {
	if job.Work == nil {
		return nil
	}
	return job.Work.Notes
}

// PrintNotes prints the notes of a job below its details.
func PrintNotes(w io.Writer, notes []wire.WorkNote) {
	for i, note := range notes {
		if i == 0 {
			_, _ = fmt.Fprintln(w, "\nNOTES")
		}
		table.PrintWrapped(w, "-  ", human.Clean(note.Message))
	}
}

// resultPathsText returns the options of a job about its own results, or "".
func resultPathsText(job *wire.Job) string {
	if job.NoResults {
		return "nothing (--no-results)"
	}
	if slices.Contains(job.Results, ".") {
		return "its results, including when it ends"
	}
	if len(job.Results) == 0 {
		return ""
	}
	return human.WholeCommand(job.Results) + ", including when it ends"
}

// StoredSize returns a text such as "3 files, 1.2 MB".
func StoredSize(s *wire.StoredResults) string {
	return textfmt.Count(int(s.Files), "file") + ", " + human.BytesText(s.Bytes)
}

// StoresAtEnd reports whether a job with --results has run and ended.
func StoresAtEnd(job *wire.Job) bool {
	storesResults := len(job.Results) > 0 && !job.NoResults
	hasRun := job.Work != nil && len(job.Work.Hosts) > 0
	return client.Terminal(job) && storesResults && hasRun
}

// NothingToFetch reports whether neither the cluster nor a host has results of a job with StoresAtEnd.
func NothingToFetch(job *wire.Job) bool {
	w := job.Work
	hasStoredFiles := w.Stored != nil && w.Stored.Files > 0
	if w.Uploading || hasStoredFiles {
		return false
	}
	if w.Unsaved == "" {
		return w.Stored != nil
	}
	return w.Gone()
}

// ResultsAtEnd describes what has become of the results of a job with StoresAtEnd.
func ResultsAtEnd(job *wire.Job) string {
	switch w := job.Work; {
	case w.Unsaved != "" && w.Served:
		return servedAtEnd(job)
	case w.Unsaved != "" && w.Stored != nil:
		return "its last results are not stored, because " + w.UnsavedText + "; the cluster has an older version"
	case w.Unsaved != "":
		return "its results are not stored, because " + w.UnsavedText
	case w.Uploading:
		return "its results are being stored"
	case w.Stored == nil:
		return "the cluster no longer has its results, but its host may"
	case w.Stored.Files > 0:
		return "its results are stored (" + StoredSize(w.Stored) + ")"
	case slices.Contains(job.Results, "."):
		return "it has no results, because it wrote no file in its directory"
	}
	return "it has no results, because it wrote no file in " + human.WholeCommand(job.Results)
}

// maxArrayNotes limits the lines of ArrayNotes.
const maxArrayNotes = 5

// ArrayNotes returns lines with the notes of the members of an array.
// Members with the same text share a line.
func ArrayNotes(list *wire.ArrayMembers) []string { return arrayNotes(list, "note for ") }

// BareArrayNotes is ArrayNotes for a list that has a heading.
func BareArrayNotes(list *wire.ArrayMembers) []string { return arrayNotes(list, "") }

func arrayNotes(list *wire.ArrayMembers, prefix string) (lines []string) {
	if w := list.Array.UnopenedGPU; w != nil {
		lines = append(lines, UnopenedText(w))
	}
	var texts []string
	members := map[string][]string{}
	add := func(id, text string) {
		if members[text] == nil {
			texts = append(texts, text)
		}
		members[text] = append(members[text], id)
	}
	for _, m := range list.Members {
		if m.Work == nil {
			continue
		}
		for _, note := range m.Work.Notes {
			add(m.JobID, note.Message)
		}
	}
	for _, text := range texts[:min(len(texts), maxArrayNotes)] {
		lines = append(lines, fmt.Sprintf("%s%s: %s", prefix, someJobs(members[text]), text))
	}
	if more := len(texts) - maxArrayNotes; more > 0 {
		lines = append(lines, fmt.Sprintf("and %s. List: rc describe %s -o json", textfmt.Count(more, "other note"), list.Array.ID))
	}
	return lines
}

// UnsavedMembers returns a text about the ended members of an array whose results are not stored, or "".
// It leaves out those of ServedMembers.
func UnsavedMembers(list *wire.ArrayMembers) string {
	return unsavedMembers(list, false, "are not stored")
}

// ServedMembers is UnsavedMembers for the results that hosts serve.
func ServedMembers(list *wire.ArrayMembers) string {
	return unsavedMembers(list, true, "stay on their hosts")
}

func unsavedMembers(list *wire.ArrayMembers, served bool, state string) string {
	var ids []string
	cause := ""
	for _, m := range list.Members {
		if m.Work != nil && m.Work.Unsaved != "" && m.Work.Served == served && m.FinishedAt != nil {
			ids = append(ids, m.JobID)
			if cause == "" {
				cause = m.Work.UnsavedText
			}
		}
	}
	if ids == nil {
		return ""
	}
	return fmt.Sprintf("the results of %s %s; for %s, that is because %s", someJobs(ids), state, ids[0], cause)
}

// someJobs returns a text such as "job j-3 and 2 others".
func someJobs(ids []string) string {
	if len(ids) == 1 {
		return "job " + ids[0]
	}
	return fmt.Sprintf("job %s and %s", ids[0], textfmt.Count(len(ids)-1, "other"))
}
