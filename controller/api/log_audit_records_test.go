package api

import (
	"fmt"
	"net/url"
	"slices"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// allAudits returns the changes from all audit pages, and checks that polling past the last page
// returns no duplicates.
func (n *node) allAudits(query string) (changes []wire.Change) {
	n.cluster.t.Helper()
	page := wire.Audit{More: true}
	for page.More {
		page = n.audits(fmt.Sprint(query, "&index=", page.Next))
		changes = append(changes, page.Changes...)
	}
	if again := n.audits(fmt.Sprint(query, "&index=", page.Next)).Changes; len(again) > 0 {
		n.cluster.t.Errorf("after the last page: %+v", again)
	}
	return changes
}

func TestAuditListsChangesOfAccessAfterTheLogWasCompacted(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.must(&command.MemberPut{ID: "c1", Supports: 4})
		c.must(&command.FeatureRaise{Level: 4})
		c.request("one", "root", &command.TokenCreate{Hash: make([]byte, 32), Name: "ann", Role: model.RoleClient})
		c.request("two", "ann", &command.JobKill{Job: 1, By: "ann"})
		c.must(&command.MemberPut{ID: "c2", Supports: 4})
		c.advance(time.Hour)
		c.request("three", "ops", &command.QuotaSet{User: "ann", Devices: 2})
		c.request("four", "ann", &command.JobKill{Job: 2, By: "ann"})

		whole := c.nodes["c1"].allAudits("")
		var got []string
		for _, change := range whole {
			got = append(got, brief(change))
		}
		want := []string{
			"root|client|10.0.0.7|token.create|ann role=client|accepted", "ann|client|10.0.0.7|job.kill|j-1|not_found",
			"|controller||member.put|c2|accepted",
			"ops|client|10.0.0.7|quota.set|ann devices=2|accepted", "ann|client|10.0.0.7|job.kill|j-2|not_found",
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}

		// Simulate a controller that restarted from a snapshot and has only the last two Raft log
		// entries. It must still list the older changes that have audit records in the replicated
		// state.
		n := c.nodes["c2"]
		n.decisions.Restored(c.index)
		n.log = LogPage{First: c.index - 1, Last: c.index, Commit: c.index, Entries: c.entries[len(c.entries)-2:]}
		whole[4].Decision = wire.DecisionUnknown
		for query, want := range map[string][]wire.Change{
			"":         {whole[0], whole[2], whole[3], whole[4]},
			"who=root": {whole[0]},
			"since=" + url.QueryEscape(c.now.Format(time.RFC3339)): {whole[3], whole[4]},
		} {
			if got := n.audits(query).Changes; !slices.Equal(got, want) {
				t.Errorf("%q: got %+v, want %+v", query, got, want)
			}
		}

		// Simulate a controller that has received a snapshot but no Raft log entries. It must still
		// list the changes that have audit records in the replicated state.
		n.log, n.waiting = LogPage{}, "an entry"
		if got, want := n.allAudits(""), []wire.Change{whole[0], whole[2], whole[3]}; !slices.Equal(got, want) {
			t.Errorf("without a log: got %+v, want %+v", got, want)
		}
	})
}

func TestEachAuditRecordIsOnOnePage(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.must(&command.MemberPut{ID: "c1", Supports: 4})
		c.must(&command.FeatureRaise{Level: 4})
		var got, want []string
		for i := range maxEntries + 1 {
			want = append(want, fmt.Sprint(i))
			c.request(want[i], "root", &command.CARotate{})
		}
		for _, change := range c.nodes["c1"].allAudits("") {
			got = append(got, change.RequestID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got the requests %q, want 0 to %d", got, maxEntries)
		}
	})
}
