package diff

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/textfmt"
)

// The colours of git diff.
const (
	plain = ""
	bold  = "1"
	red   = "31"
	green = "32"
	cyan  = "36"
)

// Print writes the report in a format of -o, except for its notes if that is for people. With -o name, it writes
// the paths that differ.
func (r *Report) Print(w io.Writer, format string) error {
	switch format {
	case table.FormatJSON, table.FormatJSONL:
		return table.PrintJSON(w, r, format == table.FormatJSON)
	case table.FormatYAML:
		return table.PrintYAML(w, r)
	}
	p := printer{Writer: bufio.NewWriter(w), colours: table.PageOf(w).Colours}
	if format == table.FormatName {
		for _, f := range r.Files {
			p.line(plain, f.Path)
		}
	} else {
		p.report(r)
	}
	return p.Flush()
}

type printer struct {
	*bufio.Writer // it keeps the first error
	colours       bool
}

// line writes one line, with escapes for all that could control a terminal.
func (p printer) line(colour, text string) {
	text = visible(text)
	if p.colours && colour != plain {
		text = "\x1b[" + colour + "m" + text + "\x1b[0m"
	}
	_, _ = p.WriteString(text + "\n")
}

// visible differs from human.Clean in that a change of a line end, a tab or a byte that is not UTF-8 can be seen.
func visible(text string) string {
	var b strings.Builder
	for text != "" {
		r, n := utf8.DecodeRuneInString(text)
		invalidUTF8 := r == utf8.RuneError && n == 1
		if textfmt.Hidden(r) || r == '\r' || r == '\n' || invalidUTF8 {
			b.WriteString(strings.Trim(strconv.Quote(text[:n]), `"`))
		} else {
			b.WriteString(text[:n])
		}
		text = text[n:]
	}
	return b.String()
}

func (p printer) report(r *Report) {
	p.line(red, "- "+r.Old.text())
	p.line(green, "+ "+r.New.text())
	var same []string
	section := func(name string, compared bool, differences int) {
		if differences > 0 {
			p.line(plain, "")
			p.line(bold, strings.ToUpper(name))
		} else if compared {
			same = append(same, name)
		}
	}
	section("code", r.hasCode, len(r.Files))
	for _, f := range r.Files {
		p.file(f)
	}
	section("options", r.New.ID != "", len(r.Options))
	p.changes(r.Options)
	section("variables", r.New.ID != "", len(r.Variables))
	p.changes(r.Variables)
	section("card", r.hasCard, len(r.Card))
	p.changes(r.Card)
	if len(same) > 0 {
		p.line(plain, "")
		p.line(plain, "Same: "+strings.Join(same, ", "))
	}
}

func (s Side) text() string {
	text := cmp.Or(s.Directory, s.ID+" "+s.State)
	if s.Commit != "" {
		text += ", commit " + shortCommit(s.Commit)
	}
	if s.Modified {
		text += " with uncommitted changes"
	}
	return text
}

// shortCommit is long enough for the largest repositories.
func shortCommit(commit string) string { return commit[:min(len(commit), 12)] }

func (p printer) file(f File) {
	p.line(bold, f.title())
	n := 0
	for line := range strings.Lines(f.Patch) {
		colour := map[byte]string{'-': red, '+': green, '@': cyan}[line[0]]
		if n++; n <= 2 { // the names
			colour = bold
		}
		p.line(colour, strings.TrimSuffix(line, "\n"))
	}
}

var omissionTexts = map[Omission]string{
	Binary: "binary", Large: "too large to show", Many: "not shown because there are too many changes", Secret: "not shown because it may contain a secret",
}

// title returns a text such as "changed model.pt: binary, 1.2 kB -> 1.3 kB".
func (f File) title() string {
	var details []string
	both := func(before, after string) string {
		if before == after || before == "" || after == "" {
			return cmp.Or(before, after)
		}
		return before + " -> " + after
	}
	switch {
	case f.Old.is(Regular) && f.New.is(Regular):
		if f.Old.ownerMode != f.New.ownerMode {
			details = append(details, "mode "+both(f.Old.Mode, f.New.Mode))
		}
	case f.Old != nil && f.New != nil, cmp.Or(f.Old, f.New).Bytes == 0:
		details = append(details, both(f.Old.kind(), f.New.kind()))
	}
	if f.Omitted != "" {
		details = append(details, omissionTexts[f.Omitted], both(f.Old.sizeText(), f.New.sizeText()))
	}
	verb := "changed"
	if f.Old == nil {
		verb = "added"
	} else if f.New == nil {
		verb = "removed"
	}
	if details == nil {
		return verb + " " + quoted(f.Path)
	}
	return verb + " " + quoted(f.Path) + ": " + strings.Join(details, ", ")
}

func (e *Entry) kind() string {
	switch {
	case e == nil:
		return ""
	case e.Type == Link:
		return "link to " + quoted(e.Target)
	case e.Bytes == 0:
		return "empty " + string(e.Type)
	}
	return string(e.Type)
}

func (e *Entry) sizeText() string {
	if !e.is(Regular) {
		return ""
	}
	return human.BytesText(e.Bytes)
}

func (p printer) changes(all []Change) {
	width := 0
	for _, c := range all {
		width = max(width, utf8.RuneCountInString(c.Name))
	}
	for _, c := range all {
		if c.Old != nil {
			p.line(red, fmt.Sprintf("- %-*s  %s", width, c.Name, cmp.Or(*c.Old, "''")))
		}
		if c.New != nil {
			p.line(green, fmt.Sprintf("+ %-*s  %s", width, c.Name, cmp.Or(*c.New, "''")))
		}
	}
}
