package table

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/internal/text/textfmt"
)

// PrintWrapped prints a text after a name. On a terminal, it continues below its beginning.
func PrintWrapped(w io.Writer, name, text string) {
	lines := human.Wrap(text, max(PageOf(w).Cols-widthOf(name), MinLast))
	_, _ = fmt.Fprintln(w, name+strings.Join(lines, "\n"+strings.Repeat(" ", widthOf(name))))
}

// Listing defines how a list is printed in each format of -o.
type Listing[T any] struct {
	Columns []Column[T]
	Name    func(T) string // for -o name
	// Short returns shorter cells by their heading, and a text for below the row. A table uses them if it
	// would not fit the terminal.
	Short func(T) (cells map[string]string, below string)
	State func(T) string // for the colour of the column STATE; may be nil
	// OneLine: -o json prints the array on one line, as the ancestor did.
	OneLine bool
	Groups  *Groups[T] // may be nil
}

// Groups sorts the rows of a table into groups. If the table would not fit the terminal, a title above
// each group replaces the column that names it.
type Groups[T any] struct {
	Column  string // its heading
	Compare func(a, b T) int
	Title   func(T) string
}

// Column is one column of a table. An empty cell is printed as a dash.
type Column[T any] struct {
	Heading string
	In      tables
	Cell    func(T) string
	// Optional: a table has the column only if one of its cells is not empty. If the table would not fit the
	// terminal, the cells move in front of those of the last column.
	Optional bool
	// OmitEmpty is like Optional, but the cells never move.
	OmitEmpty bool
	// Droppable: if the table is too wide even with Short cells, the column is omitted, or replaced by
	// Instead if that is set.
	Droppable bool
	Instead   *Column[T]
}

// after returns a column whose cells begin with those of another one.
func (c Column[T]) after(first Column[T]) Column[T] {
	return Column[T]{Heading: first.Heading + ": " + c.Heading, Cell: func(item T) string {
		if text := first.Cell(item); text != "" {
			return text + ": " + c.Cell(item)
		}
		return c.Cell(item)
	}}
}

// tables selects the tables that contain a column.
type tables int

const (
	AllTables tables = iota
	WideOnly
	NarrowOnly
)

func (t tables) has(wide bool) bool { return t == AllTables || wide == (t == WideOnly) }

// Print prints items in a format. document, if not nil, replaces the array of items
// in JSON and YAML.
func (l Listing[T]) Print(w io.Writer, output string, items []T, document any) error {
	if document == nil {
		if items == nil {
			items = []T{} // an empty list is [], not null
		}
		document = items
	}
	switch output {
	case FormatJSON:
		return PrintJSON(w, document, !l.OneLine)
	case FormatYAML:
		return PrintYAML(w, document)
	case FormatJSONL:
		for _, item := range items {
			if err := PrintJSON(w, item, false); err != nil {
				return err
			}
		}
		return nil
	case FormatName:
		for _, item := range items {
			if _, err := fmt.Fprintln(w, human.Clean(l.Name(item))); err != nil {
				return err
			}
		}
		return nil
	}
	return l.Table(w, items, output == FormatWide)
}

// Table prints one row for each item, columns aligned. On a terminal, the rows fit its width.
func (l Listing[T]) Table(w io.Writer, items []T, wide bool) error {
	p := PageOf(w)
	cols := p.Cols
	if wide {
		cols = math.MaxInt
	}
	if l.Groups != nil {
		items = slices.SortedStableFunc(slices.Values(items), l.Groups.Compare)
	}
	l.Columns = slices.DeleteFunc(slices.Clone(l.Columns), func(c Column[T]) bool {
		if !c.In.has(wide) {
			return true
		}
		hiddenIfEmpty := c.Optional || c.OmitEmpty
		return hiddenIfEmpty && !slices.ContainsFunc(items, func(item T) bool { return c.Cell(item) != "" })
	})
	rows, below := l.rows(items, wide), make([]string, len(items)+1)
	if at := slices.IndexFunc(l.Columns, func(c Column[T]) bool { return c.Optional }); at >= 0 && tooWide(rows, cols) {
		last := len(l.Columns) - 1
		l.Columns[last] = l.Columns[last].after(l.Columns[at])
		l.Columns = slices.Delete(l.Columns, at, at+1)
		rows = l.rows(items, wide)
	}
	titled := l.Groups != nil && tooWide(rows, cols)
	if titled {
		l.Columns = slices.DeleteFunc(slices.Clone(l.Columns), func(c Column[T]) bool { return c.Heading == l.Groups.Column })
		rows = l.rows(items, wide)
	}
	if l.Short != nil && tooWide(rows, cols) {
		rows = l.shortRows(items, below)
		if tableWidth(rows)-cols > columnGap { // a character or two less are not worth a column
			l.Columns = withoutDroppable(l.Columns)
			rows = l.shortRows(items, below)
		}
	}
	widths, more := columnsWithin(rows, cols), map[int]string{}
	if last := len(widths) - 1; !wide && isCommand(rows[0][last]) && cols == math.MaxInt {
		limitCommands(rows)
	} else if !wide && isCommand(rows[0][last]) {
		more = fitCommands(rows, min(widths[last], maxCommand), max(cols-len(indentBelow), MinLast))
	}
	if cols < math.MaxInt {
		shorten(rows, widths)
	}
	out := bufio.NewWriterSize(w, outputBuffer)
	write := func(text string) { _, _ = out.WriteString(text) } // Flush returns the error
	for i, row := range rows {
		if titled && i > 0 && (i == 1 || l.Groups.Compare(items[i-2], items[i-1]) != 0) {
			write(p.paint(textfmt.Chars(human.Clean(l.Groups.Title(items[i-1])), cols), bold) + "\n")
		}
		left := cols
		for at, cell := range row {
			text, width := cell, widthOf(cell)
			if width <= left {
				left -= width
			} else {
				text = cut(cell, left)
				left -= widthOf(text)
			}
			if p.Colours && l.State != nil && i > 0 && rows[0][at] == "STATE" {
				text = p.paint(text, stateColours[l.State(items[i-1])])
			}
			write(text)
			if at < len(row)-1 && left > 0 {
				gap := min(widths[at]-width+columnGap, left)
				write(strings.Repeat(" ", gap))
				left -= gap
			}
			if left == 0 {
				break
			}
		}
		write("\n")
		for _, line := range slices.Concat(linesBelow(more[i], cols), linesBelow(below[i], cols)) {
			write(p.paint(line, faint) + "\n")
		}
	}
	return out.Flush()
}

// outputBuffer is the number of bytes of a table that are written at once. It is the capacity of a pipe.
const outputBuffer = 64 << 10

// shortRows returns the rows with the cells of Short, and stores the text for below each one.
func (l Listing[T]) shortRows(items []T, below []string) [][]string {
	rows := l.rows(items, false)
	for i, item := range items {
		cells, line := l.Short(item)
		below[i+1] = human.Clean(line)
		for at, heading := range rows[0] {
			if text, ok := cells[heading]; ok {
				rows[i+1][at] = tableCell(text)
			}
		}
	}
	return rows
}

// withoutDroppable returns the columns of a table that has too little room.
func withoutDroppable[T any](all []Column[T]) (columns []Column[T]) {
	for _, c := range all {
		if c.Instead != nil {
			columns = append(columns, *c.Instead)
		} else if !c.Droppable {
			columns = append(columns, c)
		}
	}
	return columns
}

// indentBelow precedes the lines below a row.
const indentBelow = "    "

// linesBelow returns the beginning of the text below a row, in up to two lines of cols characters.
func linesBelow(text string, cols int) []string {
	if text == "" {
		return nil
	}
	lines := human.Wrap(indentBelow+text, cols)
	if len(lines) > 2 {
		lines = []string{lines[0], strings.Join(append([]string{lines[1]}, strings.Fields(lines[2])...), " ")}
	}
	for i := range lines {
		lines[i] = textfmt.Chars(lines[i], cols)
	}
	return lines
}

// rows returns the headings and the cells of a table.
func (l Listing[T]) rows(items []T, wide bool) [][]string {
	columns := slices.DeleteFunc(slices.Clone(l.Columns), func(c Column[T]) bool { return !c.In.has(wide) })
	cells := make([]string, 0, (len(items)+1)*len(columns))
	for _, c := range columns {
		cells = append(cells, c.Heading)
	}
	for _, item := range items {
		for i := range columns {
			cells = append(cells, tableCell(columns[i].Cell(item)))
		}
	}
	return slices.AppendSeq(make([][]string, 0, len(items)+1), slices.Chunk(cells, len(columns)))
}

// tableCell returns text for one cell.
func tableCell(text string) string {
	if text == "" {
		return "-"
	}
	return human.Clean(text)
}

// Page is output with a maximum width in characters, with or without colours.
type Page struct {
	io.Writer
	Cols    int
	Colours bool
	stale   staleFunc // nil without --stale
}

// PageOf returns w as a page. Only a terminal has a width and colours.
func PageOf(w io.Writer) *Page {
	if p, ok := w.(*Page); ok {
		return p
	}
	p := &Page{Writer: w, Cols: math.MaxInt}
	if out, ok := w.(*Output); ok {
		p.stale = out.Stale
	}
	if term.OnTerminal(w) {
		// See https://no-color.org.
		p.Colours = os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
		if cols := term.OutputWidth(); cols > 0 {
			p.Cols = cols
		}
	}
	return p
}

// The colours of a terminal.
const (
	bold   = "1"
	faint  = "2"
	red    = "31"
	green  = "32"
	yellow = "33"
	cyan   = "36"
)

// stateColours are the colours of the states of jobs and devices.
var stateColours = map[string]string{
	"ready": green, "succeeded": green, "busy": cyan, "running": cyan, "assigned": cyan, "claimed": cyan,
	"queued": yellow, "full": yellow, "unknown": yellow, "draining": yellow, "drained": yellow, "unreachable": red, "unhealthy": red, "failed": red, "killed": red, "lost": red, "timed out": red,
	"free": green, "reserved": cyan, "for another group": yellow, "used outside rc": yellow, "without contact": yellow, "undeclared": yellow, "out of service": red,
	StateImpaired: yellow,
}

// StateImpaired is the Listing.State of an item that has a problem, although its state word is good.
const StateImpaired = "impaired"

func (p *Page) paint(text, colour string) string {
	if !p.Colours || colour == "" {
		return text
	}
	return "\x1b[" + colour + "m" + text + "\x1b[0m"
}

const (
	columnGap = 2 // spaces between columns
	// minColumn is the width below which no column is shortened, in characters. It fits "queued (#12)".
	minColumn = 12
	// MinLast is the width to which the last column is shortened before all others. It is the command.
	MinLast = 20
)

// columnWidths returns the widths of the columns, and of the table.
func columnWidths(rows [][]string) (widths []int, total int) {
	widths = make([]int, len(rows[0]))
	total = columnGap * (len(widths) - 1)
	for _, row := range rows {
		for i, cell := range row {
			if len(cell) > widths[i] { // no character has more columns than bytes
				widths[i] = max(widths[i], widthOf(cell))
			}
		}
	}
	for _, width := range widths {
		total += width
	}
	return widths, total
}

// tableWidth returns the width of a table whose last column has been shortened.
func tableWidth(rows [][]string) int {
	widths, total := columnWidths(rows)
	return total - max(widths[len(widths)-1]-MinLast, 0)
}

// tooWide reports whether a table does not fit into cols characters.
func tooWide(rows [][]string, cols int) bool { return cols < math.MaxInt && tableWidth(rows) > cols }

// columnsWithin returns the widths with which a table fits into cols characters. It reduces that of the last
// column, and then those of the widest columns.
func columnsWithin(rows [][]string, cols int) []int {
	widths, total := columnWidths(rows)
	last := len(widths) - 1
	if by := min(total-cols, widths[last]-MinLast); by > 0 {
		widths[last] -= by
		total -= by
	}
	for ; total > cols; total-- {
		widest := slices.Index(widths, slices.Max(widths))
		if widths[widest] <= minColumn {
			break
		}
		widths[widest]--
	}
	return widths
}

// shorten shortens each cell to the width of its column.
func shorten(rows [][]string, widths []int) {
	for i, heading := range rows[0] {
		if heading == "DEVICE" || heading == "HOST" {
			fitHosts(rows, i, widths[i])
		}
		for _, row := range rows {
			row[i] = cut(row[i], widths[i])
		}
	}
}

// PrintDetails prints one line for each name with a value, values aligned.
func PrintDetails(w io.Writer, rows [][2]string) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		if row[1] != "" {
			_, _ = fmt.Fprintf(t, "%s\t%s\n", row[0], human.Clean(row[1]))
		}
	}
	return t.Flush()
}
