package main

import (
	_ "embed"
	"fmt"
	"html"
	"html/template"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"rcd/controller/web"
	"rcd/jepsen/history"
)

//go:embed report.html
var reportPage string

var reportTemplate = template.Must(template.New("").Funcs(template.FuncMap{
	"add":  func(a, b int) int { return a + b },
	"time": func(d time.Duration) string { return fmt.Sprintf("%.3f s", d.Seconds()) },
}).Parse(reportPage))

// writeReport writes a page about a run.
func writeReport(path string, h *history.History, found []history.Violation) error {
	type zoom struct {
		history.Violation
		Picture template.HTML
	}
	var violations []zoom
	for _, v := range found {
		violations = append(violations, zoom{v, drawSteps(v.Steps)})
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return reportTemplate.Execute(file, map[string]any{
		"Style": template.CSS(web.Stylesheet()), "History": h, "Violations": violations, "Faults": faultsByKind(h),
		"Lanes": drawRun(h), "Outages": describeOutages(h), "Length": h.Length.Round(time.Second),
		"Operations": len(h.Submits) + len(h.Reads) + len(h.Outputs), "Waits": waitRows(h), "Overloads": overloadRows(h),
	})
}

// describeOutages returns how often and how long no controller responded.
func describeOutages(h *history.History) string {
	outages := h.Outages()
	if len(outages) == 0 {
		return "no outage of more than 1 s"
	}
	return fmt.Sprintf("outages of more than 1 s: %d; longest: %v", len(outages), outages[0])
}

// faultsByKind returns the number of faults with each name.
func faultsByKind(h *history.History) map[string]int {
	kinds := map[string]int{}
	for _, f := range h.Faults {
		kinds[f.Name]++
	}
	return kinds
}

// Sizes of the drawings in their own units. A browser scales them to the width of the page.
const (
	labels, width, laneHeight, barHeight = 110, 1190, 17, 12

	rightMargin = 24 // for half of the last label of the time axis
)

// picture is a drawing with lanes over time.
type picture struct {
	strings.Builder
	from, to time.Duration
	y        int
	last     map[string][2]float64 // left and right edge of the last bar of each class in the lane
}

func (p *picture) x(t time.Duration) float64 {
	share := float64(t-p.from) / float64(max(p.to-p.from, 1))
	return labels + width*min(max(share, 0), 1)
}

// lane begins the next lane.
func (p *picture) lane(name string) {
	p.y += laneHeight
	p.last = map[string][2]float64{}
	fmt.Fprintf(p, `<text x="%d" y="%d" text-anchor="end">%s</text><rect class="lane" x="%d" y="%d" width="%d" height="%d"/>`,
		labels-8, p.y+10, html.EscapeString(name), labels, p.y, width, barHeight)
}

// bar draws a period in the current lane, unless the previous bar covers it. So the size of the
// drawing does not grow with the length of the run.
func (p *picture) bar(class string, from, to time.Duration, title string) {
	x := p.x(from)
	if last := p.last[class]; x >= last[0] && p.x(to) <= last[1] {
		return
	}
	p.last[class] = [2]float64{x, max(p.x(to), x+1)}
	fmt.Fprintf(p, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="%d"><title>%s</title></rect>`,
		class, x, p.y, max(p.x(to)-x, 1), barHeight, html.EscapeString(title))
}

// end returns the drawing with a time axis. under is drawn below the lanes.
func (p *picture) end(under string) template.HTML {
	height := p.y + laneHeight
	var axis strings.Builder
	step := time.Millisecond
	for _, s := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 5 * time.Minute, 10 * time.Minute} {
		if (p.to-p.from)/step > 14 {
			step = s
		}
	}
	for t := p.from.Truncate(step) + step; t < p.to; t += step {
		fmt.Fprintf(&axis, `<line class="grid" x1="%.1f" x2="%[1]f" y1="14" y2="%d"/><text x="%[1]f" y="10" text-anchor="middle">%[3]v</text>`, p.x(t), height, t)
	}
	return template.HTML(fmt.Sprintf(`<svg viewBox="0 0 %d %d" role="img"><defs><pattern id="hatch" width="7" height="7" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><path d="M0 0V7"/></pattern></defs>%s%s%s</svg>`,
		labels+width+rightMargin, height, under, axis.String(), p.String()))
}

// drawRun draws the outages, the controllers with their faults, the devices with their leases, and the clients with their submits.
func drawRun(h *history.History) template.HTML {
	p := &picture{to: h.Length, y: 2}
	p.lane("outages")
	for _, o := range h.Outages() {
		p.bar("outage", o.Start, o.Start+o.Length, o.String())
	}
	for _, n := range h.Nodes {
		p.lane(withRack(h, n))
		faultsOn(p, h, n)
	}
	host := ""
	for _, d := range h.Devices {
		name, _, _ := strings.Cut(d, ":")
		if name != host {
			host = name
			p.lane(withRack(h, host))
			faultsOn(p, h, host)
		}
		p.lane(d)
		for _, u := range leases(h, d) {
			p.bar("bar", u.From, u.To, u.Text)
		}
	}
	clients := map[int][]history.Submit{}
	for _, s := range h.Submits {
		clients[s.Client] = append(clients[s.Client], s)
	}
	for _, c := range slices.Sorted(maps.Keys(clients)) {
		p.lane(fmt.Sprintf("client %d", c))
		for _, s := range clients[c] {
			class, end, text := "bar mine", s.Return, s.Kind+" "+s.Mark+" "+strings.Join(s.IDs, ", ")
			if end == 0 {
				class, end, text = "bar expected", s.Call+time.Second, text+" (the outcome is unknown)"
			}
			p.bar(class, s.Call, end, text)
		}
	}
	var shades strings.Builder
	for _, f := range h.Faults {
		x := p.x(f.Start)
		fmt.Fprintf(&shades, `<rect class="shade" x="%.1f" y="14" width="%.1f" height="%d"/>`, x, max(p.x(f.End)-x, 1), p.y+laneHeight-14)
	}
	return p.end(shades.String())
}

// withRack returns the name of a controller or a host, and its rack if it has one.
func withRack(h *history.History, name string) string {
	if rack := h.Racks[name]; rack != "" {
		return name + " in " + rack
	}
	return name
}

// faultsOn draws the faults of a controller or a host. Those of a link, of a rack or of everything are drawn on all.
func faultsOn(p *picture, h *history.History, on string) {
	for _, f := range h.Faults {
		if h.Affects(f, on) || f.Target == "" && slices.Contains(h.Nodes, on) || slices.Contains(strings.Split(f.Target, "-"), on) {
			p.bar("out", f.Start, f.End, f.Name+" "+f.Target)
		}
	}
}

// leases returns the periods in which responses contained a lease of a device.
func leases(h *history.History, device string) (periods []history.Step) {
	last := map[uint64]int{}
	for _, r := range h.Reads {
		for _, d := range r.Devices {
			if d.ID != device || d.Lease == 0 {
				continue
			}
			i, ok := last[d.Lease]
			if !ok {
				i = len(periods)
				last[d.Lease] = i
				periods = append(periods, history.Step{From: r.Call, To: r.Return, Text: fmt.Sprintf("%s, l-%d", d.Job, d.Lease)})
			}
			periods[i].From, periods[i].To = min(periods[i].From, r.Call), max(periods[i].To, r.Return)
		}
	}
	return periods
}

// drawSteps draws the steps of a violation.
func drawSteps(steps []history.Step) template.HTML {
	if len(steps) < 2 {
		return ""
	}
	p := &picture{from: steps[0].From, y: 2}
	for _, s := range steps {
		if s.To < time.Duration(1<<62) {
			p.to = max(p.to, s.To)
		}
		p.to = max(p.to, s.From)
	}
	margin := max((p.to-p.from)/20, time.Millisecond)
	p.from, p.to = p.from-margin, p.to+margin
	for i, s := range steps {
		p.lane(fmt.Sprint(i + 1))
		end := s.To
		if end == 0 {
			end = p.to
		}
		p.bar("bar mine", s.From, end, s.Text)
	}
	return p.end("")
}
