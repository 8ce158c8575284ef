package files

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// Print writes the list in the given -o format. On a terminal, long paths are truncated on the
// left.
func (l *List) Print(w io.Writer, output string, now time.Time) error {
	if len(l.Files) == 0 && !table.IsData(output) {
		return nil
	}
	room := table.PageOf(w).Cols - len("999.9 MB  MODIFIED  ")
	listing := table.Listing[File]{Name: func(f File) string { return localpath.Quoted(f.Path) }}
	if l.job == nil {
		listing.Name = func(f File) string { return f.JobID + ":" + localpath.Quoted(f.Path) }
		listing.Columns = []table.Column[File]{{Heading: "JOB", Cell: func(f File) string { return f.JobID }}}
		if n := len(l.Files); n > 0 {
			room -= len(l.Files[n-1].JobID + "  ")
		}
	}
	listing.Columns = append(listing.Columns, []table.Column[File]{
		{Heading: "SIZE", In: table.NarrowOnly, Cell: func(f File) string { return human.BytesText(f.Bytes) }},
		{Heading: "MODIFIED", In: table.NarrowOnly, Cell: func(f File) string { return f.age(now) }},
		{Heading: "PATH", In: table.NarrowOnly, Cell: func(f File) string { return f.shown(max(room, table.MinLast)) }},
		{Heading: "BYTES", In: table.WideOnly, Cell: func(f File) string { return strconv.FormatInt(f.Bytes, 10) }},
		{Heading: "MODIFIED", In: table.WideOnly, Cell: func(f File) string { return human.FullTime(&f.Modified) }},
		{Heading: "WHERE", In: table.WideOnly, Cell: func(f File) string { return human.FirstOf(f.Host, "controllers") }},
		{Heading: "PATH", In: table.WideOnly, Cell: func(f File) string { return localpath.Quoted(f.Path) + f.arrow() }},
	}...)
	return listing.Print(w, output, l.Files, l)
}

// clockSlack is the tolerated clock skew between a host and the cluster. Modification times less
// than this far in the future are displayed as the current time.
const clockSlack = time.Minute

func (f *File) age(now time.Time) string {
	if ahead := f.Modified.Sub(now); ahead > 0 && ahead < clockSlack {
		now = f.Modified
	}
	return human.Ago(&f.Modified, now)
}

// shown returns the path, truncated on the left to n characters, followed by any symlink target.
func (f *File) shown(n int) string {
	name := localpath.Quoted(f.Path)
	if count := utf8.RuneCountInString(name); count > n {
		name = "…" + string([]rune(name)[count-n+1:])
	}
	return name + f.arrow()
}

func (f *File) arrow() string {
	if f.Target == "" {
		return ""
	}
	return " -> " + localpath.Quoted(f.Target)
}

// Summary describes the results' size, location and expiration date, or explains why there are
// none.
func (l *List) Summary() string {
	subject := "array " + l.ID
	if l.job != nil {
		subject = "job " + l.ID
	}
	if len(l.Files) == 0 {
		return subject + " has no results" + l.whyNone()
	}
	links := 0
	var hosts []string
	var until time.Time // earliest expiration
	onControllers := false
	for _, f := range l.Files {
		if f.Target != "" {
			links++
		}
		onControllers = onControllers || f.Host == ""
		if f.Host != "" && !slices.Contains(hosts, f.Host) {
			hosts = append(hosts, f.Host)
		}
		expiresSooner := !f.Until.IsZero() && f.Until.Before(until)
		if until.IsZero() || expiresSooner {
			until = f.Until
		}
	}
	text := subject + ": " + textfmt.Count(len(l.Files)-links, "file")
	if links > 0 {
		text += " and " + textfmt.Count(links, "link")
	}
	text += fmt.Sprintf(", %s, on %s", human.BytesText(l.Bytes), placesText(onControllers, hosts))
	if !until.IsZero() {
		text += " until " + until.UTC().Format(time.DateOnly)
	}
	return text
}

func placesText(onControllers bool, hosts []string) string {
	var places []string
	if onControllers {
		places = append(places, "the controllers")
	}
	if len(hosts) == 1 {
		places = append(places, "host "+hosts[0])
	} else if len(hosts) > 1 {
		places = append(places, textfmt.Count(len(hosts), "host"))
	}
	return strings.Join(places, " and ")
}

func (l *List) whyNone() string {
	switch job := l.job; {
	case l.Incomplete:
		return " that could be listed"
	case job == nil, len(l.volumes) > 0:
		return ""
	case !client.Terminal(job):
		return " so far"
	case len(job.Results) > 0 && !slices.Contains(job.Results, "."):
		return ", because it wrote no file in " + human.WholeCommand(job.Results)
	}
	return ", because it wrote no file in its directory"
}

// CopyHint returns a note if rc cp resolves paths against a different directory than the list does,
// or "" otherwise.
func (l *List) CopyHint() string {
	if l.job == nil || len(l.Files) == 0 || path.Clean(l.job.Cwd) == "." {
		return ""
	}
	return fmt.Sprintf("these paths are relative to the job's directory, but rc cp paths are relative to %s", localpath.Quoted(l.job.Cwd))
}

// maxWarnings is the number of warnings that ShortWarnings retains when it truncates the list.
const maxWarnings = 3

// ShortWarnings returns the first few warnings and a count of the rest. Identical warnings from
// array members are combined into one line.
func (l *List) ShortWarnings() []string {
	lines := l.Warnings
	if l.job == nil {
		lines = l.groupedWarnings()
	}
	more := len(lines) - maxWarnings
	if more <= 1 {
		return lines
	}
	return append(lines[:maxWarnings:maxWarnings], fmt.Sprintf("and %d more; list them with: rc files %s -o json", more, l.ID))
}

func (l *List) groupedWarnings() (lines []string) {
	var members describe.MemberLines
	for _, w := range l.shared {
		if w.job == "" {
			lines = append(lines, w.text)
		} else {
			members.Add(w.job, w.text)
		}
	}
	return append(lines, members.Lines()...)
}

// CopyStep returns the rc cp command that downloads f without overwriting a local file. It must
// not be called on an array's list.
func (l *List) CopyStep(label string, f *File) suggest.Step {
	name := f.Path
	if cwd := path.Clean(l.job.Cwd); cwd != "." {
		var below bool
		if name, below = strings.CutPrefix(f.Path, cwd+"/"); !below {
			name = strings.Repeat("../", strings.Count(cwd, "/")+1) + f.Path
		}
	}
	return suggest.RC(label, "cp", "--no-clobber", l.ID+":"+name, ".")
}
