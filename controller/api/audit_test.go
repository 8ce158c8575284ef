package api

import (
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// audits returns a page of the changes that a node lists.
func (n *node) audits(query string) wire.Audit {
	n.cluster.t.Helper()
	resp, raw := n.do("GET", "/v1/audit?"+query, adminToken, "")
	if resp.StatusCode != 200 {
		n.cluster.t.Fatalf("%d %s", resp.StatusCode, raw)
	}
	return decode[wire.Audit](n.cluster.t, raw)
}

// brief returns a change without its position, time and request ID.
func brief(c wire.Change) string {
	who := c.Who
	if c.Claimed {
		who += "?"
	}
	return strings.Join([]string{who, c.Role, c.Address, c.Action, c.Target, c.Decision}, "|")
}

// audited contains the change that the sample of each route causes, or after "-" the reason why a
// route is not in the audit.
var audited = map[string]string{
	"POST /v1/jobs":                "ann@box?|admin||job.enqueue|j-3|accepted",
	"POST /v1/jobs:batch":          "ann@box?|admin||job.enqueue|j-3|accepted",
	"POST /v1/jobs/{id}/again":     "ann@box?|client||job.enqueue|j-3|accepted",
	"POST /v1/arrays/{id}/again":   "- it is a submit, like the route above",
	"POST /v1/jobs/{id}/kill":      "ann@box?|admin||job.kill|j-1|accepted",
	"POST /v1/jobs:kill":           "ann@box?|admin||job.kill|j-1|accepted",
	"POST /v1/jobs/{id}/files":     "ann@box?|admin||files.ready|j-1|no_files",
	"POST /v1/jobs/{id}/extend":    "ann@box?|admin||lease.extend|j-1 max_runtime_s=900|not_extendable",
	"POST /v1/jobs/{id}/requeue":   "- it needs feature level 3; see TestARequeuedJobKeepsItsIDAndShowsItsAttempts",
	"POST /v1/jobs/{id}/change":    "- it needs feature level 3; see TestAQueuedJobOrArrayIsChanged",
	"POST /v1/arrays/{id}/change":  "- see above",
	"POST /v1/jobs/{id}/release":   "ann@box?|admin||lease.release|j-1|accepted",
	"POST /v1/jobs/{id}/heartbeat": "- the leader keeps it in memory",
	"POST /v1/arrays":              "- it needs feature level 3; see TestKillEndsAWholeArrayOfItsOwner",
	"POST /v1/arrays/{id}/kill":    "- see above",
	"POST /v1/jobs/{id}/tty/in":    "- it writes to a job and changes nothing in the lease table",
	"POST /v1/streams/{id}":        "- see above",
	"POST /v1/devices/{id}/clear":  "|admin||device.clear|box:gpu0|device_not_cleared",
	"POST /v1/devices/{id}/fault":  "|admin||device.fault|box:gpu0 detail=fan|accepted",
	"DELETE /v1/devices/{id}":      "|admin||device.retire|box:gpu0|device_busy",
	"DELETE /v1/hosts/{id}":        "|admin||device.retire|box|device_busy",
	"POST /v1/hosts/{id}/drain":    "ann@box?|admin||host.drain|box|accepted",
	"POST /v1/hosts/{id}/undrain":  "|admin||host.drain|box off|accepted",
	"POST /v1/racks/{id}/drain":    "ann@box?|admin||host.drain|rack=r3|accepted",
	"POST /v1/racks/{id}/undrain":  "|admin||host.drain|off rack=r3|accepted",
	"PUT /v1/ca":                   "|admin||ca.rotate|pin=0123|accepted",
	"POST /v1/ca/rotate":           "|admin||ca.rotate|pin=0123|accepted",
	"DELETE /v1/members/{id}":      "|admin||member.remove|j-1|not_found",
	"POST /v1/members/{id}/lead":   "- it needs feature level 9; see TestALeadershipTransferIsAudited",
	"POST /v1/join":                "ann|client||token.exchange||accepted",
	"POST /v1/tokens":              "|admin||token.create|ann role=client|accepted",
	"DELETE /v1/sign-in":           "|admin||token.revoke|sign_out|not_found",
	"DELETE /v1/tokens/{id}":       "|admin||token.revoke|j-1|not_found",
	"POST /v1/quotas":              "|admin||quota.set|ann devices=4|accepted",
	"PUT /v1/issuers/{id}":         "|admin||issuer.set|staff https://id.test require=groups=gpu fixed_names=false|accepted",
	"DELETE /v1/issuers/{id}":      "|admin||issuer.remove|staff|accepted",
	"PATCH /v1/people/{id}":        "|admin||person.set|staff issuer=staff|accepted",
	"POST /v1/sign-in/{id}":        "- it has no request ID; see TestARefreshExtendsTheTokenAndIsNotAudited",
	"PATCH /v1/groups/{id}":        "|admin||group.set|vision members=ann|accepted",
	"DELETE /v1/groups/{id}":       "|admin||group.remove|vision|not_found",
	"PATCH /v1/settings":           "|admin||config.set|aging_ms=1|accepted",
	beginRoute:                     "- not in the log",
	putRoute:                       "- not in the log",
	storeRoute:                     "- not in the log",
	beginResultsRoute:              "- not in the log",
	putResultsRoute:                "- not in the log",
	storeResultsRoute:              "- not in the log",
	listUnfetchedRoute:             "- it changes nothing",
	deleteUnfetchedRoute:           "- it needs feature level 6; see TestAHostLearnsWhoDeletesAnUnfetchedDirectory",
	unfetchedReceiptRoute:          "- not in the log",
	listVolumesRoute:               "- it changes nothing",
	auditClearRoute:                "- it needs feature level 9; see TestClearingAVolumeIsAuditedAsADeletion",
	deleteVolumeRoute:              "- it needs feature level 9; see TestAVolumeDeletionIsAudited",
	fetchedRoute:                   "- not in the log",
	deleteResultsRoute:             "- it needs feature level 6; see TestADeletionIsAuditedOnceForEachCaller",
	fetchedPageRoute:               "- not in the log",
	"POST " + pagePath:             "- it needs feature level 11; see TestAFetchIsAuditedOnce",
	deletePageRoute:                "- it needs feature level 6; see TestAPageDeletesOnlyWhatItsCallerMay",
	releaseResultsRoute:            "- it is the report of a host",
	reportRoute:                    "- it is the report of a host",
	saveRoute:                      "- it needs the token of a job; see TestASaveReturnsWhenItsHostHasReported",
	setServiceRoute:                "- it needs feature level 4; see TestChangesOfServicesAreAudited",
	"POST /v1/services/{id}/start": "- see above",
	"POST /v1/services/{id}/stop":  "- see above",
	"DELETE /v1/services/{id}":     "- see above",
	changeServiceRoute:             "- see above",
	"POST /v1/raft/snapshot":       "- the lease table does not change",
	"POST /v1/backup/parts":        "- see the next route",
	"POST /v1/backup/restore":      "|admin||backup.restore|upload=a parts=1|restore_refused",
}

func TestEveryRouteThatChangesSomethingIsAudited(t *testing.T) {
	s := newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil)
	for _, r := range s.routes() {
		want, known := audited[r.pattern]
		if strings.HasPrefix(r.pattern, "GET ") || strings.HasPrefix(want, "-") {
			continue
		}
		t.Run(r.pattern, func(t *testing.T) {
			if !known {
				t.Fatal("add this route to the table of audited routes")
			}
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.nodes["c2"]
				n.submit(submitTrue)
				n.submit(submitTerminal)
				token := c.credential(r)
				method, path, body, headers := sample(r)
				n.do(method, path, token, body, append(headers, "Idempotency-Key", "mine")...)
				changes, requestID := n.audits("").Changes, "mine"
				if r.pattern == "POST /v1/jobs:kill" { // each job of a page has its own
					requestID += "/j-1"
				}
				if last := changes[len(changes)-1]; len(changes) != 3 || brief(last) != want || last.RequestID != requestID {
					t.Errorf("%d changes, the last is %s, want %s", len(changes), brief(last), want)
				}
				n.wantAuthorInLog(changes[len(changes)-1])
			})
		})
	}
}

// request applies a command that a client requested from 10.0.0.7.
func (c *cluster) request(id, name string, body any) {
	c.t.Helper()
	cmd, err := command.Command{
		Request: command.Request{Scope: "user=" + name, ID: "h:" + id}, Body: body,
		Caller: command.Caller{Name: name, Role: model.RoleClient, Address: "10.0.0.7"},
	}.Encode()
	if err == nil {
		_, _, err = c.apply(cmd)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// TestAuditShowsDecisions: also without a leader. After a restart from a snapshot, it does not guess.
func TestAuditShowsDecisions(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		submit := &command.JobEnqueue{Jobs: []model.JobSpec{
			{Pinned: "box:gpu0", Submitter: "ann", Command: []string{secret}, Env: map[string]string{"TOKEN": secret}}, {Pinned: "box:gpu1", Submitter: "ann", Command: []string{"true"}},
		}}
		c.request("one", "ann", submit)
		c.request("one", "ann", submit)
		c.advance(time.Hour)
		c.request("two", "eve", &command.JobKill{Job: 1, By: "eve", Identity: secret})
		c.request("three", "eve", &command.TokenExchange{Code: []byte(secret), Hash: []byte(secret)})
		c.lead("")
		check := func(query string, want ...string) {
			t.Helper()
			var got []string
			for _, change := range n.audits(query).Changes {
				got = append(got, brief(change))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got\n%s", query, strings.Join(got, "\n"))
			}
		}
		ann, kill, exchange := "ann|client|10.0.0.7|job.enqueue|j-1 to j-2|", "eve|client|10.0.0.7|job.kill|j-1|", "eve|client|10.0.0.7|token.exchange||"
		check("", ann+"accepted", ann+"repeated", kill+"not_job_owner", exchange+"invalid_join_code")
		check("who=ann", ann+"accepted", ann+"repeated")
		check("since="+url.QueryEscape(c.now.Format(time.RFC3339)), kill+"not_job_owner", exchange+"invalid_join_code")
		if _, raw := n.do("GET", "/v1/audit", adminToken, ""); strings.Contains(raw, secret) {
			t.Errorf("a secret is shown in %s", raw)
		}
		if page := n.audits(""); page.From != "2026-03-01T12:00:00.250Z" || page.First != 1 || page.More || page.Next != c.machine.Index()+1 {
			t.Errorf("%+v", page)
		}
		for _, token := range []string{clientToken, viewerToken, workerToken} {
			resp, raw := n.do("GET", "/v1/audit", token, "")
			wantError(t, resp, raw, 403, "forbidden")
		}
		n.decisions.Restored(c.machine.Index())
		check("", ann+"request_accepted", ann+"request_accepted", kill+"unknown", exchange+"unknown")
	})
}

// TestAuditShowsEachCommandOfAnEntry: a command that was proposed in an earlier term had no effect.
func TestAuditShowsEachCommandOfAnEntry(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		cmd, err := command.Command{Caller: command.Caller{Role: model.RoleAdmin}, Body: &command.DeviceClear{Device: "box:gpu0"}}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		data, err := command.EncodeEntry(2, 0, [][]byte{cmd, cmd})
		if err != nil {
			t.Fatal(err)
		}
		n.log = LogPage{First: 1, Last: 1, Commit: 1, Entries: []inspect.Entry{{Index: 1, Term: 3, Kind: inspect.Command, Data: data}}}
		changes := n.audits("").Changes
		if len(changes) != 2 || changes[1].Position != 1 || changes[1].Decision != "stale_epoch" {
			t.Errorf("%+v", changes)
		}
	})
}

// TestAuditHasPages: each change is on one page, and later changes are on the next one.
func TestAuditHasPages(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		for i := range 2 * maxEntries {
			c.request(fmt.Sprint(i), "ann", &command.DeviceClear{Device: "box:gpu0"})
		}
		var ids []string
		page := wire.Audit{More: true}
		for pages := 0; page.More; pages++ {
			page = n.audits(fmt.Sprint("index=", page.Next))
			for _, change := range page.Changes {
				ids = append(ids, change.RequestID)
			}
		}
		if slices.Sort(ids); len(ids) != 2*maxEntries || len(slices.Compact(ids)) != 2*maxEntries {
			t.Errorf("%d changes", len(ids))
		}
		c.request("new", "ann", &command.DeviceClear{Device: "box:gpu0"})
		if page = n.audits(fmt.Sprint("index=", page.Next)); len(page.Changes) != 1 || page.Changes[0].RequestID != "new" {
			t.Errorf("%+v", page)
		}
	})
}

func TestAuditSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for text, want := range map[string]time.Time{
			"": {}, "7d": time.Now().Add(-7 * 24 * time.Hour), "2026-03-01T12:00:00+01:00": time.Date(2026, 3, 1, 11, 0, 0, 0, time.UTC),
		} {
			if got, err := parseSince(text, time.Now()); err != nil || !got.Equal(want) {
				t.Errorf("%q: %v, %v", text, got, err)
			}
		}
		for _, text := range []string{"yesterday", "-1h", "7"} {
			if got, err := parseSince(text, time.Now()); err == nil {
				t.Errorf("%q: %v", text, got)
			}
		}
	})
}
