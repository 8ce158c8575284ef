package project

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
)

// Source is where an option is set.
type Source string

// The sources, strongest first.
const (
	Flags    Source = "flags"
	Profile  Source = "profile"
	Defaults Source = "defaults"
)

// Report is what a job gets from the file and from its flags. It is a part of the JSON of rc run --explain.
type Report struct {
	File    string `json:"file"` // absolute
	Profile string `json:"profile,omitempty"`
	// Cwd is the directory of the copy in which the job starts, if the current directory decides that.
	Cwd       string     `json:"cwd,omitempty"`
	Options   []Option   `json:"options"`   // those that are left out come first
	Variables []Variable `json:"variables"` // sorted by name

	// Here is the current directory in the copy, if relative paths begin there and not at its top.
	Here string `json:"-"`
	// Emptied has the secrets of the file that an empty value of Request.Env turns off, sorted.
	Emptied []string `json:"-"`
	// SecretFiles has the absolute path of the env-file of each secret that is sent from one.
	SecretFiles map[string]string `json:"-"`

	name string // of the file, for messages
}

// Sets reports whether the job gets a key, also with the zero value. A nil report has none.
func (r *Report) Sets(key string) bool {
	return r != nil && slices.ContainsFunc(r.Options, func(o Option) bool { return o.Key == key && o.LeftOut == "" })
}

// Origin is where an option or a variable is set.
type Origin struct {
	From Source `json:"from"`
	Line int    `json:"line,omitempty"` // in the file
	// LeftOut is the cause if the job does not get it, as text for people.
	LeftOut string `json:"left_out,omitempty"`
}

// Option is the value of a key.
type Option struct {
	Key   string `json:"key"`
	Value string `json:"value"` // "" means none
	Origin
}

// Variable is a variable of the job, without its value.
type Variable struct {
	Name   string `json:"name"`
	Secret bool   `json:"secret,omitempty"`
	// ValueFrom is "environment", or the file that has the value. It is "" for a flag.
	ValueFrom string `json:"value_from,omitempty"`
	Origin
}

const fromEnvironment = "environment"

// groups are lists of names with titles, in the order of their first name.
type groups struct {
	titles []string
	names  map[string][]string
}

func (g *groups) add(title, name string) {
	if g.names == nil {
		g.names = map[string][]string{}
	}
	if g.names[title] == nil {
		g.titles = append(g.titles, title)
	}
	g.names[title] = append(g.names[title], name)
}

// format formats the names and the title of each group.
func (g *groups) format(layout string) (parts []string) {
	for _, title := range g.titles {
		parts = append(parts, fmt.Sprintf(layout, strings.Join(g.names[title], ", "), title))
	}
	return parts
}

// Line names the file, its set-up, its image, each variable that it sends, and what is left out. It is never shortened.
// The variables of the user's environment are last, so that many others cannot push them off the screen.
func (r *Report) Line() string {
	parts := []string{"using " + r.title()}
	var sent, own, left groups
	for _, o := range r.Options {
		switch {
		case o.LeftOut != "" && o.Key == keyVolume:
			left.add(o.LeftOut, o.Key+" "+o.Value)
		case o.LeftOut != "":
			left.add(o.LeftOut, o.Key)
		case o.Key == keySetup && strings.HasPrefix(o.Value, "#") && !strings.Contains(o.Value, "\n"): // it runs nothing
		case o.Key == keySetup && o.From != Flags && o.Value != "":
			parts = append(parts, "setup "+strconv.Quote(o.Value))
		case o.Key == keyImage && o.From != Flags && o.Value != "":
			parts = append(parts, "image "+o.Value)
		}
	}
	for _, v := range r.Variables {
		name := v.Name
		if v.Secret {
			name += " (secret)"
		}
		switch {
		case v.From == Flags:
		case v.LeftOut != "":
			left.add(v.LeftOut, v.Name)
		case v.ValueFrom == fromEnvironment:
			own.add("your environment", name)
		case v.ValueFrom == r.name:
			sent.add("that file", name)
		default:
			sent.add(v.ValueFrom, name)
		}
	}
	parts = slices.Concat(parts, left.format("skipped %s (%s)"), sent.format("sends %s from %s"), own.format("sends %s from %s"))
	return human.Clean(strings.Join(parts, "; "))
}

// Notice is Line without what the user expects: the keys in without, fetch for a job that rc does not
// wait for, and the setup commands unless showSetup is set. notable is false if only the title remains.
func (r *Report) Notice(without []string, showSetup bool) (line string, notable bool) {
	brief := *r
	brief.Options = slices.DeleteFunc(slices.Clone(r.Options), func(o Option) bool {
		if o.LeftOut != "" {
			return o.Key == keyFetch || slices.Contains(without, o.Key)
		}
		return o.Key == keySetup && !showSetup
	})
	title := Report{name: r.name, Profile: r.Profile}
	return brief.Line(), brief.Line() != title.Line()
}

func (r *Report) title() string {
	if r.Profile == "" {
		return r.name
	}
	return r.name + " with profile " + r.Profile
}

// Print prints each value and where it is set.
func (r *Report) Print(w io.Writer) error {
	var rows []reportRow
	row := func(key, value, origin string) {
		rows = append(rows, reportRow{key, human.Clean(cmp.Or(value, "none")), human.Clean(origin)})
	}
	for _, o := range r.Options {
		lines := strings.Split(o.Value, "\n")
		row(o.Key, lines[0], o.text(""))
		for _, line := range slices.DeleteFunc(lines[1:], func(line string) bool { return line == "" }) {
			row("", line, "")
		}
	}
	if r.Cwd != "" {
		row("cwd", r.Cwd, "current directory")
	}
	for _, v := range r.Variables {
		key, value := keyEnv, ""
		if v.Secret {
			key = keySecret
		}
		if v.ValueFrom != "" && v.ValueFrom != r.name {
			value = ", from " + v.ValueFrom
		}
		row(key, v.Name, v.text(value))
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) // it keeps the first error for Flush
	_, _ = fmt.Fprintf(t, "project: %s\n", human.Clean(r.title()))
	for _, row := range wrapValues(rows, table.PageOf(w).Cols) {
		_, _ = fmt.Fprintf(t, "  %s\t%s\t%s\n", row.key, row.value, row.origin)
	}
	return t.Flush()
}

type reportRow struct{ key, value, origin string }

// wrapValues continues long values in further rows, so that one of them does not push all origins past cols.
func wrapValues(rows []reportRow, cols int) (wrapped []reportRow) {
	const gaps = 6
	keys, origins := 0, 0
	for _, row := range rows {
		keys, origins = max(keys, len(row.key)), max(origins, len(row.origin))
	}
	room := max(cols-keys-origins-gaps, table.MinLast)
	for _, row := range rows {
		if len(row.value) <= room {
			wrapped = append(wrapped, row)
			continue
		}
		for _, line := range human.Wrap(row.value, room) {
			row.value = line
			wrapped = append(wrapped, row)
			row = reportRow{}
		}
	}
	return wrapped
}

// text describes the origin. detail follows it, unless the value is left out.
func (o Origin) text(detail string) string {
	switch {
	case o.From == Flags:
		return "flag"
	case o.LeftOut != "":
		detail = ", skipped (" + o.LeftOut + ")"
	}
	return fmt.Sprintf("%s, line %d%s", o.From, o.Line, detail)
}
