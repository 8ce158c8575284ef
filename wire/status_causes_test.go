package wire

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestCausesAndChangesDoNotDependOnTheWordingOfMessages(t *testing.T) {
	for _, wording := range []string{"%s is out of service: something else", "%s was removed", "other words about %s"} {
		s := &Status{}
		for _, id := range []string{"a:gpu0", "b:gpu0"} {
			message := fmt.Sprintf(wording, id)
			for _, code := range []string{ProblemQuarantined, ProblemSuspect, ProblemUsedOutside} {
				s.Problems = append(s.Problems, Problem{Code: code, Message: message, Devices: []string{id}, Cause: "x"})
			}
			for _, c := range []StatusChange{{Code: ChangeQuarantined, Cause: "x"}, {Code: ChangeReturned}, {Code: ChangeQuarantined, Cause: "y"}} {
				c.Message, c.Headline = message, message
				c.Device = id
				s.Changes = append(s.Changes, c)
			}
		}
		verbatim := fmt.Sprintf(wording, "c:gpu0")
		s.Problems = append(s.Problems, Problem{Code: ProblemUsedOutside, Message: verbatim, Devices: []string{"c:gpu0"}, Cause: "x", Full: true})
		s.Changes = append(s.Changes, StatusChange{Code: "of_a_later_version", Device: "c:gpu0", Message: verbatim, Headline: verbatim})
		var got []string
		for _, p := range s.Causes() {
			got = append(got, p.Message)
		}
		for _, c := range s.MergedChanges() {
			got = append(got, c.Message)
		}
		const both = "a:gpu0, b:gpu0 "
		want := []string{
			both + "are out of service: x", both + "may be faulty: x", both + "are used outside rc by x", verbatim,
			both + "were taken out of service", both + "returned to service", both + "were taken out of service: y", verbatim,
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q\nwant %q", got, want)
		}
	}
}

func TestChangesOfADeviceKeepTheirOrderAndTime(t *testing.T) {
	now := time.Now()
	s := &Status{}
	for i, text := range []string{"a:gpu0 returned to service", "a:gpu0 was taken out of service: hot", "host a is being drained", "a:gpu0 returned to service"} {
		s.Changes = append(s.Changes, StatusChange{At: now.Add(-time.Duration(i) * time.Second), Message: text})
	}
	s.Changes = append(s.Changes, StatusChange{At: now.Add(-time.Hour), Message: "a:gpu1 returned to service"})
	if got := s.MergedChanges(); !slices.Equal(got, s.Changes) {
		t.Errorf("%v", got)
	}
}
