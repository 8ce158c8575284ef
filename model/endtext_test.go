package model

import (
	"regexp"
	"testing"
)

func TestEndTextNeverHasAnEmptyReason(t *testing.T) {
	empty := regexp.MustCompile(`^$|^[:;]|\(\)|: (;|$)`)
	for end := EndKind(0); end.Known(); end++ {
		for cause := range KillCause(16) {
			j := Job{State: end.State(nil), End: end, KillRequested: cause > 0, KillCause: cause}
			if text := j.EndText(); empty.MatchString(text) {
				t.Errorf("%s, cause %d: %q", end, cause, text)
			}
		}
	}
}
