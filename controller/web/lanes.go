package web

import (
	"cmp"
	"fmt"
	"html/template"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// A timeline is never scaled, so that its text has the same size on every screen. Heights are in pixels,
// and positions in time are in percent of the width of the lanes.
const (
	laneHeight = 16 // also in style/20-overview.css
	lineHeight = 14 // of a label

	// With more than denseAbove devices on several hosts, lanes have denseHeight and no names. The
	// page of a host has them.
	denseAbove  = 96
	denseHeight = 4

	// narrowBar is the width below which a period is only part of a shape, without a link of its own: it would
	// be hard to hit. With more than maxLinks bars, only the widest have a link, so that the page stays fast.
	narrowBar = 0.5
	maxLinks  = 1500

	// Limits in characters for texts of users, which a timeline can repeat for each bar.
	maxName   = 40
	maxReason = 100
)

// periodOutside is a time in which a process without a lease uses a device. The API reports only the
// present, see markUsedOutside.
const periodOutside wire.PeriodKind = "outside"

// laneSizes are the least widths of the lanes, in pixels, for which labels are made. The stylesheet shows
// those with the class that fits the screen.
var laneSizes = []struct {
	class string
	width float64
}{{"xs", 180}, {"s", 295}, {"m", 560}, {"l", 1080}}

// drawing draws a timeline: a lane for each device, grouped by rack and host.
type drawing struct {
	strings.Builder
	t       *wire.Timeline
	me      string
	alerted []string
	dense   bool
	narrow  float64 // see narrowBar
	ticks   []time.Time
}

// hostLanes are the lanes of one host.
type hostLanes struct {
	name    string
	rack    string // heading before the host, or ""
	devices []wire.DeviceTimeline
	bars    []bar
}

// bar is a period on adjacent lanes of a host, such as a job with eight GPUs.
type bar struct {
	*wire.Period
	from, to    float64
	lane, lanes int // the first one, and their number
}

// markUsedOutside adds to the lanes of devices that they are used outside rc from now on.
func markUsedOutside(t *wire.Timeline, ids ...string) {
	for i := range t.Devices {
		if d := &t.Devices[i]; slices.Contains(ids, d.DeviceID) {
			d.Periods = append(d.Periods, wire.Period{Kind: periodOutside, Start: t.Now})
		}
	}
}

// lanes returns the timeline as HTML, with one SVG for each host. The colors are in the stylesheet.
// me is the viewing user. alerted lists the devices and hosts whose outage an alert already
// explains, so their captions omit the cause.
func lanes(t *wire.Timeline, me string, alerted ...string) template.HTML {
	if len(t.Devices) == 0 {
		return `<p class="muted">There are no devices to show.</p>`
	}
	d := &drawing{t: t, me: me, alerted: alerted, narrow: narrowBar, ticks: ticksOf(t)}
	hosts := d.hosts()
	d.dense = len(hosts) > 1 && len(t.Devices) > denseAbove
	var widths []float64
	for _, h := range hosts {
		for _, b := range h.bars {
			widths = append(widths, b.to-b.from)
		}
	}
	if len(widths) > maxLinks {
		slices.Sort(widths)
		d.narrow = max(d.narrow, widths[len(widths)-maxLinks-1]+0.01)
	}
	class := "lanes"
	if d.dense {
		class += " dense"
	}
	fmt.Fprintf(d, `<div class="%s" role="group" aria-label="Use of %s from %s to %s">`, class,
		textfmt.Count(len(t.Devices), "device"), t.From.Format("2 Jan 15:04 MST"), t.To.Format("2 Jan 15:04 MST"))
	d.axis()
	for i := range hosts {
		d.host(&hosts[i])
	}
	d.WriteString(`</div>`)
	return template.HTML(d.String())
}

// hosts groups the lanes. gpu10 follows gpu9.
func (d *drawing) hosts() (hosts []hostLanes) {
	devices, racks := lanesByRack(d.t.Devices)
	for i, lane := range devices {
		name, _ := model.SplitDeviceID(lane.DeviceID)
		if len(hosts) == 0 || hosts[len(hosts)-1].name != name {
			hosts = append(hosts, hostLanes{name: name, rack: racks[i]})
		}
		last := &hosts[len(hosts)-1]
		last.devices = append(last.devices, lane)
	}
	for i := range hosts {
		slices.SortFunc(hosts[i].devices, func(a, b wire.DeviceTimeline) int { return compareDevices(a.DeviceID, b.DeviceID) })
		hosts[i].bars = d.bars(hosts[i].devices)
	}
	return hosts
}

// bars joins equal periods of adjacent lanes. Times out of service are first, because a job that continues
// is drawn over them. What has no end reaches the edge: its device is not free after now.
func (d *drawing) bars(devices []wire.DeviceTimeline) (bars []bar) {
	type key struct {
		kind        wire.PeriodKind
		job, reason string
		from, to    float64
	}
	last := map[key]int{}
	for lane, device := range devices {
		for i := range device.Periods {
			p := &device.Periods[i]
			k := key{p.Kind, p.JobID, p.Reason, d.at(p.Start), 100}
			if p.End != nil {
				k.to = d.at(*p.End)
			}
			if at, ok := last[k]; ok && bars[at].lane+bars[at].lanes == lane {
				bars[at].lanes++
				continue
			}
			last[k] = len(bars)
			bars = append(bars, bar{p, k.from, k.to, lane, 1})
		}
	}
	slices.SortStableFunc(bars, func(a, b bar) int { return min(len(a.JobID), 1) - min(len(b.JobID), 1) })
	return bars
}

// at returns the position of a time, within the lanes.
func (d *drawing) at(t time.Time) float64 {
	return min(max(100*t.Sub(d.t.From).Seconds()/max(d.t.To.Sub(d.t.From).Seconds(), 1), 0), 100)
}

// ticksOf returns about eight times at round minutes, hours or days.
func ticksOf(t *wire.Timeline) (ticks []time.Time) {
	step := 24 * time.Hour
	for _, minutes := range []time.Duration{1, 2, 5, 10, 30, 60, 2 * 60, 3 * 60, 4 * 60, 6 * 60, 12 * 60} {
		if t.To.Sub(t.From)/(minutes*time.Minute) <= 9 {
			step = minutes * time.Minute
			break
		}
	}
	for at := t.From.Truncate(step).Add(step); at.Before(t.To); at = at.Add(step) {
		ticks = append(ticks, at)
	}
	return ticks
}

// axis draws "now", and for each size the times that have room.
func (d *drawing) axis() {
	const room = 40 // pixels for a time of day
	now := d.at(d.t.Now)
	classes := make([]string, len(d.ticks))
	for _, size := range laneSizes {
		last, apart := math.Inf(-1), 100*room/size.width
		for i, tick := range d.ticks {
			if x := d.at(tick); x-last >= apart && math.Abs(x-now) >= 0.85*apart && 100-x >= apart/2 {
				classes[i], last = classes[i]+" "+size.class, x
			}
		}
	}
	d.WriteString(`<div class="axis"><div class="plot"><svg height="18" aria-hidden="true">` +
		`<defs><pattern id="hatch" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><path d="M3 0V6"/></pattern></defs>`)
	for i, tick := range d.ticks {
		fmt.Fprintf(d, `<text class="sized%s" x="%.2f%%" y="12" data-time="%d">%s</text>`, classes[i], d.at(tick), tick.Unix(), tick.UTC().Format("15:04"))
	}
	fmt.Fprintf(d, `<text class="present" x="%.2f%%" y="12">now</text></svg></div></div>`, now)
}

// host draws the name of a host, the names of its devices, and their lanes.
func (d *drawing) host(h *hostLanes) {
	if h.rack != "" {
		fmt.Fprintf(d, `<div class="rack"><a href="%s">%s</a></div>`, escaped(rackLink(h.devices[0].Rack)), escaped(h.rack))
	}
	fmt.Fprintf(d, `<div class="host"><a href="%s">%s</a>`, escaped(pathOf("hosts", h.name)), escaped(h.name))
	height := laneHeight
	if d.dense {
		height = max(denseHeight, laneHeight/len(h.devices))
	} else {
		d.outages(h)
		d.WriteString(`</div><div class="names">`)
		for _, lane := range h.devices {
			_, name := model.SplitDeviceID(lane.DeviceID)
			fmt.Fprintf(d, `<a href="%s">%s</a>`, escaped(pathOf("devices", lane.DeviceID)), escaped(name))
		}
	}
	total := height * len(h.devices)
	fmt.Fprintf(d, `</div><div class="plot"><svg height="%d">`, total)
	if d.dense {
		d.rect("lane", 0, 100, 0, total)
	} else {
		for i := range h.devices {
			d.rect("lane", 0, 100, i*height, height)
		}
		for _, tick := range d.ticks {
			fmt.Fprintf(d, `<line class="grid" x1="%.2f%%" x2="%.2[1]f%%" y2="100%%"/>`, d.at(tick))
		}
	}
	d.narrowBars(h, height)
	for _, b := range h.bars {
		if b.to-b.from >= d.narrow {
			d.bar(b, b.lane*height, b.lanes*height)
		}
	}
	fmt.Fprintf(d, `<line class="now" x1="%.2f%%" x2="%.2[1]f%%" y2="100%%"/></svg></div>`, d.at(d.t.Now))
}

// outages writes which devices of a host get no new jobs, and why. Jobs can hide that in the lanes.
// A period can be a fault or a drain, so the text must fit both.
func (d *drawing) outages(h *hostLanes) {
	const mostReasons = 3
	names := map[string][]string{}
	for _, lane := range h.devices {
		hasAlert := slices.Contains(d.alerted, lane.DeviceID) || slices.Contains(d.alerted, h.name)
		for _, p := range lane.Periods {
			if p.Kind == wire.PeriodOut && p.End == nil {
				_, name := model.SplitDeviceID(lane.DeviceID)
				reason := p.Reason
				if hasAlert {
					reason = "see the alerts"
				}
				names[reason] = append(names[reason], name)
			}
		}
	}
	for i, reason := range slices.Sorted(maps.Keys(names)) {
		if i == mostReasons {
			fmt.Fprintf(d, ` <span>and %s</span>`, textfmt.Count(len(names)-i, "other reason"))
			break
		}
		fmt.Fprintf(d, ` <span>no new jobs on %s: %s</span>`, escaped(textfmt.DeviceRanges(names[reason])), escaped(reasonOf(reason)))
	}
}

func (d *drawing) rect(class string, from, to float64, y, height int) {
	fmt.Fprintf(d, `<rect class="%s" x="%.2f%%" y="%d" width="%.2f%%" height="%d"/>`, class, from, y, to-from, height)
}

// part is the part of a bar before or after now.
type part struct {
	class    string
	from, to float64
}

// parts returns one or two parts. What a job may use after now is pale.
func (d *drawing) parts(b bar) []part {
	class, now := "bar", d.at(d.t.Now)
	switch {
	case b.Kind == wire.PeriodOut:
		return []part{{"out", b.from, b.to}}
	case b.Kind == wire.PeriodExpected && b.Preemptible:
		return []part{{"bar expected background", b.from, b.to}}
	case b.Kind == wire.PeriodExpected, b.Kind == periodOutside:
		return []part{{"bar " + string(b.Kind), b.from, b.to}}
	case b.Kind == wire.PeriodHold:
		class = "bar hold"
	case b.Preemptible:
		class = "bar background"
	case b.Submitter == d.me && d.me != "":
		class = "bar mine"
	}
	if b.to <= now {
		return []part{{class, b.from, b.to}}
	}
	now = max(now, b.from)
	return []part{{class, b.from, now}, {class + " rest", now, b.to}}
}

// narrowBars draws the bars without a link. Those of one class are one shape, in thousandths of the width.
func (d *drawing) narrowBars(h *hostLanes, height int) {
	type row struct{ lane, lanes int }
	shapes := map[string]map[row][][2]int{}
	for _, b := range h.bars {
		if b.to-b.from >= d.narrow {
			continue
		}
		for _, p := range d.parts(b) {
			if shapes[p.class] == nil {
				shapes[p.class] = map[row][][2]int{}
			}
			from, at := int(10*p.from), row{b.lane, b.lanes}
			to, list := max(int(10*p.to), from+1), shapes[p.class][at]
			if n := len(list); n > 0 && from >= list[n-1][0] && from <= list[n-1][1] {
				list[n-1][1] = max(list[n-1][1], to)
			} else {
				shapes[p.class][at] = append(list, [2]int{from, to})
			}
		}
	}
	if len(shapes) == 0 {
		return
	}
	fmt.Fprintf(d, `<svg viewBox="0 0 1000 %d" preserveAspectRatio="none">`, height*len(h.devices))
	for _, class := range slices.Backward(slices.Sorted(maps.Keys(shapes))) { // "out" is first
		fmt.Fprintf(d, `<path class="%s" d="`, class)
		for _, at := range slices.SortedFunc(maps.Keys(shapes[class]), func(a, b row) int { return cmp.Or(a.lane-b.lane, a.lanes-b.lanes) }) {
			for _, x := range shapes[class][at] {
				fmt.Fprintf(d, "M%d %dH%dv%dH%[1]dz", x[0], at.lane*height+1, x[1], at.lanes*height-1)
			}
		}
		d.WriteString(`"/>`)
	}
	d.WriteString(`</svg>`)
}

// bar draws one bar with a link, a description and a label.
func (d *drawing) bar(b bar, y, height int) {
	end := `</g>`
	if b.JobID == "" {
		d.WriteString(`<g>`)
	} else {
		end = `</a>`
		fmt.Fprintf(d, `<a href="%s">`, escaped(pathOf("jobs", b.JobID)))
	}
	fmt.Fprintf(d, `<title>%s</title>`, escaped(describe(b.Period, d.t.Now)))
	parts := d.parts(b)
	for _, p := range parts {
		d.rect(p.class, p.from, p.to, y, height)
	}
	if b.Code == model.EndPreempted.String() || b.PreemptedFor != "" && b.to < 100 {
		fmt.Fprintf(d, `<line class="preempted" x1="%.2f%%" x2="%.2[1]f%%" y1="%d" y2="%d"/>`, b.to, y+1, y+height-1)
	}
	if b.Kind != wire.PeriodOut && height >= laneHeight {
		d.labels(b.Period, parts, y, height)
	}
	d.WriteString(end)
}

// labels writes who uses a bar and for what, once for all sizes at which the same text fits. A label is on
// one side of now, because the colours differ.
func (d *drawing) labels(p *wire.Period, parts []part, y, height int) {
	type label struct {
		on   part
		line int
		text string
	}
	var all []label
	classes := map[label]string{}
	who, what := textfmt.Line(textfmt.Chars(p.Submitter, maxName)), textfmt.Line(purposeOf(p))
	if p.Kind == periodOutside {
		who = "used outside rc"
	}
	// With less room than for least, the bar has only the user.
	texts, least := []string{who, what}, ""
	if what != "" && height < 2*laneHeight {
		texts, least = []string{who + " · " + what, ""}, who+" · "+textfmt.Chars(what, 9)
	}
	widest := max(textWidth(texts[0]), textWidth(texts[1]))
	for _, size := range laneSizes {
		room := func(on part) float64 { return (on.to-on.from)*size.width/100 - 8 }
		add := func(on part, line int, text string) {
			if text == "" {
				return
			}
			l := label{on, line, text}
			if classes[l] == "" {
				all = append(all, l)
			}
			classes[l] += " " + size.class
		}
		on, rest := parts[0], parts[len(parts)-1]
		if room(rest) > room(on) && widest > room(on) {
			on = rest
		}
		if textWidth(least) > room(on) {
			add(on, 0, fit(who, room(on)))
		} else {
			for i, text := range texts {
				add(on, i, fit(text, room(on)))
			}
		}
		if note := "no time limit"; p.End == nil && on != rest && textWidth(note) <= room(rest) {
			add(rest, 0, note)
		}
	}
	for _, l := range all {
		fmt.Fprintf(d, `<text class="in%s sized%s" x="%.2f%%" dx="5" y="%d">%s</text>`,
			strings.TrimPrefix(l.on.class, "bar"), classes[l], l.on.from, y+12+l.line*lineHeight, template.HTMLEscapeString(l.text))
	}
}

// nounOf returns "hold" or "job".
func nounOf(p *wire.Period) string {
	if p.Kind == wire.PeriodHold {
		return "hold"
	}
	return "job"
}

// ownersJob names the job of a period, as in "ann's job j-17".
func ownersJob(p *wire.Period) string {
	return textfmt.Chars(p.Submitter, maxName) + "'s " + nounOf(p) + " " + p.JobID
}

// purposeOf returns the reason of a hold, or the name of a job or its array; "" if there is none.
func purposeOf(p *wire.Period) string {
	return textfmt.Chars(cmp.Or(p.Reason, p.Name, p.Array), maxReason)
}

func reasonOf(reason string) string {
	return textfmt.Chars(cmp.Or(reason, "no reason given"), maxReason)
}

// describe returns a period in words.
func describe(p *wire.Period, now time.Time) string {
	const clock = "15:04 MST"
	switch {
	case p.Kind == periodOutside:
		return "used outside rc; jobs run here only if no other device is free"
	case p.Kind == wire.PeriodOut && p.End == nil:
		return "no new jobs since " + p.Start.Format(clock) + ": " + reasonOf(p.Reason)
	case p.Kind == wire.PeriodOut:
		return "no new jobs for " + duration(p.End.Sub(p.Start)) + ": " + reasonOf(p.Reason)
	}
	text := ownersJob(p)
	if what := purposeOf(p); what != "" {
		text += " (" + what + ")"
	}
	if p.Preemptible && p.Code != model.EndPreempted.String() {
		text += ", preemptible"
	}
	switch {
	case p.Kind == wire.PeriodExpected && p.PreemptedFor != "" && p.End != nil:
		return text + ", expected to start by " + p.Start.Format(clock) + ", and to be preempted for " + p.PreemptedFor + " by " + p.End.Format(clock)
	case p.Kind == wire.PeriodExpected:
		return text + ", expected to start by " + p.Start.Format(clock)
	case p.End == nil:
		return text + ", running for " + duration(now.Sub(p.Start)) + ", no time limit"
	case p.PreemptedFor != "":
		return text + ", running for " + duration(now.Sub(p.Start)) + ", preempted for " + p.PreemptedFor + " by " + p.End.Format(clock)
	case p.Attempt != 0:
		text += fmt.Sprintf(", attempt %d: %s", p.Attempt, textfmt.Chars(p.Message, maxReason))
	case p.End.After(now):
		return text + ", running for " + duration(now.Sub(p.Start)) + ", ends by " + p.End.Format(clock)
	case p.State == model.JobSucceeded.String() && p.Message != "": // it may have been cut short
		text += ", " + textfmt.Chars(p.Message, maxReason)
	case p.State != "":
		text += ", " + p.StateWord()
	}
	return text + ", took " + duration(p.End.Sub(p.Start))
}

// textWidth estimates the width of a label in pixels. The figures are rounded up from DejaVu Sans at 11
// pixels, which is wider than the fonts of other systems.
func textWidth(text string) (width float64) {
	for _, r := range text {
		switch {
		case strings.ContainsRune("fijlrtI .,:;'-/()·", r):
			width += 4.5
		case r > 0x2ff:
			width += 14
		case strings.ContainsRune("mwMW@%#&+<=>^~", r), r > 0x7f:
			width += 11
		case r >= 'A' && r <= 'Z':
			width += 8.7
		default:
			width += 7
		}
	}
	return width
}

// fit returns the part of a text that fits into a width, or "" if that is too short to be useful.
func fit(text string, width float64) string {
	if textWidth(text) <= width {
		return text
	}
	width -= 11 // the ellipsis
	letters := []rune(text)
	n := 0
	for ; n < len(letters); n++ {
		if width -= textWidth(string(letters[n])); width < 0 {
			break
		}
	}
	if n < 4 {
		return ""
	}
	return strings.TrimRight(string(letters[:n]), " ") + "…"
}
