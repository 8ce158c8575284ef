package elections

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
)

const (
	// etcdFactor is the goal for rc's median time, as a multiple of etcd's.
	etcdFactor = 3
	// otherBuildFactor is the goal as a multiple of another build's time, on fast disks.
	otherBuildFactor = 1.1
)

// progressBound returns the goal for rc's slowest sample at the given sync delay. It assumes that
// network round trips take no time.
func progressBound(sync time.Duration) time.Duration { return 5*time.Second + 60*sync }

// describe returns a table with a row for each fault and sync delay, followed by notes and goals.
// The first system is rc, and the second, if any, is its peer.
func describe(o Options, systems []system.Name, trials []*trial) string {
	heading := []string{"fault", "sync delay"}
	var lines []string
	for _, name := range systems {
		heading = append(heading, string(name))
		if i := slices.IndexFunc(trials, func(t *trial) bool { return t.system == name && t.version != "" }); i >= 0 {
			lines = append(lines, fmt.Sprintf("%s %s", name, trials[i].version))
		}
	}
	if len(systems) > 1 {
		heading = append(heading, "ratio")
	}
	table := [][]string{heading}
	for _, f := range faults {
		if !slices.Contains(o.Faults, f.name) {
			continue
		}
		for _, delay := range o.Syncs {
			cells, goals := describeRow(f, delay, o.Samples, systems, trials)
			table = append(table, cells)
			lines = append(lines, goals...)
		}
	}
	for _, delay := range o.Syncs {
		var all []float64
		for _, name := range o.Faults {
			all = append(all, samplesOf(trials, system.NameRC, delay, name)...)
		}
		if len(all) > 0 {
			what := fmt.Sprintf("sync %v: rc's slowest sample in seconds", delay)
			lines = append(lines, report.Goal(what, slices.Max(all)/1000, progressBound(delay).Seconds()))
		}
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%s\nTime to the next write: median (maximum) of %d.\n\n", report.Markdown(table), o.Samples)
	for _, line := range lines {
		text.WriteString("- " + line + "\n")
	}
	return text.String()
}

// describeRow omits the ratio and its goal if a sample is missing, because the median of only the
// successful samples would look too good.
func describeRow(f fault, delay time.Duration, samples int, systems []system.Name, trials []*trial) (cells, goals []string) {
	cells = []string{f.title, report.Number(report.MS(delay)) + " ms"}
	var medians []float64
	for _, name := range systems {
		times := samplesOf(trials, name, delay, f.name)
		if len(times) < samples {
			cells = append(cells, fmt.Sprintf("only %d of %d samples", len(times), samples))
			continue
		}
		median := report.Median(times)
		medians = append(medians, median)
		cells = append(cells, fmt.Sprintf("%s ms (%s)", report.Number(median), report.Number(slices.Max(times))))
	}
	if len(systems) == 1 {
		return cells, nil
	}
	if len(medians) < len(systems) {
		return append(cells, ""), nil
	}
	peer, ratio := systems[1], medians[0]/medians[1]
	what := fmt.Sprintf("%s, sync %v: rc / %s", f.name, delay, peer)
	switch {
	case peer == system.NameEtcd && f.likeEtcd:
		goals = append(goals, report.Goal(what, ratio, etcdFactor))
	case peer == nameOther && delay <= fastSync:
		goals = append(goals, report.Goal(what, ratio, otherBuildFactor))
	}
	return append(cells, fmt.Sprintf("%.2f", ratio)), goals
}

// samplesOf returns the times of one table cell, in milliseconds.
func samplesOf(trials []*trial, name system.Name, delay time.Duration, fault string) (times []float64) {
	for _, t := range trials {
		if took, ok := t.times[fault]; ok && t.system == name && t.sync == delay {
			times = append(times, report.MS(took))
		}
	}
	return times
}
