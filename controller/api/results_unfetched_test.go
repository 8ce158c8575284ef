package api

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/internal/version"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

const (
	listUnfetchedRoute    = "POST /v1/unfetched:list"
	deleteUnfetchedRoute  = "POST /v1/hosts/{id}/unfetched/delete"
	readUnfetchedRoute    = "GET /v1/hosts/{id}/unfetched/files"
	unfetchedReceiptRoute = "POST /v1/hosts/{id}/unfetched/fetched"
	listUnfetchedPath     = "/v1/unfetched:list"
)

func keyOfUser(name string) string { return model.OwnerKey(model.UserScope(name), name) }

// framePauses makes the simulated agent slow for some users.
var framePauses = map[string]time.Duration{"distant": hostTimeout - time.Millisecond, "stalled": hostTimeout + time.Second}

// serveUnfetched simulates an agent that ignores the order's filters, so that only the leader's
// check hides other users' directories.
func serveUnfetched(conn net.Conn, order wire.UnfetchedOrder) {
	defer func() { _ = conn.Close() }()
	if order.Fetched != "" {
		return
	}
	pause := framePauses[order.Submitter]
	for _, reply := range []wire.UnfetchedReply{
		{Directories: []wire.HostDirectory{
			{Directory: 1, Lease: 1, Owner: keyOfUser("ann"), Submitter: "ann", Bytes: 100, AgeMS: 5000},
			{Directory: 1, Owner: keyOfUser("ann"), Submitter: "ann", Bytes: 50, SetAside: true},
			{Directory: 90, Lease: 7, Owner: keyOfUser("ann"), Submitter: "ann", Bytes: 300},
		}},
		{State: wire.InventoryComplete, Directories: []wire.HostDirectory{
			{Directory: 91, Path: "/var/lib/rc-agent-files/j-91", Owner: keyOfUser("bob"), Submitter: "bob", Bytes: 200},
			{Directory: 92, Owner: model.OwnerKey("shared", "ann"), Submitter: "ann", Bytes: 20},
			{Directory: 93, Bytes: 10, OtherCluster: true},
		}},
	} {
		time.Sleep(pause)
		_ = wire.WriteFrame(conn, wire.UnfetchedFrame(reply)) // the test checks the response
	}
}

// serveUnfetchedDeletion simulates an agent whose directories of lease 7 belong to ann.
func serveUnfetchedDeletion(conn net.Conn, order wire.DeleteOrder) {
	outcome := wire.HostResults{State: wire.DeletionNothing}
	if permitted := order.Admin || order.Owner == keyOfUser("ann"); permitted && order.Lease == 7 {
		outcome = wire.HostResults{State: wire.DeletionDone, Bytes: 300}
	}
	_ = wire.WriteFrame(conn, wire.HostResultsFrame(outcome)) // the test checks the response
}

func withUnfetched(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const level = version.PreviousLevel + 1
		c.must(&command.MemberPut{ID: "c1", Supports: level})
		c.must(&command.FeatureRaise{Level: level})
		c.protocol = wire.AgentProtocol
		c.register()
		c.token("rc_ann", "ann", model.RoleClient, 0)
		c.token("rc_bob", "bob", model.RoleClient, 0)
		f(t, c, n)
	})
}

func (n *node) unfetched(token, body string) wire.UnfetchedList {
	n.cluster.t.Helper()
	return fetchAs[wire.UnfetchedList](n, token, "POST", listUnfetchedPath, body)
}

func (n *node) wantUnfetched(token, body, want string) {
	n.cluster.t.Helper()
	var got []string
	for _, r := range n.unfetched(token, body).Results {
		got = append(got, r.JobID)
	}
	wantSame(n.cluster.t, strings.Join(got, " "), want)
}

func TestOnlyAdministratorsListTheUnfetchedResultsOfOthers(t *testing.T) {
	withUnfetched(t, func(t *testing.T, c *cluster, n *node) {
		n.wantUnfetched("rc_ann", "", "j-90 j-1 j-1")
		wantSame(t, n.unfetched("rc_ann", `{"user":"ann"}`).OtherTokenBytes, 20)
		n.wantUnfetched("rc_bob", `{"submitter":"ann"}`, "j-91")
		n.wantUnfetched(clientToken, `{"submitter":"ann","user":"ann"}`, "")
		n.refuses(wire.CodeForbidden, "POST", listUnfetchedPath, "rc_bob", `{"user":"ann"}`)
		n.refuses(wire.CodeForbidden, "POST", listUnfetchedPath, "rc_bob", `{"all_users":true}`)
		n.refuses(wire.CodeBadRequest, "POST", listUnfetchedPath, clientToken, "")
		n.wantUnfetched(adminToken, `{"submitter":"root"}`, "")
		n.wantUnfetched(adminToken, `{"user":"ann"}`, "j-90 j-1 j-1 j-92")
		n.wantUnfetched(adminToken, `{"all_users":true}`, "j-90 j-91 j-1 j-1 j-92 j-93")
		n.refuses(wire.CodeBadRequest, "POST", listUnfetchedPath, adminToken, `{"all_users":true,"job_id":"last"}`)
	})
}

func TestTheHistoryOnlyAddsDetailsToUnfetchedResults(t *testing.T) {
	withUnfetched(t, func(t *testing.T, c *cluster, n *node) {
		fetchAs[wire.Array](n, "rc_ann", "POST", "/v1/arrays", arrayOf(strings.Replace(submitResults, "{", `{"name":"train",`, 1)))
		if running := n.unfetched("rc_ann", "").Results[1]; !running.InUse {
			t.Errorf("the directory of an unfinished job is not in use: %+v", running)
		}
		c.runMember(1, "", 0)
		wantSame(t, n.unfetched("rc_ann", "").Results, []wire.UnfetchedResults{
			{JobID: "j-90", Kind: wire.UnfetchedNotInHistory, Host: "box", LeaseID: "l-7", User: "ann", Bytes: 300},
			{JobID: "j-1", Kind: wire.UnfetchedDirectory, Host: "box", LeaseID: "l-1", User: "ann", Name: "train", Array: "a-1", Bytes: 100, AgeSeconds: 5},
			{JobID: "j-1", Kind: wire.UnfetchedEarlierAttempt, Host: "box", User: "ann", Name: "train", Array: "a-1", Bytes: 50, FetchFlag: "--unfetched"},
		})
	})
}

func TestLastCopiesAreListedEvenIfNoHostResponds(t *testing.T) {
	withUnfetched(t, func(t *testing.T, c *cluster, n *node) {
		wantHost := func(state string) {
			t.Helper()
			list := n.unfetched("rc_ann", "")
			if h := list.Hosts[0]; h.Host != "box" || h.State != state || h.Message == "" {
				t.Errorf("%+v, want the state %s and a message", h, state)
			}
		}
		n.submitAs("rc_ann", submitResults)
		c.runMember(1, "", 0)
		n.storeResults(1, 0, firstResults)
		c.nodes["c1"].detached.Store(true)
		wantHost(wire.InventoryHostAway)
		n.wantUnfetched("rc_ann", "", "")

		c.must(&command.ResultsRelease{JobRef: model.JobRef{Job: 1, Lease: 1}, Host: "box"})
		c.advance(time.Minute)
		if got := n.unfetched("rc_ann", "").Results; len(got) != 1 || got[0].Kind != wire.UnfetchedLastCopy || got[0].Bytes == 0 || got[0].Age() < time.Minute {
			t.Errorf("got %+v, want a last copy with a size, and an age of a minute", got)
		}
		n.wantUnfetched("rc_ann", `{"job_id":"j-1"}`, "j-1")
		n.wantUnfetched("rc_ann", `{"job_id":"j-2"}`, "")
		n.wantUnfetched("rc_ann", `{"host":"box"}`, "")
		n.wantUnfetched("rc_bob", "", "")
		n.wantUnfetched(clientToken, `{"submitter":"ann"}`, "")
		n.wantUnfetched(adminToken, `{"user":"ann"}`, "j-1")

		n.refuses(wire.CodeNotFound, "POST", listUnfetchedPath, "rc_ann", `{"host":"far"}`)
	})
}

func TestASlowHostIsNotReportedAsUnreachable(t *testing.T) {
	withUnfetched(t, func(t *testing.T, _ *cluster, n *node) {
		wantSame(t, n.unfetched(adminToken, `{"user":"stalled"}`).Hosts[0].State, wire.InventoryMeasuring)
		wantSame(t, n.unfetched(adminToken, `{"user":"distant"}`).Hosts[0].State, wire.InventoryComplete)
	})
}

func TestAJobsListCoversItsHostsAndALaterRanksOnlyItsOwn(t *testing.T) {
	withUnfetched(t, func(t *testing.T, c *cluster, n *node) {
		for _, host := range []string{"left", "right"} {
			devices := []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: "pool", Value: "pair"}}}}
			c.must(&command.AgentRegister{Host: host, Instance: "i1", MachineID: host, Protocol: wire.AgentProtocol, Devices: devices})
		}
		n.submitAs("rc_ann", `{"selector":"pool=pair","hosts":2,"command":["train"],"results":["planted"]}`)
		wantHosts := func(body, want string) {
			t.Helper()
			var got []string
			for _, h := range n.unfetched("rc_ann", body).Hosts {
				got = append(got, h.Host)
			}
			wantSame(t, strings.Join(got, " "), want)
		}
		wantHosts(`{"job_id":"j-1"}`, "box left right")
		wantHosts(`{"job_id":"j-2"}`, c.job(2).Host)
		wantHosts(`{"job_id":"j-2","host":"`+c.job(1).Host+`"}`, "")

		c.nodes["c1"].detached.Store(true)
		wantHosts(`{"job_id":"j-1"}`, "left right")
		wantHosts(`{"job_id":"j-1","host":"box"}`, "box")
		wantHosts(`{"job_id":"j-90"}`, "box left right")
	})
}

func TestAHostLearnsWhoDeletesAnUnfetchedDirectory(t *testing.T) {
	withUnfetched(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/hosts/box/unfetched/delete"
		deletes := func(token, job, want string) {
			t.Helper()
			body := `{"submitter":"ann","job_id":"` + job + `","lease_id":"l-7"}`
			wantSame(t, fetchAs[wire.HostDeletion](n, token, "POST", path, body).State, want)
		}
		deletes("rc_ann", "j-90", wire.DeletionDone)
		wantSame(t, n.auditedAs("results.delete"), "ann: attempt to delete the files of j-90 from its hosts")
		deletes("rc_bob", "j-90", wire.DeletionNothing)
		deletes(clientToken, "j-90", wire.DeletionNothing)
		deletes(adminToken, "j-90", wire.DeletionDone)

		n.submitAs("rc_ann", submitResults)
		deletes("rc_ann", "j-1", wire.DeletionInUse)
		c.runMember(1, "", 0)
		deletes("rc_ann", "j-1", wire.DeletionDone)
		n.submitAs("rc_ann", submitAfter(`"from":["j-1"]`))
		deletes(adminToken, "j-1", wire.DeletionInUse)

		c.nodes["c1"].detached.Store(true)
		deletes("rc_ann", "j-90", wire.DeletionHostAway)
		n.refuses(wire.CodeBadRequest, "POST", path, "rc_ann", `{"job_id":"j-90","lease_id":"7"}`)
		n.refuses(wire.CodeNotFound, "POST", "/v1/hosts/far/unfetched/delete", "rc_ann", `{"job_id":"j-90"}`)
	})
}

func TestEveryoneDownloadsUnfetchedResultsUnderTheirOwnKey(t *testing.T) {
	withUnfetched(t, func(t *testing.T, c *cluster, n *node) {
		c.token("rc_root", "root", model.RoleAdmin, 0)
		upgrade := []string{"Connection", "Upgrade", "Upgrade", relay.UpgradeProtocol}
		for user, headers := range map[string][]string{"ann": upgrade, "bob": {"Accept", wire.StreamMediaType}, "root": upgrade} {
			resp, err := n.try(t.Context(), "GET", "/v1/hosts/box/unfetched/files?job=j-90&lease=l-7&submitter=ann", "rc_"+user, "", headers...)
			if err != nil {
				t.Fatal(err)
			}
			want := fmt.Sprint(model.LayerPart{Job: "j-90", Host: "box", Directory: 90, Lease: 7}, keyOfUser(user))
			if frame, err := wire.ReadFrame(resp.Body, nil); err != nil || !strings.Contains(string(frame.Payload), want) {
				t.Errorf("%s: the host has received %q (%v), want %q", user, frame.Payload, err, want)
			}
			_ = resp.Body.Close()
			produced.answer("GET", "/v1/hosts/{id}/unfetched/files", resp.StatusCode, "", nil)
		}
		resp, raw := n.do("GET", "/v1/hosts/far/unfetched/files?job=j-90", "rc_ann", "", upgrade...)
		wantError(t, resp, raw, 404, wire.CodeNotFound)
		n.wants(426, "GET", "/v1/hosts/box/unfetched/files?job=j-90", "rc_ann", "")

		receipt := `{"job_id":"j-90","version":"` + sampleID + `"}`
		n.wants(200, "POST", "/v1/hosts/box/unfetched/fetched", "rc_ann", receipt)
		n.refuses(wire.CodeNotFound, "POST", "/v1/hosts/far/unfetched/fetched", "rc_ann", receipt)
		n.refuses(wire.CodeBadRequest, "POST", "/v1/hosts/box/unfetched/fetched", "rc_ann", `{"job_id":"j-90"}`)
	})
}
