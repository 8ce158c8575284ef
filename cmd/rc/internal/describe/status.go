package describe

import (
	"fmt"
	"strings"
	"time"

	"rcd/cmd/rc/internal/human"
	"rcd/internal/textfmt"
	"rcd/wire"
)

// ClusterLine returns the condition of the cluster in one sentence.
func ClusterLine(s *wire.Status) string {
	q := s.Controllers
	if q.Voters == 1 && q.Reachable == 1 {
		return fmt.Sprintf("%s: its only controller is reachable", s.Health)
	}
	text := fmt.Sprintf("%s: %d of %d controllers are reachable", s.Health, q.Reachable, q.Voters)
	switch tolerated := q.Spare(); {
	case tolerated > 0:
		text += fmt.Sprintf("; can lose %d", tolerated)
	case tolerated == 0 && q.LostToLinks > 0:
		text += "; one failure can stop it"
	case tolerated == 0:
		text += "; cannot lose another"
	}
	return text
}

// DeviceLine returns whether a device is free, and when the next one is.
func DeviceLine(s *wire.Status, now time.Time) string {
	d := s.Devices
	text := strings.Join(append([]string{fmt.Sprintf("%d of %d free", d.Of(wire.DeviceFree), d.Total)}, d.Unavailable()...), ", ")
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

// AtTheLatest returns the time until a limit, such as "in 1h59m". Unlike human.Ago, it never omits almost an hour.
func AtTheLatest(limit, now time.Time) string {
	if left := limit.Sub(now); left >= time.Hour {
		return "in " + human.Duration(left.Round(time.Minute))
	}
	return human.Ago(&limit, now)
}
