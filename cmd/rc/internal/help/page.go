package help

import (
	"fmt"
	"io"
	"strings"

	"rcd/cmd/rc/internal/cli/human"
)

// page is a help text: blocks of lines, with an empty line between them.
type page struct {
	width  int // in characters
	blocks []string
}

func (p *page) write(w io.Writer) error {
	_, err := io.WriteString(w, strings.Join(p.blocks, "\n\n")+"\n")
	return err
}

// block adds lines as they are.
func (p *page) block(lines ...string) { p.blocks = append(p.blocks, strings.Join(lines, "\n")) }

// prose adds paragraphs and lists, wrapped. Indented blocks stay as they are.
func (p *page) prose(text string) {
	for paragraph := range strings.SplitSeq(strings.Trim(text, "\n"), "\n\n") {
		switch {
		case paragraph == "":
		case strings.HasPrefix(paragraph, " "):
			p.block(paragraph)
		case strings.HasPrefix(paragraph, "- "):
			var lines []string
			for item := range strings.SplitSeq(paragraph[len("- "):], "\n- ") {
				lines = append(lines, p.hanging("  - ", item))
			}
			p.block(lines...)
		default:
			p.block(p.hanging("", paragraph))
		}
	}
}

// hanging returns a text after a prefix. It continues below its beginning.
func (p *page) hanging(prefix, text string) string {
	return prefix + strings.Join(human.Wrap(text, p.width-len(prefix)), "\n"+strings.Repeat(" ", len(prefix)))
}

// table adds names and their texts below a title. The column of the names has at least this width.
func (p *page) table(title string, rows [][2]string, width int) {
	if len(rows) == 0 {
		return
	}
	for _, row := range rows {
		width = max(width, len(row[0]))
	}
	lines := []string{title + ":"}
	for _, row := range rows {
		lines = append(lines, p.hanging(fmt.Sprintf("  %-*s  ", width, row[0]), row[1]))
	}
	p.block(lines...)
}

// examples adds indented command lines. A long one continues after a backslash, so that it can be pasted.
func (p *page) examples(text string) {
	lines := []string{"Examples:"}
	for line := range strings.SplitSeq(strings.Trim(text, "\n"), "\n") {
		for len(line) > p.width {
			at := breakAt(line, p.width-len(` \`))
			if at == 0 {
				break
			}
			lines, line = append(lines, line[:at]+` \`), "       "+line[at:]
		}
		lines = append(lines, line)
	}
	p.block(lines...)
}

// breakAt returns the last space of a command line, up to a limit, that precedes a flag or --, and is
// not quoted. It prefers the one before --, and returns 0 if there is none.
func breakAt(line string, limit int) (at int) {
	quoted := false
	for i := len(line) - len(strings.TrimLeft(line, " ")); i <= limit; i++ {
		switch {
		case line[i] == '\'':
			quoted = !quoted
		case quoted:
		case strings.HasPrefix(line[i:], " -- "):
			return i
		case strings.HasPrefix(line[i:], " -"):
			at = i
		}
	}
	return at
}
