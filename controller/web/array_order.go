package web

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"rcd/client"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// lastLineRequests is how many requests for last lines a page has open at a time.
const lastLineRequests = 4

// The values of ?sort= that are treated specially.
const (
	byJob      = "job" // the default
	byLastLine = "line"
)

// column is a column in the table of an array.
type column struct {
	Heading string
	Key     string // in ?sort=
	Link    string // sorts by it, or reverses the order
	Sorted  string // the value of aria-sort, or ""
	cell    func(*wire.ArrayMember) string
}

func columnsOf(a *wire.Array) []column {
	all := []column{{Heading: "Job", Key: byJob, cell: func(m *wire.ArrayMember) string { return m.JobID }}}
	for i, name := range a.Axes {
		all = append(all, column{Heading: name, Key: "each." + name, cell: func(m *wire.ArrayMember) string {
			if i >= len(m.Values) {
				return ""
			}
			return m.Values[i]
		}})
	}
	return append(all,
		column{Heading: "Result", Key: "result", cell: func(m *wire.ArrayMember) string { return string(m.Result) + " " + m.Message }},
		column{Heading: "Device", Key: "device", cell: func(m *wire.ArrayMember) string { return m.DeviceID }},
		column{Heading: "Duration", Key: "duration", cell: func(m *wire.ArrayMember) string {
			if m.StartedAt == nil {
				return ""
			}
			return strconv.FormatInt(m.DurationMS, 10)
		}},
		column{Heading: "Last line", Key: byLastLine, cell: func(m *wire.ArrayMember) string { return textfmt.FromScore(m.LastLine) }},
	)
}

// sortPart is a text and the number after it. A cell is compared part by part, so that "loss 9e-3" is
// before "loss 0.01", and gpu9 before gpu10.
type sortPart struct {
	text   string
	number float64 // NaN, which cmp puts first, if none follows
}

// numberInText matches a number. A hyphen after a letter or a digit, as in node-2, is no sign.
var numberInText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:\B[-+])?(?:\d+(?:\.\d+)?|\B\.\d+)(?:[eE][-+]?\d+)?`)
})

// sortParts splits the beginning of a cell. It returns nil for an empty one.
func sortParts(cell string) (parts []sortPart) {
	cell = strings.TrimSpace(cell[:min(len(cell), wire.MaxLastLine)]) // a value can have hundreds of kilobytes
	if n, err := strconv.ParseFloat(cell, 64); err == nil && !math.IsNaN(n) {
		return []sortPart{{"", n}}
	}
	cell = strings.ToLower(cell)
	from := 0
	for _, at := range numberInText().FindAllStringIndex(cell, -1) {
		n, _ := strconv.ParseFloat(cell[at[0]:at[1]], 64) // infinite if it is too large
		parts = append(parts, sortPart{cell[from:at[0]], n})
		from = at[1]
	}
	if from < len(cell) {
		parts = append(parts, sortPart{cell[from:], math.NaN()})
	}
	return parts
}

// sortedBy returns the positions of members in the order of a column. Empty cells are last in both
// directions, and equal ones keep their order.
func sortedBy(members []wire.ArrayMember, by column, descending bool) []int {
	var filled, empty []int
	cells, parts := make([]string, len(members)), map[string][]sortPart{}
	for i := range members {
		cells[i] = by.cell(&members[i])
		if _, known := parts[cells[i]]; !known {
			parts[cells[i]] = sortParts(cells[i])
		}
		if parts[cells[i]] == nil {
			empty = append(empty, i)
		} else {
			filled = append(filled, i)
		}
	}
	slices.SortStableFunc(filled, func(i, j int) int {
		if descending {
			i, j = j, i
		}
		order := slices.CompareFunc(parts[cells[i]], parts[cells[j]], func(a, b sortPart) int {
			return cmp.Or(strings.Compare(a.text, b.text), cmp.Compare(a.number, b.number))
		})
		return cmp.Or(order, strings.Compare(cells[i], cells[j])) // a float64 does not hold a seed of 64 bits
	})
	return append(filled, empty...)
}

// readSorted reads all members, and keeps the page that begins at a position in the chosen order.
func (v *visit) readSorted(p *arrayPage, id string, from int) (err error) {
	if p.ArrayMembers, err = v.ArrayMembers(v.ctx, id, client.MembersOptions{Result: p.Result}); err != nil {
		return err
	}
	all, columns := p.Members, columnsOf(&p.Array)
	by := columns[max(slices.IndexFunc(columns, func(c column) bool { return c.Key == p.sort }), 0)]
	p.sort, p.Deleted = by.Key, len(all) < selected(&p.Array, p.Result)
	if p.sort == byLastLine {
		p.Unsorted = !v.addLastLines(p, sortedBy(all, columns[0], false))
	}
	link := func(from int) string {
		if from == 0 {
			return p.address("from", "")
		}
		return p.address("from", strconv.Itoa(from))
	}
	var shown []int
	shown, _, p.pageLinks = pageOf(sortedBy(all, by, p.descending), from, membersOnPage, link)
	if p.sort != byLastLine {
		v.addLastLines(p, slices.Sorted(slices.Values(shown)))
	}
	p.Members = nil
	for _, i := range shown {
		p.Members = append(p.Members, all[i])
	}
	return nil
}

// addLastLines sets the last lines of the members at ascending positions, with one request for neighbours.
// It reports whether all requests have succeeded within lastLinesTimeout.
func (v *visit) addLastLines(p *arrayPage, positions []int) bool {
	var runs [][]wire.ArrayMember
	previous := 0
	for _, i := range positions {
		if p.Members[i].StartedAt == nil {
			continue
		}
		p.Members[i].LastLineMissing = true
		if n := len(runs) - 1; n >= 0 && i == previous+1 && len(runs[n]) < membersOnPage {
			runs[n] = p.Members[i-len(runs[n]) : i+1]
		} else {
			runs = append(runs, p.Members[i:i+1])
		}
		previous = i
	}
	ctx, cancel := context.WithTimeout(v.ctx, lastLinesTimeout)
	defer cancel()
	var readers []func() error
	for first := range lastLineRequests {
		readers = append(readers, func() error {
			for i := first; i < len(runs); i += lastLineRequests {
				if err := v.readLastLines(ctx, p, runs[i]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return inParallel(readers...) == nil
}

// readLastLines sets the last lines of neighbouring members.
func (v *visit) readLastLines(ctx context.Context, p *arrayPage, run []wire.ArrayMember) error {
	list, err := v.ArrayMembers(ctx, p.Array.ID, client.MembersOptions{Result: p.Result, Cursor: run[0].JobID, Limit: len(run), LastLines: true})
	if err != nil {
		return err
	}
	for _, read := range list.Members {
		if i := slices.IndexFunc(run, func(m wire.ArrayMember) bool { return m.JobID == read.JobID }); i >= 0 {
			run[i].LastLine, run[i].LastLineMissing = read.LastLine, read.LastLineMissing
		}
	}
	return nil
}
