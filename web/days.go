package web

import (
	"fmt"
	"html/template"
	"slices"
	"strings"

	"rcd/wire"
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
	most := max(slices.Max(totals), 1)
	const height, width, colours = 120, 1296, 5
	step := float64(width) / float64(n)
	var out strings.Builder
	fmt.Fprintf(&out, `<svg class="days" viewBox="0 0 %d %d" role="img" aria-label="Device hours of each day">`, width, height+18)
	for i, total := range totals {
		x, y := float64(i)*step, float64(height)
		day := u.From.UTC().AddDate(0, 0, i).Format("2 Jan")
		fmt.Fprintf(&out, `<g><title>%s: %.1f device hours</title>`, day, float64(total)/3600)
		others := total
		part := func(class string, seconds int64) {
			if h := float64(height) * float64(seconds) / float64(most); h > 0 {
				y -= h
				fmt.Fprintf(&out, `<rect class="%s" x="%.1f" y="%.1f" width="%.1f" height="%.1f"/>`, class, x+1, y, max(step-2, 1), h)
			}
		}
		for k, row := range u.Rows[:min(len(u.Rows), colours)] {
			if i < len(row.DailySeconds) {
				part(fmt.Sprintf("share%d", k), row.DailySeconds[i])
				others -= row.DailySeconds[i]
			}
		}
		part("others", others)
		if i%max(n/8, 1) == 0 {
			fmt.Fprintf(&out, `<text x="%.1f" y="%d">%s</text>`, x+1, height+14, day)
		}
		out.WriteString(`</g>`)
	}
	out.WriteString(`</svg>`)
	return template.HTML(out.String())
}
