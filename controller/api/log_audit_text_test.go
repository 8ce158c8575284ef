package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/journal"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// auditedAs returns the audit log's entries for the given action, one "WHO: TEXT" line each.
func (n *node) auditedAs(action string) string {
	var lines []string
	for _, c := range n.allAudits("") {
		if c.Action == action {
			lines = append(lines, c.Who+": "+c.Text)
		}
	}
	return strings.Join(lines, "\n")
}

func (c *cluster) auditActions() {
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelAuditedActions})
	c.must(&command.FeatureRaise{Level: command.LevelAuditedActions})
}

func TestALeadershipTransferIsAudited(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.token("rc_olga", "olga", model.RoleAdmin, 0)
		transfer := func(key string) {
			t.Helper()
			if resp, raw := n.do("POST", "/v1/members/c1/lead", "rc_olga", "", "Idempotency-Key", key); resp.StatusCode != 200 {
				t.Fatalf("%d %s", resp.StatusCode, raw)
			}
		}
		transfer("before")
		// The transfer must not be recorded before the cluster enables the feature, because older
		// controllers would halt on the unknown command.
		wantSame(t, n.auditedAs("leader.transfer"), "")
		c.auditActions()
		transfer("after")
		transfer("after")
		wantSame(t, n.auditedAs("leader.transfer"), "olga: transfer leadership to controller c1")
	})
}

func TestAVolumeDeletionIsAudited(t *testing.T) {
	withVolumes(t, func(t *testing.T, c *cluster, n *node) {
		c.token("rc_olga", "olga", model.RoleAdmin, 0)
		remove := func(token string) {
			t.Helper()
			wantSame(t, fetchAs[wire.VolumeDeletion](n, token, "POST", deleteVolumePath, deletionOf(annsVolume)).State, wire.DeletionDone)
		}
		remove("rc_olga")
		// The deletion must not be recorded before the cluster enables the feature, because older
		// controllers would halt on the unknown command.
		wantSame(t, n.auditedAs("volume.delete"), "")
		c.auditActions()
		remove("rc_olga")
		remove("rc_olga") // a client polls by repeating the request, which must not add a second record
		c.advance(time.Hour)
		c.must(&command.JobPrune{Limit: 1})
		remove("rc_olga")
		remove("rc_ann")
		const text = ": attempt to delete volume " + annsVolume + " on host box"
		wantSame(t, n.auditedAs("volume.delete"), "olga"+text+"\nolga"+text+"\nann"+text)

		kept := 0
		for _, record := range auth.Table(n.config.Access).AuditRecords() {
			if command.KindOf(record.Command) == command.KindVolumeDelete {
				kept++
			}
		}
		if kept != 2 {
			t.Errorf("%d deletions are kept for 90 days, want only the administrator's two", kept)
		}
		if log := n.ask("GET", "/v1/raft/log?kind=volume", "", 200); !strings.Contains(log, "olga") || strings.Contains(log, "yolo") {
			t.Errorf("all users can read the Raft log, which must name the caller but not the volume: %s", log)
		}
	})
}

func TestRepeatedReportsAreMarked(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitTrue)
		ref := model.JobRef{Job: 1, Lease: 1}
		start := &command.JobStart{JobRef: ref, Host: "box", Instance: "agent-1"}
		finish := &command.JobFinish{Outcome: model.Outcome{JobRef: ref, End: model.EndExited, ExitCode: new(int32)}, Host: "box", Instance: "agent-1"}
		for _, body := range []any{start, start, start, finish, finish} {
			raw, err := command.Encode(command.Request{}, body)
			if err == nil {
				_, _, err = c.apply(raw)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		lines := func(query string) (kinds []string) {
			for _, e := range decode[wire.RaftLog](t, n.ask("GET", "/v1/raft/log?job=j-1"+query, "", 200)).Entries[1:] {
				kind := e.Kind
				if e.Repeat {
					kind += " repeat"
				}
				kinds = append(kinds, kind)
			}
			return kinds
		}
		if got, want := lines(""), []string{"job.start", "job.start repeat", "job.start repeat", "job.finish", "job.finish repeat"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		if got, want := lines("&routine=false"), []string{"job.start", "job.finish"}; !slices.Equal(got, want) {
			t.Errorf("without routine entries: %q, want %q", got, want)
		}
	})
	unknown := &journal.Entry{EffectsUnknown: true, Lines: []journal.Line{{Kind: "job.start", Decision: wire.DecisionAccepted, Jobs: []string{"j-1"}}}}
	if isRepeat(unknown, 0) {
		t.Error("a start whose effects are unknown is marked as a repeat")
	}
}
