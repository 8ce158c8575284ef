package api

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	deleteResultsRoute = "POST /v1/jobs/{id}/results/delete"
	deletePageRoute    = "POST /v1/results/delete"
)

func TestHostsDeleteOnlyResultsThatNoJobNeeds(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/jobs/j-1/results/delete"
		deletes := func(state string, bytes int64) {
			t.Helper()
			got := fetchAs[wire.ResultsDeletion](n, clientToken, "POST", path, `{"submitter":"ann@box"}`)
			wantSame(t, got, wire.ResultsDeletion{JobID: "j-1", Hosts: []wire.HostDeletion{{Host: "box", State: state, Bytes: bytes}}})
		}
		n.submit(submitResults)
		n.refuses(wire.CodeResultsInUse, "POST", path, clientToken, "")
		c.runMember(1, "", 0)
		c.protocol = wire.AgentProtocol
		c.register()
		deletes(wire.DeletionDone, 1500)
		n.refuses(command.NotJobOwner, "POST", path, clientToken, `{"submitter":"bob"}`)
		n.wants(404, "POST", "/v1/jobs/j-9/results/delete", clientToken, "")

		c.nodes["c1"].detached.Store(true)
		deletes(wire.DeletionHostAway, 0)
		c.nodes["c1"].detached.Store(false)

		n.submit(submitTrue)
		c.runMember(2, "", 0)
		n.refuses(command.NoResults, "POST", "/v1/jobs/j-2/results/delete", clientToken, "")
		n.submit(submitAfter(`"from":["j-1"]`))
		n.refuses(wire.CodeResultsInUse, "POST", path, clientToken, "")
	})
}

func TestADeletionIsAuditedOnceForEachCaller(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/jobs/j-1/results/delete"
		n.submit(submitResults)
		c.runMember(1, "", 0)
		// This deletion must not be audited, because the cluster has not enabled that feature yet.
		n.wants(200, "POST", path, adminToken, `{"submitter":"early"}`)
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelResultsDelete})
		c.must(&command.FeatureRaise{Level: command.LevelResultsDelete})
		c.nodes["c1"].resultsInUse.Store(true)
		n.wants(200, "POST", path, adminToken, `{"submitter":"refused"}`)
		wantSame(t, n.auditedAs("results.delete"), "refused: attempt to delete the files of j-1 from its hosts")
		c.nodes["c1"].resultsInUse.Store(false)
		for range 2 {
			n.wants(200, "POST", path, clientToken, `{"submitter":"ann@box"}`)
			n.wants(200, "POST", path, adminToken, `{"submitter":"root"}`)
		}
		var got []string
		for _, change := range n.audits("").Changes {
			if change.Action == "results.delete" {
				got = append(got, brief(change))
			}
		}
		wantSame(t, got, []string{"refused?|admin||results.delete|j-1|accepted", "ann@box?|client||results.delete|j-1|accepted", "root?|admin||results.delete|j-1|accepted"})
	})
}

func (n *node) Purge(_ context.Context, _ string, _ []string, _ []fsm.BundleUser) wire.Purge {
	return wire.Purge{Controllers: []string{"c3"}, SameFiles: []string{"j-2"}, OtherFiles: []string{"j-3"}}
}

func TestOnlyTheOwnerAndAdministratorsPurge(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/jobs/j-1/results/delete"
		n.submit(submitResults)
		c.runMember(1, "", 0)
		n.refuses(command.FeatureRefused, "POST", path, adminToken, `{"purge":true}`)
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelPurge})
		c.must(&command.FeatureRaise{Level: command.LevelPurge})
		n.refuses(command.NotJobOwner, "POST", path, clientToken, `{"submitter":"bob","purge":true}`)
		if got := fetchAs[wire.ResultsDeletion](n, adminToken, "POST", path, `{"purge":true}`); got.Purge == nil || got.Purge.Controllers == nil {
			t.Errorf("the response lacks what remains: %+v", got)
		}
	})
}

// serveDeletions simulates an agent that frees as many bytes as a job's number.
func serveDeletions(conn net.Conn, orders []wire.DeleteOrder) {
	defer func() { _ = conn.Close() }()
	for _, order := range orders {
		if order.Unfetched {
			serveUnfetchedDeletion(conn, order)
			continue
		}
		_ = wire.WriteFrame(conn, wire.HostResultsFrame(wire.HostResults{State: wire.DeletionDone, Bytes: int64(order.Directory)})) // the test checks the response
	}
}

// deletesPage checks the outcomes of a page: a refusal's code, or each host's state and bytes.
func (n *node) deletesPage(t *testing.T, token, body, want string) wire.DeletionPageResult {
	t.Helper()
	result := fetchAs[wire.DeletionPageResult](n, token, "POST", "/v1/results/delete", body)
	var got []string
	for _, d := range result.Deletions {
		if d.Refused != nil {
			got = append(got, fmt.Sprint(d.Status, " ", d.Refused.Code))
		}
		for _, h := range d.Hosts {
			got = append(got, fmt.Sprint(h.State, " ", h.Bytes))
		}
	}
	wantSame(t, strings.Join(got, ", "), want)
	return result
}

// runPage leaves the finished jobs j-1 and j-3 of ann@box, j-2 of bob, and ann@box's unfinished j-4.
func (c *cluster) runPage(n *node, level uint32) {
	c.protocol = wire.AgentProtocol
	c.register()
	c.must(&command.MemberPut{ID: "c1", Supports: level})
	c.must(&command.FeatureRaise{Level: level})
	for i, submitter := range []string{"ann@box", "bob", "ann@box"} {
		n.submit(strings.Replace(submitResults, "ann@box", submitter, 1))
		c.runMember(uint64(i+1), "", 0)
	}
	n.submit(submitResults)
}

func TestAPageDeletesOnlyWhatItsCallerMay(t *testing.T) {
	for _, purge := range []bool{false, true} {
		withResults(t, func(t *testing.T, c *cluster, n *node) {
			c.runPage(n, command.LevelPurge)
			body := fmt.Sprintf(`{"submitter":"ann@box","purge":%v,"jobs":["j-3","j-2","j-9","j-4","j-1"]}`, purge)
			for range 2 {
				result := n.deletesPage(t, clientToken, body, "deleted 3, 403 not_job_owner, 404 not_found, 409 results_in_use, deleted 1")
				wantSame(t, result.Purge != nil, purge)
			}
			var audited []string
			for _, change := range n.audits("").Changes {
				if change.Action == "results.delete" {
					audited = append(audited, brief(change))
				}
			}
			slices.Sort(audited)
			suffix := "|accepted"
			if purge {
				suffix = " purge" + suffix
			}
			wantSame(t, audited, []string{"ann@box?|client||results.delete|j-1" + suffix, "ann@box?|client||results.delete|j-3" + suffix})
			for number, want := range map[uint64]bool{1: purge, 2: false, 3: purge, 4: false} {
				wantSame(t, c.job(number).WorkState().Purged, want)
			}
		})
	}
}

func TestAPageIsDeletedDespiteAFailingLog(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const body = `{"submitter":"root","jobs":["j-1","j-2"]}`
		c.runPage(n, command.LevelResultsDelete)
		c.nodes["c1"].propose.Store(hook(slices.Repeat([]error{raftnode.ErrOverloaded}, 100)...))
		n.deletesPage(t, adminToken, body, "deleted 1, deleted 2")
		c.nodes["c1"].propose.Store(nil)
		n.refuses(command.FeatureRefused, "POST", "/v1/results/delete", adminToken, `{"purge":true,"jobs":["j-1"]}`)

		c.nodes["c1"].detached.Store(true)
		n.deletesPage(t, adminToken, body, "host_away 0, host_away 0")
	})
}

func TestAPageOfDirectoriesNamesItsCallerToTheHost(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.runPage(n, command.LevelResultsDelete)
		c.token("rc_ann", "ann", model.RoleClient, 0)
		c.token("rc_eve", "eve", model.RoleClient, 0)
		const directories = `"directories":[{"host":"box","job_id":"j-90","lease_id":"l-7"},{"host":"box","job_id":"j-91","lease_id":"l-8"},` +
			`{"host":"box","job_id":"j-4","lease_id":"l-7"},{"host":"gone","job_id":"j-90"}]`
		n.deletesPage(t, "rc_ann", "{"+directories+"}", "deleted 300, nothing 0, in_use 0, 404 not_found")
		n.deletesPage(t, "rc_eve", `{"submitter":"ann",`+directories+"}", "nothing 0, nothing 0, in_use 0, 404 not_found")
		n.wants(400, "POST", "/v1/results/delete", "rc_ann", `{"purge":true,`+directories+"}")
		n.wants(400, "POST", "/v1/results/delete", "rc_ann", `{"jobs":[`+strings.Repeat(`"j-1",`, wire.MaxDeletionPage)+`"j-1"]}`)
	})
}
