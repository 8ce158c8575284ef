package web

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"rcd/internal/textfmt"
	"rcd/wire"
)

// Sizes of the drawing of a timeline, in its own units. The browser scales it to the width of the page.
const (
	labelWidth  = 96   // names of hosts and devices
	hostWidth   = 60   // the part of it for a host
	lanesWidth  = 1200 // the time
	laneHeight  = 15
	barHeight   = 12
	hostSpacing = 15
	rackHeight  = 20
	axisHeight  = 26

	// narrowBar is the width below which a period is only part of a shape, without a link of its own: it would
	// be hard to hit. With more than maxLinks periods, only the widest have a link, so that the page stays fast.
	narrowBar   = 6
	maxLinks    = 3000
	letterWidth = 6.2
)

// drawing draws a timeline: a lane for each device, grouped by rack and host.
type drawing struct {
	strings.Builder
	t      *wire.Timeline
	me     string
	scale  float64 // units per second
	narrow float64 // see narrowBar
}

// limitLinks sets the width from which on a period has a link.
func (d *drawing) limitLinks() {
	var widths []float64
	for i := range d.t.Devices {
		for _, p := range d.t.Devices[i].Periods {
			end := d.t.Now
			if p.End != nil {
				end = *p.End
			}
			widths = append(widths, d.at(end)-d.at(p.Start))
		}
	}
	if d.narrow = narrowBar; len(widths) > maxLinks {
		slices.Sort(widths)
		d.narrow = max(d.narrow, widths[len(widths)-maxLinks]+1)
	}
}

// lanes returns the timeline as SVG. The colours are in the stylesheet. me is the person who looks at it.
func lanes(t *wire.Timeline, me string) template.HTML {
	d := &drawing{t: t, me: me, scale: lanesWidth / max(t.To.Sub(t.From).Seconds(), 1)}
	d.limitLinks()
	devices, racks := lanesByRack(t.Devices)
	height := axisHeight + len(racks)*rackHeight
	host := ""
	for _, lane := range devices {
		if name, _, _ := strings.Cut(lane.DeviceID, ":"); name != host {
			if host != "" {
				height += hostSpacing
			}
			height += nameLine(name)
			host = name
		}
		height += laneHeight
	}
	fmt.Fprintf(d, `<svg viewBox="0 0 %d %d" role="group" aria-label="Use of %s from %s to %s">`, labelWidth+lanesWidth+4, height+8,
		textfmt.Count(len(t.Devices), "device"), t.From.Format("2 Jan 15:04 MST"), t.To.Format("2 Jan 15:04 MST"))
	d.WriteString(`<defs><pattern id="hatch" width="7" height="7" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><path d="M0 0V7"/></pattern></defs>`)
	d.axis(height)
	var names strings.Builder // drawn last, because they stay in view on a narrow screen
	y, host := axisHeight, ""
	for i := range devices {
		id := devices[i].DeviceID
		name, device, _ := strings.Cut(id, ":")
		if name != host {
			if host != "" {
				y += hostSpacing
			}
			if title, first := racks[i]; first {
				fmt.Fprintf(&names, `<a href="%s"><text class="rack" x="0" y="%d">%s</text></a>`, escaped(rackLink(devices[i].Rack)), y+11, escaped(fit(title, lanesWidth/4)))
				y += rackHeight
			}
			host = name
			fmt.Fprintf(&names, `<a href="%s"><text class="host" x="0" y="%d">%s</text></a>`, escaped(pathOf("hosts", name)), y+10, escaped(fit(name, lanesWidth/4)))
			y += nameLine(name)
		}
		fmt.Fprintf(&names, `<a href="%s"><text x="%d" y="%d" text-anchor="end">%s</text></a>`, escaped(pathOf("devices", id)), labelWidth-8, y+10, escaped(fit(device, 50)))
		fmt.Fprintf(d, `<rect class="lane" x="%d" y="%d" width="%d" height="%d"/>`, labelWidth, y, lanesWidth, barHeight)
		d.lane(devices[i].Periods, y)
		y += laneHeight
	}
	fmt.Fprintf(d, `<line class="now" x1="%.1f" x2="%[1]f" y1="14" y2="%d"/>`, d.at(t.Now), height)
	fmt.Fprintf(d, `<g class="names"><rect width="%d" height="%d"/>%s</g></svg>`, labelWidth-4, height, &names)
	return template.HTML(d.String())
}

// nameLine returns the height of the line for the name of a host: 0 if it fits beside its first device.
func nameLine(host string) int {
	if fit(host, hostWidth) == host {
		return 0
	}
	return laneHeight
}

// axis draws about eight lines at full hours or days.
func (d *drawing) axis(height int) {
	step := 12 * time.Hour
	for _, s := range []time.Duration{time.Hour, 2 * time.Hour, 3 * time.Hour, 4 * time.Hour, 6 * time.Hour} {
		if d.t.To.Sub(d.t.From)/s <= 9 {
			step = s
			break
		}
	}
	for at := d.t.From.Truncate(step).Add(step); at.Before(d.t.To); at = at.Add(step) {
		x := d.at(at)
		anchor := "middle"
		if x > labelWidth+lanesWidth-15 {
			anchor = "end"
		}
		fmt.Fprintf(d, `<line class="grid" x1="%.1f" x2="%[1]f" y1="16" y2="%d"/><text x="%.1f" y="11" text-anchor="%s" data-time="%d">%s</text>`,
			x, height, x, anchor, at.Unix(), at.UTC().Format("15:04"))
	}
}

// at returns the position of a time, within the lanes.
func (d *drawing) at(t time.Time) float64 {
	return labelWidth + min(max(t.Sub(d.t.From).Seconds()*d.scale, 0), lanesWidth)
}

// lane draws the periods of one device. Narrow ones next to each other become one shape.
func (d *drawing) lane(periods []wire.Period, y int) {
	narrow := map[string][][2]float64{}
	for i := range periods {
		p := &periods[i]
		end := d.t.Now
		if p.End != nil {
			end = *p.End
		}
		from, to := d.at(p.Start), d.at(end)
		kind := d.class(p)
		if to-from >= d.narrow {
			d.bar(p, kind, from, to, y)
			continue
		}
		list := narrow[kind]
		to = max(to, from+1)
		if n := len(list); n > 0 && from <= list[n-1][1]+1 {
			list[n-1][1] = max(list[n-1][1], to)
		} else {
			list = append(list, [2]float64{from, to})
		}
		narrow[kind] = list
	}
	kinds := make([]string, 0, len(narrow))
	for kind := range narrow {
		kinds = append(kinds, kind)
	}
	slices.Sort(kinds)
	for _, kind := range kinds {
		fmt.Fprintf(d, `<path class="%s" d="`, kind)
		for _, part := range narrow[kind] {
			fmt.Fprintf(d, "M%.1f %dh%.1fv%dh-%.1fz", part[0], y, part[1]-part[0], barHeight, part[1]-part[0])
		}
		d.WriteString(`"/>`)
	}
}

func (d *drawing) class(p *wire.Period) string {
	switch {
	case p.Kind == wire.PeriodOut:
		return "out"
	case p.Kind == wire.PeriodExpected:
		return "bar expected"
	case p.Submitter == d.me && d.me != "":
		return "bar mine"
	case p.Kind == wire.PeriodHold:
		return "bar hold"
	}
	return "bar"
}

// bar draws one period with a link and a description. What is after now is pale.
func (d *drawing) bar(p *wire.Period, kind string, from, to float64, y int) {
	text := describe(p, d.t.Now)
	if p.JobID != "" {
		fmt.Fprintf(d, `<a href="%s">`, escaped(pathOf("jobs", p.JobID)))
	} else {
		d.WriteString(`<g>`)
	}
	fmt.Fprintf(d, `<title>%s</title>`, escaped(text))
	rect := func(class string, from, to float64) {
		fmt.Fprintf(d, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="%d"/>`, class, from, y, max(to-from-1, 1), barHeight)
	}
	now := d.at(d.t.Now)
	switch {
	case p.Kind == wire.PeriodExpected || to <= now:
		rect(kind, from, to)
	case from >= now:
		rect(kind+" rest", from, to)
	default:
		rect(kind, from, now)
		rect(kind+" rest", now, to)
	}
	// The name is on one side of now, because the colours differ.
	class, solid, pale := "in", min(to, now)-from, to-max(from, now)
	if p.Kind != wire.PeriodExpected && (solid >= pale || fit(p.Submitter, solid-10) == p.Submitter) {
		class, to = class+strings.TrimPrefix(kind, "bar"), from+solid
	} else {
		from = to - pale
	}
	if name := fit(p.Submitter, to-from-10); name != "" {
		fmt.Fprintf(d, `<text class="%s" x="%.1f" y="%d">%s</text>`, class, from+5, y+10, escaped(name))
	}
	if p.JobID != "" {
		d.WriteString(`</a>`)
	} else {
		d.WriteString(`</g>`)
	}
}

// describe returns a period in words.
func describe(p *wire.Period, now time.Time) string {
	switch {
	case p.Kind == wire.PeriodOut:
		text := "out of the pool since " + p.Start.Format("15:04 MST")
		if p.End != nil {
			text = "out of the pool for " + duration(p.End.Sub(p.Start))
		}
		return text + ": " + cmp.Or(p.Reason, "no reason given")
	case p.Kind == wire.PeriodExpected:
		return fmt.Sprintf("%s of %s, expected to start by %s", p.JobID, p.Submitter, p.Start.Format("15:04 MST"))
	}
	text := fmt.Sprintf("%s of %s", p.JobID, p.Submitter)
	if p.Reason != "" {
		text += " (" + p.Reason + ")"
	}
	if p.End != nil && !p.End.After(now) {
		return text + ", took " + duration(p.End.Sub(p.Start))
	}
	text += ", for " + duration(now.Sub(p.Start))
	if p.End != nil {
		text += ", ends by " + p.End.Format("15:04 MST")
	}
	return text
}

// fit returns the part of a text that fits into a width, or "" if that is too short to be useful.
func fit(text string, width float64) string {
	letters := []rune(text)
	room := int(width / letterWidth)
	switch {
	case len(letters) <= room:
		return text
	case room < 4:
		return ""
	}
	return textfmt.Chars(text, room)
}
