package peers

import (
	"slices"

	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
)

// figure names a line of the table.
type figure struct {
	name, unit string
	more       bool // more is better
}

type line struct {
	figure
	samples map[system.Name][]float64
}

// table has the figures in the order of their first samples.
type table []line

func (t *table) record(f figure, of system.Name, value float64) {
	i := slices.IndexFunc(*t, func(l line) bool { return l.figure == f })
	if i < 0 {
		i, *t = len(*t), append(*t, line{f, map[system.Name][]float64{}})
	}
	(*t)[i].samples[of] = append((*t)[i].samples[of], value)
}

func (t table) markdown() string {
	cells := [][]string{{"figure", "`rc`", "peer", "its figure", "factor"}}
	for _, l := range t {
		cells = append(cells, l.cells())
	}
	return report.Markdown(cells)
}

func (l line) cells() []string {
	ours := report.Median(l.samples[system.NameRC])
	cells := []string{l.name, report.Number(ours) + " " + l.unit}
	for peer, values := range l.samples {
		if peer == system.NameRC {
			continue
		}
		theirs := report.Median(values)
		factor := theirs / ours
		if l.more {
			factor = ours / theirs
		}
		return append(cells, string(peer), report.Number(theirs)+" "+l.unit, report.Number(factor))
	}
	return append(cells, "left out", "", "")
}
