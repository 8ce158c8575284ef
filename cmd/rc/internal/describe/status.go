package describe

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/human"
	"rcd/internal/textfmt"
	"rcd/wire"
)

// ClusterLine returns the health of the cluster, and what is wrong. Scripts match the first word with its colon.
func ClusterLine(s *wire.Status) string {
	serious := slices.DeleteFunc(Causes(s), wire.Problem.Minor)
	if len(serious) == 0 {
		return string(s.Health) + ": no serious problems"
	}
	// rc status also works before an upgrade, with controllers that report no headline.
	text := fmt.Sprintf("%s: %s", s.Health, cmp.Or(serious[0].Headline, serious[0].Code))
	if others := len(serious) - 1; others > 0 {
		text += " (and " + textfmt.Count(others, "other problem") + ")"
	}
	return text
}

// QuorumLine returns how many controllers are reachable, and how many more may fail.
func QuorumLine(s *wire.Status) string {
	q := s.Controllers
	if q.Voters == 1 && q.Reachable == 1 {
		return "the only controller is reachable"
	}
	if q.Voters == 1 {
		return "the only controller is not working"
	}
	verb := "are"
	if q.Reachable == 1 {
		verb = "is"
	}
	text := fmt.Sprintf("%d of %d controllers %s reachable", q.Reachable, q.Voters, verb)
	switch spare := q.Spare(); {
	case spare >= 0 && s.Health == wire.Unavailable: // a cluster that is down tolerates nothing
		return text
	case s.Tolerated() > 0:
		return text + "; the cluster tolerates " + textfmt.Count(s.Tolerated(), "failure")
	case spare > 0 && len(s.Replaying()) == 1:
		return text + ", but " + s.Replaying()[0] + " is still replaying its log"
	case spare > 0:
		return text + ", but " + strings.Join(s.Replaying(), ", ") + " are still replaying their logs"
	case spare == 0 && q.LostToLinks > 0:
		return text + "; one failure can stop the cluster"
	case spare == 0:
		return text + "; one more failure stops the cluster"
	case q.Reachable < q.Needed:
		return text + fmt.Sprintf("; a quorum needs %d", q.Needed)
	}
	return text + ", but cannot reach each other"
}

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
