package describe

import (
	"bufio"
	"fmt"
	"io"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// Explanation is the result of rc run --explain.
type Explanation struct {
	*wire.Explain            // nil if the job has no selector
	Sync          *FileList  `json:"sync,omitempty"`
	Array         *ArrayPlan `json:"array,omitempty"`
}

// FileList is what --sync would send.
type FileList struct {
	Directory string       `json:"directory"`
	Files     []ListedFile `json:"files"` // and links; largest first
	Bytes     int64        `json:"bytes"`
	// Ignored is the number of files and directories that are left out.
	Ignored int           `json:"ignored"`
	Left    []mirror.Left `json:"left,omitempty"`
	// Notes name the outputs of earlier jobs that --mirror sends or leaves out.
	Notes []suggest.Message `json:"notes,omitempty"`
	// Packages is nil without --local-packages.
	Packages *LocalPackages `json:"local_packages,omitempty"`
	// Commit and Modified are as in wire.Bundle.
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"`
}

// ListedFile is a file or a link of a FileList.
type ListedFile struct {
	Path   string `json:"path"` // relative, with slashes
	Bytes  int64  `json:"bytes"`
	Target string `json:"target,omitempty"` // of a link
}

// shortList is the number of files that fit a terminal with the rest of the explanation.
const shortList = 20

// Print prints the sum and the files; with short, only the largest.
func (l *FileList) Print(w io.Writer, short bool) error {
	b := bufio.NewWriter(w) // it keeps the first error for Flush
	files := len(l.Files)
	for _, f := range l.Files {
		if f.Target != "" {
			files-- // as in the message of the submit
		}
	}
	if commit := commitText(&wire.Bundle{Commit: l.Commit, Modified: l.Modified}); commit != "" {
		_, _ = fmt.Fprintf(b, "commit: %s\n", commit)
	}
	_, _ = fmt.Fprintf(b, "sync: %s, %s", textfmt.Count(files, "file"), human.BytesText(l.Bytes))
	if l.Ignored > 0 {
		_, _ = fmt.Fprintf(b, "; %d ignored by .gitignore or .rcignore", l.Ignored)
	}
	_, _ = fmt.Fprintln(b)
	for i, f := range l.Files {
		if short && i == shortList {
			_, _ = fmt.Fprintf(b, "  and %d more; for all of them, add: | less\n", len(l.Files)-i)
			break
		}
		if f.Target != "" {
			f.Path += " -> " + f.Target
		}
		_, _ = fmt.Fprintf(b, "%10s  %s\n", human.BytesText(f.Bytes), human.Clean(f.Path))
	}
	for _, line := range l.Notes {
		_, _ = fmt.Fprintln(b, line.Lines())
	}
	shown := len(l.Left)
	if short {
		shown = shortList / 2
	}
	_, _ = b.WriteString(mirror.LeftText(l.Left, shown))
	_, _ = b.WriteString(l.Packages.Text())
	return b.Flush()
}
