package stored

import (
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestControllersComeFirstOnlyIfTheHostHasNothingMore(t *testing.T) {
	final := &wire.StoredResults{Complete: true}
	for name, c := range map[string]struct {
		job  wire.Job
		want [3]Source // by Scope
	}{
		"not stored": {wire.Job{}, [3]Source{HostOnly, HostOnly, HostOnly}},
		"saved":      {wire.Job{Work: &wire.Work{Stored: &wire.StoredResults{}}}, [3]Source{HostFirst, HostFirst, HostFirst}},
		"kept":       {wire.Job{Work: &wire.Work{Stored: final}, KeptBy: "j-2"}, [3]Source{HostFirst, HostFirst, HostFirst}},
		"final":      {wire.Job{Work: &wire.Work{Stored: final}}, [3]Source{ControllersFirst, ControllersFirst, HostFirst}},
		"only --results": {
			wire.Job{Work: &wire.Work{Stored: final, Sizes: &model.ResultSizes{RestFiles: 1}}},
			[3]Source{ControllersFirst, HostFirst, HostFirst},
		},
	} {
		for scope, want := range c.want {
			if got := SourceOf(&c.job, Scope(scope)); got != want {
				t.Errorf("%s: scope %d has source %d, want %d", name, scope, got, want)
			}
		}
	}
}
