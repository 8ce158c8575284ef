package wire

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/internal/text/textfmt"
)

// Headline returns the most important of the problems that affect the health of the cluster, and
// counts the others.
func (s *Status) Headline() string {
	serious := slices.DeleteFunc(s.Causes(), Problem.Minor)
	if len(serious) == 0 {
		return "no serious problems"
	}
	// rc status also works before an upgrade, with controllers that report no headline.
	text := cmp.Or(serious[0].Headline, serious[0].Code)
	if others := len(serious) - 1; others > 0 {
		text += " (and " + textfmt.Count(others, "other problem") + ")"
	}
	return text
}

// HealthLine returns the health of the cluster, and what is wrong. Scripts match the first word
// with its colon.
func (s *Status) HealthLine() string { return string(s.Health) + ": " + s.Headline() }

// QuorumLine returns how many controllers are reachable, and how many more may fail.
func (s *Status) QuorumLine() string {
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
	case spare >= 0 && s.Health == Unavailable: // a cluster that is down tolerates nothing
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
