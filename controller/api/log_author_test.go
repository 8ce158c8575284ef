package api

import (
	"fmt"
	"regexp"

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
