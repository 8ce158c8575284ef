package web

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"rcd/wire"
)

const (
	// The size of the viewBox in job.html. The browser stretches it, so it contains no text.
	plotWidth, plotHeight = 1000, 200
	// maxLag is the time before the first reading and after the last one that is not shown as a gap. Hosts
	// read their GPUs every 5 s.
	maxLag = 15 * time.Second
	// maxTicks is the number of labels after 0 that fit below the narrowest chart.
	maxTicks = 3
)

// gpuChart is the use of one GPU over time. Utilisation and memory share the height: the top is 100 % and
// the size of the memory.
type gpuChart struct {
	Device string
	Now    *wire.GPUUse // nil unless the job runs

	Mean               *int    // utilisation in percent; nil: not measured
	Peak               *uint64 // nil: not measured
	MemorySize         uint64
	Area, Busy, Memory string // paths
	Gaps               []chartGap
	Ticks              []chartTick // nil: there is no history
	Summary            string      // the alternative to the picture
}

type chartGap struct{ X, Width int }

type chartTick struct {
	X    string // as a percentage
	Text string
}

// Name returns the name of the device on its host.
func (c gpuChart) Name() string { return c.Device[strings.IndexByte(c.Device, ':')+1:] }

// MemoryAxis returns the labels for the top and the middle.
func (c gpuChart) MemoryAxis() [2]string {
	label := func(n uint64) string {
		if n >= 10<<30 {
			return fmt.Sprintf("%.0f GiB", float64(n)/(1<<30))
		}
		return wire.MemoryText(n)
	}
	return [2]string{label(c.MemorySize), label(c.MemorySize / 2)}
}

// OfMemory returns a part of the memory, with the unit once if it is the same.
func (gpuChart) OfMemory(used, size uint64) string {
	whole := wire.MemoryText(size)
	return strings.TrimSuffix(wire.MemoryText(used), whole[strings.IndexByte(whole, ' '):]) + " of " + whole
}

func hostOfDevice(id string) string {
	host, _, _ := strings.Cut(id, ":")
	return host
}

// chartOf draws a series of a job that has run for length.
func chartOf(series wire.GPUSeries, step, length time.Duration) gpuChart {
	c := gpuChart{Device: series.Device, MemorySize: series.MemorySize}
	if len(series.Points) == 0 {
		return c
	}
	start := func(p wire.GPUPoint) time.Duration { return time.Duration(p.Seconds) * time.Second }
	length = max(length, start(series.Points[len(series.Points)-1])+time.Second)
	x := func(at time.Duration) int { return int(math.Round(plotWidth * min(float64(at)/float64(length), 1))) }

	var busy, memory curve
	var covered, missing time.Duration
	gap := func(to, least time.Duration) {
		if to-covered > least {
			c.Gaps, missing = append(c.Gaps, chartGap{x(covered), max(x(to)-x(covered), 1)}), missing+to-covered
		}
	}
	sum, count, lowest, highest := 0, 0, 100, 0
	for i, p := range series.Points {
		from, to := start(p), start(p)+step
		if i == 0 {
			gap(from, maxLag)
		} else {
			gap(from, 0)
		}
		covered = to
		if percent := p.Utilization; percent != nil {
			busy.add(x(from), x(to), float64(*percent)/100)
			sum, count, lowest, highest = sum+*percent, count+1, min(lowest, *percent), max(highest, *percent)
		}
		if used := p.MemoryUsed; used != nil && c.MemorySize > 0 {
			memory.add(x(from), x(to), float64(*used)/float64(c.MemorySize))
			if c.Peak == nil || *used > *c.Peak {
				c.Peak = used
			}
		}
	}
	gap(length, maxLag)
	c.Area, c.Busy, c.Memory, c.Ticks = busy.path(true), busy.path(false), memory.path(false), timeTicks(length)

	c.Summary = fmt.Sprintf("%s over %s.", c.Device, duration(length))
	if count > 0 {
		c.Mean = new((sum + count/2) / count)
		c.Summary += fmt.Sprintf(" Busy from %d to %d %%, mean %d %%.", lowest, highest, *c.Mean)
	}
	if c.Peak != nil {
		c.Summary += fmt.Sprintf(" Peak memory %s of %s.", wire.MemoryText(*c.Peak), wire.MemoryText(c.MemorySize))
	}
	if missing > 0 {
		c.Summary += fmt.Sprintf(" Not measured for %s.", duration(missing))
	}
	return c
}

// curve is a line with a break wherever a step has no value.
type curve struct{ runs [][]curveStep }

type curveStep struct{ from, to, y int }

// add appends a step, whose value is a part of the height.
func (c *curve) add(from, to int, part float64) {
	last := len(c.runs) - 1
	if last < 0 || c.runs[last][len(c.runs[last])-1].to != from {
		c.runs, last = append(c.runs, nil), last+1
	}
	c.runs[last] = append(c.runs[last], curveStep{from, to, int(math.Round(plotHeight * (1 - min(max(part, 0), 1))))})
}

// path returns the attribute d of a line through the middles of the steps, or of the area below it.
func (c *curve) path(area bool) string {
	var d strings.Builder
	for _, run := range c.runs {
		first, last := run[0], run[len(run)-1]
		fmt.Fprintf(&d, "M%d %d", first.from, first.y)
		for i, s := range run {
			if run[max(i-1, 0)].y != s.y || run[min(i+1, len(run)-1)].y != s.y {
				fmt.Fprintf(&d, " %d %d", (s.from+s.to)/2, s.y)
			}
		}
		fmt.Fprintf(&d, " %d %d", last.to, last.y)
		if area {
			fmt.Fprintf(&d, "V%dH%dZ", plotHeight, first.from)
		}
	}
	return d.String()
}

// timeTicks returns the labels of an axis of time, at round numbers of one unit.
func timeTicks(length time.Duration) []chartTick {
	unit, name, every := tickInterval(length)
	ticks := []chartTick{{"0%", "0"}}
	for n := every; time.Duration(n) <= length/unit; n += every {
		ticks = append(ticks, chartTick{strconv.FormatFloat(100*float64(n)*float64(unit)/float64(length), 'f', 1, 64) + "%", fmt.Sprintf("%d %s", n, name)})
	}
	return ticks
}

func tickInterval(length time.Duration) (unit time.Duration, name string, every int) {
	for _, u := range []struct {
		unit  time.Duration
		name  string
		every []int
	}{
		{time.Second, "s", []int{1, 2, 5, 10, 15, 30}},
		{time.Minute, "min", []int{1, 2, 5, 10, 15, 30}},
		{time.Hour, "h", []int{1, 2, 3, 6, 12}},
		{24 * time.Hour, "d", []int{1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 50_000}},
	} {
		for _, every = range u.every {
			if unit, name = u.unit, u.name; length/(time.Duration(every)*unit) <= maxTicks {
				return unit, name, every
			}
		}
	}
	return unit, name, every
}
