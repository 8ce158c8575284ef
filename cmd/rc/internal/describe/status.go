package describe

import (
	"fmt"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// DeviceLine returns whether a device is free, and when the next one is.
func DeviceLine(s *wire.Status, now time.Time) string {
	d := s.WholeDevices()
	text := countsText(d, "")
	switch {
	case s.Divided != nil && d.Total == 0:
		text = countsText(s.Divided.Parts, " GPU parts")
	case s.Divided != nil:
		text += "; " + countsText(s.Divided.Parts, " GPU parts")
	}
	if s.Queued > 0 {
		text += fmt.Sprintf("; %s in the queue", textfmt.Count(s.Queued, "job"))
	}
	if next := s.NextFree; next != nil && d.Of(wire.DeviceFree) == 0 {
		text += fmt.Sprintf("; %s is free %s at the latest", next.DeviceID, AtTheLatest(next.By, now))
		if d.Preemptible > 0 {
			text += ", but an ordinary job can preempt sooner"
		}
	}
	return text
}

// countsText returns a text such as "1 of 4 free, 3 busy". The noun follows the total.
func countsText(n wire.DeviceCounts, noun string) string {
	return strings.Join(append([]string{fmt.Sprintf("%d of %d%s free", n.Of(wire.DeviceFree), n.Total, noun)}, n.Unavailable()...), ", ")
}

// AtTheLatest returns the time until a limit, such as "in 1h59m". Unlike human.Ago, it never omits almost an hour.
func AtTheLatest(limit, now time.Time) string {
	if left := limit.Sub(now); left >= time.Hour {
		return "in " + human.Duration(left.Round(time.Minute))
	}
	return human.Ago(&limit, now)
}
