package web

import (
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"

	"rcd/wire"
)

// Sizes of the chart of days. It has no view box, so that its text has the same size on every screen: heights are in
// pixels, and widths in percent.
const (
	daysTop     = 8
	daysHeight  = 160
	widestDay   = 6
	dayColours  = 5 // users or hosts with a colour of their own
	maxDayNames = 8 // a narrow screen shows every second one
)

// days draws the device time of each day as a bar, with a part for each of the first users or hosts.
func days(u *wire.Usage) template.HTML {
	n := 0
	for _, row := range u.Rows {
		n = max(n, len(row.DailySeconds))
	}
	if n == 0 {
		return ""
	}
	totals := make([]int64, n)
	for _, row := range u.Rows {
		for i, s := range row.DailySeconds {
			totals[i] += s
		}
	}
	tick, ticks := scaleOf(float64(slices.Max(totals)) / 3600)
	var out strings.Builder
	fmt.Fprintf(&out, `<svg class="days" height="%d" role="img" aria-label="Device hours per day">`, daysTop+daysHeight+22)
	for i := range ticks + 1 {
		y := daysTop + daysHeight - daysHeight*i/ticks
		fmt.Fprintf(&out, `<line x2="100%%" y1="%d" y2="%[1]d"/><text class="scale" x="-8" y="%d">%.10g h</text>`, y, y+4, tick*float64(i))
	}
	step, every := 100/float64(n), (n+maxDayNames-1)/maxDayNames
	width := min(0.8*step, widestDay)
	for i, total := range totals {
		middle, y := (float64(i)+0.5)*step, float64(daysTop+daysHeight)
		day := u.From.UTC().AddDate(0, 0, i).Format("2 Jan")
		fmt.Fprintf(&out, `<g><title>%s: %.1f device hours</title>`, day, float64(total)/3600)
		part := func(class string, seconds int64) {
			if h := daysHeight * float64(seconds) / 3600 / (tick * float64(ticks)); h > 0 {
				y -= h
				fmt.Fprintf(&out, `<rect class="%s" x="%.2f%%" y="%.1f" width="%.2f%%" height="%.1f"/>`, class, middle-width/2, y, width, h)
			}
		}
		for k, row := range u.Rows[:min(len(u.Rows), dayColours)] {
			if i < len(row.DailySeconds) {
				part(fmt.Sprintf("share%d", k), row.DailySeconds[i])
				total -= row.DailySeconds[i]
			}
		}
		part("others", total)
		if i%every == 0 {
			class := "day"
			if n > maxDayNames/2 && i/every%2 == 1 {
				class = "day second"
			}
			fmt.Fprintf(&out, `<text class="%s" x="%.2f%%" y="%d">%s</text>`, class, middle, daysTop+daysHeight+17, day)
		}
		out.WriteString(`</g>`)
	}
	out.WriteString(`</svg>`)
	return template.HTML(out.String())
}

// scaleOf returns a round distance between the lines of a scale, and how many of them, at most 5, reach a value.
func scaleOf(hours float64) (tick float64, ticks int) {
	hours = max(hours, 0.1)
	power := math.Pow(10, math.Floor(math.Log10(hours/5)))
	for _, factor := range []float64{1, 2, 5, 10} {
		if tick = factor * power; hours/tick <= 5 {
			break
		}
	}
	return tick, int(math.Ceil(hours / tick))
}
