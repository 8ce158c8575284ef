package debug

import (
	"testing"

	"rcd/wire"
)

func TestTheEndOfAJobKeepsItsStateCauseAndExitCode(t *testing.T) {
	const headline = "ann's job j-1 ended"
	for _, c := range []struct {
		details string
		ends    []wire.LoggedEnd
		want    string
	}{
		{": succeeded", []wire.LoggedEnd{{State: "succeeded", Code: "exited", ExitCode: new(int32(0))}}, ": state succeeded, cause exited, exit code 0"},
		{": private", []wire.LoggedEnd{{State: "failed", Code: "exited", ExitCode: new(int32(3))}}, ": state failed, cause exited, exit code 3"},
		{": private", []wire.LoggedEnd{{State: "killed", Code: "time_limit", Signal: "SIGTERM"}}, ": state killed, cause time_limit, signal SIGTERM"},
		// Of version 0.6.0.
		{": failed with exit code 3: private", nil, ": failed with exit code 3"},
		{": killed by ann: private", nil, ": killed"},
		{": private: succeeded", nil, ""},
	} {
		log := wire.RaftLog{Entries: []wire.RaftEntry{{Text: headline + c.details, Effects: []string{headline + c.details, "box:gpu0 is free"}, Ends: c.ends}}}
		redactLog(&log)
		got, want := log.Entries[0], headline+c.want
		if got.Text != want || got.Effects[0] != want || got.Effects[1] != "box:gpu0 is free" || len(got.Ends) != len(c.ends) {
			t.Errorf("%+v, want %q", got, want)
		}
	}
}
