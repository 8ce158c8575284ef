package logtext

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestEveryKindOfCommandShowsItsAuthor(t *testing.T) {
	olga := command.Caller{Name: "olga", Role: model.RoleAdmin}
	for _, body := range everyCommand() {
		switch body.(type) {
		case *command.JobEnqueue, *command.ServiceSet: // their specs have a submitter
			continue
		}
		if got := summary(command.Command{Body: body, Caller: olga}); !strings.HasPrefix(got, "by=olga") {
			t.Errorf("%T: %q", body, got)
		}
	}
	for want, cmd := range map[string]command.Command{
		"by=olga user=cat set_max max=3":   {Caller: olga, Body: &command.QuotaSet{User: "cat", SetMax: true, Max: 3}},
		"by=olga name=ann":                 {Caller: olga, Body: &command.TokenCreate{Name: "ann", By: "olga"}},
		"host=box by=olga":                 {Caller: olga, Body: &command.HostDrain{Host: "box", By: "olga"}},
		"by=olga host=box by=ann":          {Caller: olga, Body: &command.HostDrain{Host: "box", By: "ann"}},
		`by="unnamed admin" device=a:gpu0`: {Caller: command.Caller{Role: model.RoleAdmin}, Body: &command.DeviceClear{Device: "a:gpu0"}},
		"limit=1":                          {Body: &command.JobPrune{Limit: 1}},
	} {
		wantSame(t, summary(cmd), want)
	}
}

func wantSame(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
