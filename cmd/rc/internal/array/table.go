package array

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// FormatCSV is the format of -o that only arrays have, besides rc usage.
const FormatCSV = "csv"

// member is a row of the table. It has its values by name, as a job has.
type member struct {
	wire.ArrayMember
	Each map[string]string `json:"each,omitempty"`
}

func rowsOf(list *wire.ArrayMembers) []member {
	rows := make([]member, len(list.Members))
	for i, m := range list.Members {
		rows[i] = member{ArrayMember: m, Each: map[string]string{}}
		for at, value := range m.Values {
			rows[i].Each[list.Array.Axes[at]] = value
		}
	}
	return rows
}

// PrintCSV is Print with FormatCSV.
func PrintCSV(w io.Writer, list *wire.ArrayMembers) error {
	return printCSV(w, list.Array.Axes, rowsOf(list))
}

// Print prints the members of an array in a format of -o: values, result, duration and last line.
func Print(w io.Writer, format string, list *wire.ArrayMembers) error {
	if format == FormatCSV {
		return PrintCSV(w, list)
	}
	rows := rowsOf(list)
	first := table.Column[member]{Heading: "JOB", Cell: func(m member) string { return m.JobID }}
	rest := []table.Column[member]{
		{Heading: "STATE", Cell: resultText},
		{Heading: "DURATION", Cell: durationText},
		{Heading: "DEVICE", In: table.WideOnly, Cell: func(m member) string { return textfmt.DeviceRanges(strings.Split(m.DeviceID, ",")) }},
		{Heading: "LAST LINE", Cell: lastText},
	}
	room := table.PageOf(w).Cols - width(rows, first, rest[0], rest[1]) - table.MinLast
	values := valueColumns(list.Array.Axes)
	if format != table.FormatWide {
		values = fitValues(rows, values, room)
	}
	roomForLast := room + table.MinLast - width(rows, values...)
	rest[len(rest)-1].Cell = func(m member) string {
		if m.Result == wire.ArraySucceeded && utf8.RuneCountInString(m.LastLine) > roomForLast {
			m.LastLine = textfmt.FromScore(m.LastLine)
		}
		return lastText(m)
	}
	listing := table.Listing[member]{
		Name:    func(m member) string { return m.JobID },
		State:   func(m member) string { return m.State },
		Columns: slices.Concat([]table.Column[member]{first}, values, rest),
	}
	return listing.Print(w, format, rows, struct {
		Array   wire.Array `json:"array"`
		Members []member   `json:"members"`
	}{list.Array, rows})
}

// resultText returns the state of a member, and its exit code if that is why it has failed.
func resultText(m member) string {
	switch {
	case m.Result != wire.ArrayFailed:
		return string(m.Result)
	case m.SetupFailed:
		return "set-up failed"
	case m.Code == model.EndExited.String() && m.ExitCode != nil:
		return fmt.Sprintf("failed (%d)", *m.ExitCode)
	}
	return m.State
}

func durationText(m member) string {
	if m.StartedAt == nil {
		return ""
	}
	return human.Duration(time.Duration(m.DurationMS) * time.Millisecond)
}

// lastText returns the last line of a member. Before it stands why the member has ended, unless its program
// has decided that.
func lastText(m member) string {
	line := m.LastLine
	if m.LastLineMissing {
		line = "[output not available]"
	}
	exitedOnItsOwn := m.Code == model.EndExited.String() && !m.CutShort
	if m.Message == "" || m.Code == "" || exitedOnItsOwn {
		return line
	}
	why := strings.TrimPrefix(m.Message, string(wire.ArraySucceeded)+": ")
	if note, ok := strings.CutPrefix(why, resultText(m)+" ("); ok { // the row has the result
		why = strings.TrimSuffix(note, ")")
	}
	return strings.TrimSpace("[" + why + "] " + line)
}

func valueColumns(axes []string) (columns []table.Column[member]) {
	for _, name := range axes {
		columns = append(columns, table.Column[member]{Heading: name, Cell: func(m member) string { return m.Each[name] }})
	}
	return columns
}

// gap is the space after each column.
const gap = 2

// width returns the characters that columns need.
func width(rows []member, columns ...table.Column[member]) (sum int) {
	for _, c := range columns {
		most := utf8.RuneCountInString(c.Heading)
		for _, m := range rows {
			most = max(most, utf8.RuneCountInString(human.Clean(c.Cell(m))))
		}
		sum += most + gap
	}
	return sum
}

// fitValues returns columns for the values that need at most room characters. It first leaves out what all
// members have in common, because the difference of two paths is usually at their end.
func fitValues(rows []member, columns []table.Column[member], room int) []table.Column[member] {
	if len(rows) == 0 || width(rows, columns...) <= room {
		return columns
	}
	var fitted []table.Column[member]
	for _, c := range columns {
		common, same := c.Cell(rows[0]), len(rows) > 1
		for _, m := range rows {
			for value := c.Cell(m); !strings.HasPrefix(value, common); {
				common = common[:len(common)-1]
			}
			same = same && c.Cell(m) == c.Cell(rows[0])
		}
		if whole, cut := c.Cell, strings.LastIndexAny(common, "/_ "); cut > 1 {
			c.Cell = func(m member) string { return "…" + whole(m)[cut:] }
		}
		if !same {
			fitted = append(fitted, c)
		}
	}
	if width(rows, fitted...) <= room {
		return fitted
	}
	const least = 6 // the heading
	room = max(room-gap, least)
	var names []string
	for _, c := range fitted {
		names = append(names, c.Heading)
	}
	return []table.Column[member]{{Heading: textfmt.Chars(strings.Join(names, " "), room), Cell: func(m member) string {
		var values []string
		for _, c := range fitted {
			values = append(values, human.Clean(c.Cell(m)))
		}
		return textfmt.Chars(strings.Join(values, " "), room)
	}}}
}

// plainNumber matches what a spreadsheet reads as a number, not as a formula, although it may have a sign.
var plainNumber = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[-+]?[0-9]*\.?[0-9]+([eE][-+]?[0-9]+)?$`) })

func csvCell(text string) string {
	if plainNumber().MatchString(text) {
		return text
	}
	return textfmt.Cell(text)
}

// printCSV prints the members for a spreadsheet. Unknown values are empty.
func printCSV(w io.Writer, axes []string, rows []member) error {
	before, after := []string{"job_id", "index"}, []string{"result", "exit_code", "duration_seconds", "device_id", "message", "last_line"}
	head := slices.Clone(before)
	for _, name := range axes {
		if slices.Contains(before, name) || slices.Contains(after, name) {
			name = "each." + name
		}
		head = append(head, name)
	}
	out := csv.NewWriter(w) // it keeps the first error
	_ = out.Write(append(head, after...))
	for _, m := range rows {
		code, seconds := "", ""
		if m.ExitCode != nil {
			code = strconv.Itoa(*m.ExitCode)
		}
		if m.StartedAt != nil {
			seconds = strconv.FormatFloat(float64(m.DurationMS)/1000, 'f', 3, 64)
		}
		line := slices.Concat([]string{m.JobID, strconv.Itoa(m.Index)}, m.Values, []string{string(m.Result), code, seconds, m.DeviceID, m.Message, m.LastLine})
		for i := range line {
			line[i] = csvCell(line[i])
		}
		_ = out.Write(line)
	}
	out.Flush()
	return out.Error()
}

// Describe prints the details of an array above its members, or only these in the formats for programs.
func Describe(w io.Writer, format string, list *wire.ArrayMembers, now time.Time) error {
	if format != table.FormatTable && format != table.FormatText && format != table.FormatWide {
		return Print(w, format, list)
	}
	a := &list.Array
	removed := ""
	if n := a.Size - len(list.Members); n > 0 {
		removed = textfmt.Count(n, "job") + " that the history no longer keeps"
	}
	table.PrintWrapped(w, a.ID+"  ", human.WithNote(string(a.State), describe.ArrayCounts(a)))
	err := table.PrintDetails(w, [][2]string{
		{"name", a.Name},
		{"submitter", a.Submitter},
		{"command", human.WholeCommand(a.Command)},
		{"jobs", strings.TrimSuffix(fmt.Sprintf("%d, %s", a.Size, describe.ArrayLimits(a.AtOnce, a.MaxFails)), ", ")},
		{"stopped", a.Message},
		{"repeats", a.Repeats},
		{"repeated by", strings.Join(a.RepeatedBy, ", ")},
		{"avoids", describe.AvoidedHosts(a)},
		{"not listed", removed},
		{"submitted", human.Ago(&a.SubmittedAt, now)},
		{"ended", human.Ago(a.FinishedAt, now)},
	})
	_, _ = fmt.Fprintln(w)
	err = cmp.Or(err, Print(w, format, list))
	for i, line := range describe.BareArrayNotes(list) {
		if i == 0 {
			_, _ = fmt.Fprintln(w, "\nNOTES")
		}
		table.PrintWrapped(w, "-  ", human.Clean(line))
	}
	return err
}
