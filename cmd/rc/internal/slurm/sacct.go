package slurm

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
)

// sacctDefaultFormat is that of Slurm without Account and AllocCPUS.
const sacctDefaultFormat = "JobID,JobName,Partition,State,ExitCode"

func sacctSubset() subset {
	const (
		oneCluster = "choose one cluster with `rc --context NAME sacct`"
		byID       = "select jobs with `--jobs`, `--user` or `--name`"
		byTime     = "select jobs with `--jobs`, list older jobs with `rc jobs`, or view totals with `rc usage`"
	)
	return subset{
		name: "sacct", usage: []string{"[OPTIONS]"}, summary: "Show job states and exit codes. By default, `sacct` lists your jobs since midnight.",
		rules: []rule{
			{option{"jobs", 'j', needsValue}, "IDS", translated, "show these jobs, such as `12,14_3`; repeatable"},
			{option{"user", 'u', needsValue}, "USERS", translated, "filter by user"},
			{option{"uid", 0, needsValue}, "USERS", translated, "alias for `--user`"},
			{option{"allusers", 'a', noValue}, "", translated, "show all users' jobs"},
			{option{"name", 0, needsValue}, "NAMES", translated, "filter by job name"},
			{option{"starttime", 'S', needsValue}, "TIME", translated, "show jobs since `YYYY-MM-DD[THH:MM[:SS]]`, at most 7 days ago (default: midnight)"},
			{option{"endtime", 'E', needsValue}, "now", translated, "end of the time range; only `now` is supported"},
			{option{"clusters", 'M', needsValue}, "all", translated, "shows only the current cluster; to query another, use `rc --context NAME sacct`"},
			{option{"format", 'o', needsValue}, "FIELDS", translated, "output columns, such as `JobID%20,State`; supports " + sacctNames()},
			{option{"brief", 'b', noValue}, "", translated, "show only JobID, State and ExitCode"},
			{option{"parsable2", 'P', noValue}, "", translated, "separate the columns with a vertical bar"},
			{option{"parsable", 'p', noValue}, "", translated, "like `--parsable2`, with a trailing vertical bar on each line"},
			{option{"delimiter", 0, needsValue}, "TEXT", translated, "column separator for parsable output"},
			{option{"noheader", 'n', noValue}, "", translated, "omit the header"},
			{option{"allocations", 'X', noValue}, "", translated, "no effect, because `sacct` never lists job steps"},
			{option{"help", 'h', noValue}, "", translated, "print this help"},
			{option{"usage", 0, noValue}, "", translated, "alias for `--help`"},
			{option{"version", 'V', noValue}, "", translated, "print the version"},
			{option{"local", 0, noValue}, "", ignored, ""},
			{option{"noconvert", 0, noValue}, "", ignored, ""},
			{option{"units", 0, needsValue}, "", ignored, ""},
			{option{"use-local-uid", 0, noValue}, "", ignored, ""},
			{option{"verbose", 'v', noValue}, "", ignored, ""},
			{option{"whole-hetjob", 0, mayHaveValue}, "", ignored, ""},
			{option{"accounts", 'A', needsValue}, "", refused, byID},
			{option{"allclusters", 'L', noValue}, "", refused, oneCluster},
			{option{"associations", 'x', needsValue}, "", refused, byID},
			{option{"batch-script", 'B', noValue}, "", refused, "to rerun a job's script, use `rc again`"},
			{option{"completion", 'c', noValue}, "", refused, "omit the option; rc keeps only one job history"},
			{option{"constraints", 'C', needsValue}, "", refused, byID},
			{option{"duplicates", 'D', noValue}, "", refused, "`rc describe` shows the earlier attempts of a job"},
			{option{"env-vars", 0, noValue}, "", refused, "print the environment in the script"},
			{option{"federation", 0, noValue}, "", refused, oneCluster},
			{option{"file", 'f', needsValue}, "", refused, "omit the option; the controllers store the job history"},
			{option{"flags", 'F', needsValue}, "", refused, byID},
			{option{"gid", 'g', needsValue}, "", refused, byID},
			{option{"group", 0, needsValue}, "", refused, byID},
			{option{"helpformat", 'e', noValue}, "", refused, "`--help` lists the fields"},
			{option{"json", 0, noValue}, "", refused, "use `rc jobs -o json`"},
			{option{"long", 'l', noValue}, "", refused, "use `--format`, or view resource usage with `rc describe`"},
			{option{"ncpus", 'I', needsValue}, "", refused, byID},
			{option{"nnodes", 'i', needsValue}, "", refused, byID},
			{option{"nodelist", 'N', needsValue}, "", refused, "use `rc jobs --device DEVICE`"},
			{option{"partition", 'r', needsValue}, "", refused, byID},
			{option{"qos", 'q', needsValue}, "", refused, byID},
			{option{"reason", 'R', needsValue}, "", refused, byID},
			{option{"state", 's', needsValue}, "", refused, "use `rc jobs --state STATE`"},
			{option{"timelimit-max", 'K', needsValue}, "", refused, byID},
			{option{"timelimit-min", 'k', needsValue}, "", refused, byID},
			{option{"truncate", 'T', noValue}, "", refused, byTime},
			{option{"wckeys", 'W', needsValue}, "", refused, byID},
			{option{"yaml", 0, noValue}, "", refused, "use `rc jobs -o yaml`"},
		},
		notes: []string{"`SACCT_FORMAT` sets the default for `--format`. Other `SACCT_*` environment variables are ignored with a warning."},
	}
}

// longestListed is the limit of the controllers for wire.RowQuery.EndedWithin.
const longestListed = 7 * 24 * time.Hour

func parseStartTime(text string) (time.Time, error) {
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("invalid --starttime %q; write it as 2026-03-31 or 2026-03-31T14:00", text)
}

func (c *Call) sacct(ctx context.Context) error {
	options, words, err := c.readQuery(sacctSubset())
	if err != nil {
		return err
	}
	if len(words) > 0 {
		return fmt.Errorf("unexpected argument %q; specify jobs with -j, separated by commas", words[0])
	}
	var selection jobSelection
	var since time.Time
	table, format, allUsers := sacctTable{header: true, delimiter: "|"}, "", false
	for _, o := range options {
		switch o.long {
		case "format":
			format += "," + o.value
		case "brief":
			format += ",JobID,State,ExitCode"
		case "parsable", "parsable2":
			table.parsable, table.closed = true, o.long == "parsable"
		case "delimiter":
			table.delimiter = o.value
		case "noheader":
			table.header = false
		case "allusers":
			allUsers = true
		case "starttime":
			if since, err = parseStartTime(o.value); err != nil {
				return err
			}
		case "endtime", "clusters":
			if only := map[string]string{"endtime": "now", "clusters": "all"}[o.long]; !strings.EqualFold(o.value, only) {
				return fmt.Errorf("--%s supports only the value %s; see: sacct --help", o.long, only)
			}
		case "allocations":
		default:
			if err := selection.add(c, o); err != nil {
				return err
			}
		}
	}
	if table.columns, err = parseSacctFormat(cmp.Or(format, sacctDefaultFormat)); err != nil {
		return err
	}
	cluster, err := c.connect()
	if err != nil {
		return err
	}
	defer cluster.Client.Close()
	if selection.refs == nil {
		now := cluster.Now().Local()
		selection.endedWithin = now.Sub(time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.Local))
		noUserOption := selection.users == nil && !allUsers
		selection.mine = selection.mine || noUserOption
	}
	if !since.IsZero() {
		selection.endedWithin = max(cluster.Now().Sub(since), time.Nanosecond)
	}
	if selection.refs == nil && selection.endedWithin > longestListed {
		return suggest.Text("--starttime can be at most 7 days ago; for older jobs, use -j").With(steps.ListJobs).Err()
	}
	records, err := selection.records(ctx, cluster)
	if err != nil && !errors.Is(err, errUnknownJob) { // as in Slurm, an unknown job only has no line
		return err
	}
	slices.SortFunc(records, func(a, b jobRecord) int { return cmp.Compare(a.number, b.number) })
	return table.print(c.Stdout, foldPending(records), cluster.Now())
}

// sacctField is a column.
type sacctField struct {
	name  string
	width int // negative: aligned to the left
	text  func(r *jobRecord, now time.Time) string
}

func sacctFields() []sacctField {
	return []sacctField{
		{"JobID", -12, func(r *jobRecord, _ time.Time) string { return r.id() }},
		{"State", 10, func(r *jobRecord, _ time.Time) string { return string(r.state) }},
		{"NodeList", 15, func(r *jobRecord, _ time.Time) string { return cmp.Or(strings.Join(r.hosts, ","), "None assigned") }},
		{"ExitCode", 8, func(r *jobRecord, _ time.Time) string { return r.exitCode }},
		{"JobIDRaw", -12, func(r *jobRecord, _ time.Time) string { return r.rawID() }},
		{"JobName", 10, func(r *jobRecord, _ time.Time) string { return r.name }},
		{"Partition", 10, func(r *jobRecord, _ time.Time) string { return r.partitionText() }},
		{"User", 9, func(r *jobRecord, _ time.Time) string { return r.user }},
		{"NNodes", 8, func(r *jobRecord, _ time.Time) string { return strconv.Itoa(r.nodes) }},
		{"Elapsed", 10, func(r *jobRecord, now time.Time) string { return elapsedText(r.elapsed(now), false) }},
		{"Submit", 19, func(r *jobRecord, _ time.Time) string { return timeText(&r.submitted, "") }},
		{"Start", 19, func(r *jobRecord, _ time.Time) string { return timeText(r.started, "Unknown") }},
		{"End", 19, func(r *jobRecord, _ time.Time) string { return timeText(r.ended, "Unknown") }},
	}
}

// sacctNames lists the fields.
func sacctNames() string {
	var names []string
	for _, f := range sacctFields() {
		names = append(names, f.name)
	}
	return strings.Join(names, ", ")
}

// parseSacctFormat reads a list of NAME[%WIDTH]. A name has any case, and can be abbreviated.
func parseSacctFormat(format string) (columns []sacctField, err error) {
	fields := sacctFields()
	for _, word := range strings.FieldsFunc(format, func(r rune) bool { return r == ',' || r == ' ' }) {
		name, width, sized := strings.Cut(word, "%")
		i := slices.IndexFunc(fields, func(f sacctField) bool {
			return name != "" && strings.HasPrefix(strings.ToLower(f.name), strings.ToLower(name))
		})
		if i < 0 {
			return nil, fmt.Errorf("the field %q is not supported; use %s, or rc describe for resource usage", name, sacctNames())
		}
		column := fields[i]
		if sized {
			if column.width, err = strconv.Atoi(width); err != nil || column.width < -maxColumnWidth || column.width > maxColumnWidth {
				return nil, fmt.Errorf("invalid width in %q; write it like %s%%20", word, column.name)
			}
		}
		columns = append(columns, column)
	}
	if columns == nil {
		return nil, fmt.Errorf("--format has no field; use %s", sacctNames())
	}
	return columns, nil
}

// sacctTable is the layout of the output.
type sacctTable struct {
	columns   []sacctField
	header    bool
	parsable  bool // delimiters instead of widths
	closed    bool // a parsable line ends with the delimiter
	delimiter string
}

func (t sacctTable) print(w io.Writer, records []jobRecord, now time.Time) error {
	out := bufio.NewWriter(w)
	line := func(cell func(f sacctField) string) {
		for i, f := range t.columns {
			text := cell(f)
			switch {
			case !t.parsable:
				text = fitColumn(text, max(f.width, -f.width), f.width > 0, "+") + " "
			case t.closed || i < len(t.columns)-1:
				text += t.delimiter
			}
			_, _ = out.WriteString(text) // Flush returns the error
		}
		_ = out.WriteByte('\n')
	}
	if t.header {
		line(func(f sacctField) string { return f.name })
	}
	if t.header && !t.parsable {
		line(func(f sacctField) string { return strings.Repeat("-", max(f.width, -f.width)) })
	}
	for i := range records {
		line(func(f sacctField) string { return human.Clean(f.text(&records[i], now)) })
	}
	return out.Flush()
}
