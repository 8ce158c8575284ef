package history

import (
	"testing"
	"time"
)

func TestMembersStepsAndTheirOutput(t *testing.T) {
	use := func(job string, attempt int, what string) Use {
		return Use{Device: "box:gpu0", Job: job, Attempt: attempt, What: what}
	}
	begin, finish, again, step := use("j-1", 1, Begin), use("j-1", 1, Finish), use("j-1", 2, Finish), use("j-2", 1, Begin)
	first, second := Use{Attempt: 1, What: Finish}, Use{Attempt: 2, What: Finish}
	killed := []Fault{{Target: "box", Ends: true, Start: time.Second, End: 2 * time.Second}}
	full := []Fault{{Target: "box", DiskFull: true, Start: time.Second, End: 2 * time.Second}}
	lost := map[string]int{"an attempt is missing": 1, "lost with its shim": 1, "not the last line": 1}
	for name, c := range map[string]struct {
		check   func(*History) []Violation
		uses    []Use
		faults  []Fault
		printed []Use
		want    string
	}{
		"once":                  {checkMembers, []Use{begin, finish}, nil, nil, ""},
		"never":                 {checkMembers, []Use{begin}, nil, nil, "never ran"},
		"twice":                 {checkMembers, []Use{finish, again}, nil, nil, "2 times"},
		"twice with a fault":    {checkMembers, []Use{finish, again}, killed, nil, ""},
		"twice on a full disk":  {checkMembers, []Use{finish, again}, full, nil, "2 times"},
		"after its parent":      {checkSteps, []Use{begin, finish, step}, nil, nil, ""},
		"before its parent":     {checkSteps, []Use{begin, step, finish}, nil, nil, "before its parent"},
		"all output":            {checkRecords, []Use{finish, again}, nil, []Use{first, second}, ""},
		"an attempt is missing": {checkRecords, []Use{finish, again}, nil, []Use{second}, "received [2:finish]"},
		"lost with its shim":    {checkRecords, []Use{finish, again}, killed, []Use{second}, ""},
		"lost without a line":   {checkRecords, []Use{finish, again}, killed, []Use{second}, "received"},
		"not the last line":     {checkRecords, []Use{begin, finish, again}, killed, []Use{first, second}, "received"},
		"of the last attempt":   {checkRecords, []Use{finish, again}, killed, []Use{first}, "received"},
		"in the wrong order":    {checkRecords, []Use{finish, again}, killed, []Use{second, first}, "received"},
		"repeated":              {checkRecords, []Use{finish}, killed, []Use{first, first}, "received"},
	} {
		t.Run(name, func(t *testing.T) {
			wantViolation(t, c.check(&History{
				Length: time.Minute, Uses: c.uses, Faults: c.faults,
				Submits: []Submit{{Mark: "a", IDs: []string{"j-1"}}, {Mark: "b", IDs: []string{"j-2"}, After: []string{"j-1"}}},
				Jobs:    []Job{{ID: "j-1", Member: true, Ended: true, State: "succeeded"}, {ID: "j-2", Lease: 2}},
				Outputs: []Output{{Job: "j-1", Records: c.printed, Lost: lost[name], Complete: true, Return: time.Minute}},
			}), c.want)
		})
	}
}

func TestOldOutputMayLackOnlyAnAttemptThatItsHostHasNotReported(t *testing.T) {
	for want, reported := range map[string][]int{"": nil, "no longer complete": {1}} {
		wantViolation(t, checkOldOutput(&History{
			Faults:     []Fault{{Target: "box", PowerOff: true, Start: time.Second, End: 2 * time.Second}},
			Submits:    []Submit{{IDs: []string{"j-1"}}},
			Ends:       []End{{Job: "j-1", Return: time.Minute}},
			Jobs:       []Job{{ID: "j-1", Reported: reported}},
			Uses:       []Use{{Device: "box:gpu0", Job: "j-1", Attempt: 1, What: Begin}, {Device: "host2:gpu0", Job: "j-1", Attempt: 2, What: Begin}},
			OldOutputs: []Output{{Job: "j-1", Gaps: 1, Complete: true, Records: []Use{{Attempt: 2, What: Begin}}}},
		}), want)
	}
}

func TestARequestReachesTheNewestJobOfAServiceOnce(t *testing.T) {
	for want, call := range map[string]Call{
		"":                {Mark: "new", Status: 200, Response: "j-2", Arrivals: 1},
		"2 times":         {Mark: "new", Status: 200, Response: "j-2", Arrivals: 2},
		"not a job of":    {Mark: "new", Status: 200, Response: "j-1", Arrivals: 1},
		"without a fault": {Mark: "new", Status: 502},
	} {
		wantViolation(t, checkCalls(&History{Calls: []Call{call}, Jobs: []Job{{ID: "j-1", Mark: "old"}, {ID: "j-2", Mark: "new"}}}), want)
	}
}

func TestAnOverloadedRequestNeedsAFaultAndMustNotArrive(t *testing.T) {
	const overloaded = `{"error":"overloaded"}`
	flood := []Fault{{End: time.Second, Ready: time.Minute}}
	for call, want := range map[Call]string{
		{Status: 503, Response: overloaded}:                         "",
		{Status: 503, Response: overloaded, Arrivals: 1}:            "rejected as overloaded",
		{Status: 503, Response: overloaded, Call: 50 * time.Second}: "without a fault",
	} {
		wantViolation(t, checkCalls(&History{Calls: []Call{call}, Faults: flood}), want)
	}
}

func TestAControllerMayRefuseARequestUntilItIsReady(t *testing.T) {
	const noLeader = `{"error":"no_leader"}`
	restart := []Fault{{End: time.Second, Ready: time.Minute}}
	for call, want := range map[Call]string{
		{Call: 50 * time.Second, Response: noLeader}:                          "",
		{Call: 70 * time.Second, Response: noLeader}:                          "without a fault",
		{Call: 50 * time.Second, Response: `{"error":"service_unavailable"}`}: "without a fault",
	} {
		wantViolation(t, checkCalls(&History{Calls: []Call{call}, Faults: restart}), want)
	}
}
