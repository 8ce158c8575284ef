package api

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// wantAuthorInLog checks that the Raft log shows the author of an administrator's change.
func (n *node) wantAuthorInLog(change wire.Change) {
	t := n.cluster.t
	t.Helper()
	if change.Role != model.RoleAdmin.String() {
		return
	}
	line := decode[wire.RaftLog](t, n.ask("GET", fmt.Sprint("/v1/raft/log?index=", change.Index), "", 200)).Entries[change.Position]
	if !regexp.MustCompile(`\b(by|submitter)=`).MatchString(line.Summary) {
		t.Errorf("%s has no author: %s", line.Kind, line.Summary)
	}
}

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
