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
)

const (
	squeueDefaultFormat = "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R"
	// squeueKeeps is how long squeue knows a job after its end. It is the default of MinJobAge in Slurm.
	squeueKeeps = 5 * time.Minute
	// maxColumnWidth limits the widths in formats, in characters.
	maxColumnWidth = 10_000
)

func squeueSubset() subset {
	const (
		oneCluster = "choose one cluster with `rc --context NAME squeue`"
		byUser     = "select jobs with `--user` or `--name`"
	)
	return subset{
		name: "squeue", usage: []string{"[OPTIONS]"}, summary: "List the pending and running jobs.",
		rules: []rule{
			{option{"jobs", 'j', needsValue}, "IDS", translated, "filter by job ID, such as `12,14_3`"},
			{option{"user", 'u', needsValue}, "USERS", translated, "filter by user; your Unix login name stands for your rc user name"},
			{option{"me", 0, noValue}, "", translated, "show only your jobs"},
			{option{"name", 'n', needsValue}, "NAMES", translated, "filter by job name"},
			{option{"partition", 'p', needsValue}, "NAMES", translated, "filter by partition; ignored if no device has a `partition` label"},
			{option{"states", 't', needsValue}, "STATES", translated, "filter by state, or show `all`; finished jobs stay listed for 5 minutes"},
			{option{"format", 'o', needsValue}, "FORMAT", translated, "output columns, such as `%.18i %T`; supports `" + squeueLetters() + "`"},
			{option{"noheader", 'h', noValue}, "", translated, "omit the header"},
			{option{"array", 'r', noValue}, "", translated, "print one line per pending array member"},
			{option{"all", 'a', noValue}, "", translated, "no effect, because rc never hides partitions"},
			{option{"help", 0, noValue}, "", translated, "print this help"},
			{option{"usage", 0, noValue}, "", translated, "alias for `--help`"},
			{option{"version", 'V', noValue}, "", translated, "print the version"},
			{option{"hide", 0, noValue}, "", ignored, ""},
			{option{"local", 0, noValue}, "", ignored, ""},
			{option{"noconvert", 0, noValue}, "", ignored, ""},
			{option{"verbose", 'v', noValue}, "", ignored, ""},
			{option{"account", 'A', needsValue}, "", refused, byUser},
			{option{"array-unique", 0, noValue}, "", refused, "use `--array`"},
			{option{"clusters", 'M', needsValue}, "", refused, oneCluster},
			{option{"federation", 0, noValue}, "", refused, oneCluster},
			{option{"Format", 'O', needsValue}, "", refused, "use `--format`"},
			{option{"iterate", 'i', needsValue}, "", refused, "use `rc ps --watch`"},
			{option{"json", 0, noValue}, "", refused, "use `rc ps -o json`"},
			{option{"licenses", 'L', needsValue}, "", refused, byUser},
			{option{"long", 'l', noValue}, "", refused, "use `--format`, or `rc ps -o wide`"},
			{option{"nodelist", 'w', needsValue}, "", refused, "`rc hosts` and `rc devices` show what runs on a host"},
			{option{"priority", 'P', noValue}, "", refused, "`rc ps` lists jobs in queue order"},
			{option{"qos", 'q', needsValue}, "", refused, byUser},
			{option{"reservation", 'R', needsValue}, "", refused, byUser},
			{option{"sibling", 0, noValue}, "", refused, oneCluster},
			{option{"sort", 'S', needsValue}, "", refused, "pipe the output into `sort`"},
			{option{"start", 0, noValue}, "", refused, "`rc ps` shows estimated start times"},
			{option{"steps", 's', mayHaveValue}, "", refused, "`rc ps` lists the commands running inside jobs"},
			{option{"yaml", 0, noValue}, "", refused, "use `rc ps -o yaml`"},
		},
		notes: []string{
			"`SQUEUE_FORMAT`, `SQUEUE_STATES`, `SQUEUE_USERS`, `SQUEUE_NAMES`, `SQUEUE_PARTITION`, `SQUEUE_ARRAY` and `SQUEUE_ALL` set " +
				"defaults for the corresponding options. Other `SQUEUE_*` environment variables are ignored with a warning.",
		},
	}
}

func (c *Call) squeue(ctx context.Context) error {
	options, words, err := c.readQuery(squeueSubset())
	if err != nil {
		return err
	}
	if len(words) > 0 {
		return fmt.Errorf("unexpected argument %q; specify jobs with -j, separated by commas", words[0])
	}
	var selection jobSelection
	format, header, fold := squeueDefaultFormat, true, true
	for _, o := range options {
		switch o.long {
		case "format":
			format = o.value
		case "noheader":
			header = false
		case "array":
			fold = false
		case "all":
		default:
			if err := selection.add(c, o); err != nil {
				return err
			}
		}
	}
	columns, err := parseSqueueFormat(format)
	if err != nil {
		return err
	}
	if selection.states == nil {
		selection.states = []jobState{statePending, stateRunning}
	}
	if selection.refs != nil || slices.ContainsFunc(selection.states, jobState.final) {
		selection.endedWithin = squeueKeeps
	}
	cluster, err := c.connect()
	if err != nil {
		return err
	}
	defer cluster.Client.Close()
	records, err := selection.records(ctx, cluster)
	if errors.Is(err, errUnknownJob) {
		return fmt.Errorf("%w: %s is not in the queue, and did not finish recently; see sacct -j %[2]s", errUnknownJob, selection.refs[0].text)
	} else if err != nil {
		return err
	}
	if fold {
		records = foldPending(records)
	}
	if needDetails(columns) {
		if err := addDetails(ctx, cluster.Client, records); err != nil {
			return err
		}
	}
	slices.SortStableFunc(records, squeueOrder)
	return printSqueue(c.Stdout, columns, header, records, cluster.Now())
}

// squeueOrder sorts by partition and state, as Slurm does. Pending jobs keep their order.
func squeueOrder(a, b jobRecord) int {
	order := cmp.Or(strings.Compare(a.partition, b.partition), strings.Compare(a.state.short(), b.state.short()))
	if order != 0 || a.state == statePending {
		return order
	}
	return cmp.Compare(a.number, b.number)
}

// squeueField is a letter of a format.
type squeueField struct {
	letter  byte
	heading string
	text    func(r *jobRecord, now time.Time) string
}

func squeueFields() []squeueField {
	plain := func(text func(r *jobRecord) string) func(*jobRecord, time.Time) string {
		return func(r *jobRecord, _ time.Time) string { return text(r) }
	}
	return []squeueField{
		{'i', "JOBID", plain((*jobRecord).id)},
		{'t', "ST", plain(func(r *jobRecord) string { return r.state.short() })},
		{'T', "STATE", plain(func(r *jobRecord) string { return string(r.state) })},
		{'j', "NAME", plain(func(r *jobRecord) string { return r.name })},
		{'u', "USER", plain(func(r *jobRecord) string { return r.user })},
		{'M', "TIME", func(r *jobRecord, now time.Time) string { return elapsedText(r.elapsed(now), true) }},
		{'N', "NODELIST", plain(func(r *jobRecord) string { return strings.Join(r.hosts, ",") })},
		{'R', "NODELIST(REASON)", plain(func(r *jobRecord) string {
			if r.state == statePending || r.state == stateFailed || r.state == stateTimeout {
				return "(" + r.reason + ")"
			}
			return strings.Join(r.hosts, ",")
		})},
		{'r', "REASON", plain(func(r *jobRecord) string { return r.reason })},
		{'P', "PARTITION", plain((*jobRecord).partitionText)},
		{'D', "NODES", plain(func(r *jobRecord) string { return strconv.Itoa(r.nodes) })},
		{'A', "JOBID", plain((*jobRecord).rawID)},
		{'F', "ARRAY_JOB_ID", plain(func(r *jobRecord) string { return strconv.FormatUint(cmp.Or(r.array, r.number), 10) })},
		{'K', "ARRAY_TASK_ID", plain(func(r *jobRecord) string {
			if r.array == 0 {
				return "N/A"
			}
			return cmp.Or(r.folded, strconv.FormatUint(r.task, 10))
		})},
		{'V', "SUBMIT_TIME", plain(func(r *jobRecord) string { return timeText(&r.submitted, "") })},
		{'S', "START_TIME", plain(func(r *jobRecord) string { return timeText(r.started, "N/A") })},
		{'B', "EXEC_HOST", plain(func(r *jobRecord) string { return cmp.Or(r.firstHost(), "n/a") })},
		// See needDetails.
		{'l', "TIME_LIMIT", plain(func(r *jobRecord) string { return r.limitText(0, true) })},
		{'L', "TIME_LEFT", func(r *jobRecord, now time.Time) string { return r.limitText(r.elapsed(now), true) }},
		{'e', "END_TIME", plain(func(r *jobRecord) string { return timeText(r.endTime(), "N/A") })},
		{'o', "COMMAND", plain(func(r *jobRecord) string { return cmp.Or(r.details.command, noText) })},
		{'Z', "WORK_DIR", plain(func(r *jobRecord) string { return cmp.Or(r.details.dir, noText) })},
	}
}

// squeueLetters lists the fields, such as "%i %t".
func squeueLetters() string {
	var letters []string
	for _, f := range squeueFields() {
		letters = append(letters, "%"+string(f.letter))
	}
	return strings.Join(letters, " ")
}

// elapsedText returns [DAYS-]HH:MM:SS. short leaves out the zeros before the minutes.
func elapsedText(d time.Duration, short bool) string {
	s := int64(d / time.Second)
	days, hours, minutes, seconds := s/86400, s/3600%24, s/60%60, s%60
	switch {
	case days > 0:
		return fmt.Sprintf("%d-%02d:%02d:%02d", days, hours, minutes, seconds)
	case !short:
		return fmt.Sprintf("%02d:%02d:%02d", hours, minutes, seconds)
	case hours > 0:
		return fmt.Sprintf("%d:%02d:%02d", hours, minutes, seconds)
	}
	return fmt.Sprintf("%d:%02d", minutes, seconds)
}

// squeueColumn is a part of a format: a text, and then a field unless its text is nil.
type squeueColumn struct {
	before string
	squeueField
	width int // 0: that of the value
	right bool
}

// parseSqueueFormat reads a text with fields of the form %[.][WIDTH]LETTER.
func parseSqueueFormat(format string) (columns []squeueColumn, err error) {
	fields := squeueFields()
	for {
		var column squeueColumn
		var spec string
		var more bool
		if column.before, spec, more = strings.Cut(format, "%"); !more {
			return append(columns, column), nil
		}
		if rest, percent := strings.CutPrefix(spec, "%"); percent {
			columns, format = append(columns, squeueColumn{before: column.before + "%"}), rest
			continue
		}
		var sized string
		sized, column.right = strings.CutPrefix(spec, ".")
		rest := strings.TrimLeft(sized, "0123456789")
		column.width, _ = strconv.Atoi(sized[:len(sized)-len(rest)]) // 0 without digits
		i := slices.IndexFunc(fields, func(f squeueField) bool { return rest != "" && rest[0] == f.letter })
		if i < 0 || strings.HasPrefix(spec, "all") {
			word, _, _ := strings.Cut(spec, " ")
			return nil, fmt.Errorf("the field %q is not supported; use %s, or rc ps -o json", "%"+word, squeueLetters())
		}
		column.squeueField, column.width = fields[i], min(column.width, maxColumnWidth)
		columns, format = append(columns, column), rest[1:]
	}
}

func printSqueue(w io.Writer, columns []squeueColumn, header bool, records []jobRecord, now time.Time) error {
	out := bufio.NewWriter(w)
	line := func(cell func(c *squeueColumn) string) {
		for i := range columns {
			c := &columns[i]
			_, _ = out.WriteString(c.before) // Flush returns the error
			if c.text != nil {
				_, _ = out.WriteString(fitColumn(cell(c), c.width, c.right, ""))
			}
		}
		_ = out.WriteByte('\n')
	}
	if header {
		line(func(c *squeueColumn) string { return c.heading })
	}
	for i := range records {
		line(func(c *squeueColumn) string { return human.Clean(c.text(&records[i], now)) })
	}
	return out.Flush()
}

// fitColumn pads or cuts a text to a width, unless that is 0. A cut text ends with mark.
func fitColumn(text string, width int, right bool, mark string) string {
	switch runes := []rune(text); {
	case width == 0:
		return text
	case len(runes) > width:
		return string(runes[:width-len(mark)]) + mark
	case right:
		return strings.Repeat(" ", width-len(runes)) + text
	default:
		return text + strings.Repeat(" ", width-len(runes))
	}
}
