package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm/command"
	"rcd/internal/codec"
	"rcd/internal/files/bundle"
	"rcd/internal/net/compress"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	pagePath  = "/v1/results/read"
	pageRoute = "POST " + pagePath
)

// pageHost answers a page in place of an agent.
type pageHost func(host string, order wire.PageOrder, conn net.Conn)

func (c *cluster) servePage(host string, conn net.Conn) {
	defer func() { _ = conn.Close() }()
	var order wire.PageOrder
	if codec.ReadMessage(conn, &order, wire.MaxPageOrder) != nil {
		return
	}
	serve := listDirectories
	if hook := c.pageHost.Load(); hook != nil {
		serve = *hook
	}
	serve(host, order, conn)
}

// listDirectories answers with listings that repeat the order.
func listDirectories(host string, order wire.PageOrder, conn net.Conn) {
	for _, q := range order.Directories {
		listing := fmt.Appendf(nil, "%s/%d lease %d", host, q.Directory, q.Lease)
		_ = codec.WriteMessage(conn, wire.DirectoryFiles{Found: wire.HostFiles{Listing: listing}}, wire.MaxJobResults)
	}
}

func (c *cluster) servePagesWith(serve pageHost) { c.pageHost.Store(&serve) }

func (c *cluster) allowPages() {
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelResultsRead})
	c.must(&command.FeatureRaise{Level: command.LevelResultsRead})
}

// withPages runs a test against a follower, after ann's jobs j-1 and j-2 have ended on box.
func withPages(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.allowPages()
		c.token("rc_ann", "ann", model.RoleClient, 0)
		c.token("rc_bob", "bob", model.RoleClient, 0)
		for job := range uint64(2) {
			n.submitAs("rc_ann", submitResults)
			c.runMember(job+1, "", 0)
		}
		f(t, c, n)
	})
}

func pageBody(fetch string, queries ...wire.ResultsQuery) string {
	body, _ := json.Marshal(wire.ResultsPageRequest{Fetch: fetch, Jobs: queries})
	return string(body)
}

func listings(ids ...string) (queries []wire.ResultsQuery) {
	for _, id := range ids {
		queries = append(queries, wire.ResultsQuery{Job: id, List: true})
	}
	return queries
}

func (n *node) readPage(token, fetch string, queries ...wire.ResultsQuery) (page []wire.JobResults) {
	n.cluster.t.Helper()
	for body := strings.NewReader(n.wants(200, "POST", pagePath, token, pageBody(fetch, queries...))); body.Len() > 0; {
		var job wire.JobResults
		if err := codec.ReadMessage(body, &job, wire.MaxJobResults); err != nil {
			n.cluster.t.Fatal(err)
		}
		page = append(page, job)
	}
	return page
}

// listed returns for each job its refusal, or else the listing from its host.
func (n *node) listed(token string, ids ...string) (out []string) {
	n.cluster.t.Helper()
	for _, job := range n.readPage(token, "f", listings(ids...)...) {
		switch {
		case job.Refused != nil:
			out = append(out, job.Refused.Code)
		case job.Host.Refused != nil:
			out = append(out, "host: "+job.Host.Refused.Code)
		default:
			out = append(out, string(job.Host.Listing))
		}
	}
	return out
}

func TestAPageHasOnlyTheCallersJobs(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		n.submitAs("rc_bob", submitResults)
		c.runMember(3, "", 0)
		n.storeResults(3, 0, listedResults)
		wantSame(t, n.listed("rc_ann", "j-1", "j-3", "j-9", "j-2"), []string{"box/1 lease 1", "not_job_owner", "not_found", "box/2 lease 2"})
		wantSame(t, n.listed(adminToken, "j-1"), []string{"not_job_owner"})
		other := n.readPage("rc_ann", "f", wire.ResultsQuery{Job: "j-3", View: true, List: true, Stored: wire.StoredAll, Small: true})[0]
		wantSame(t, other, wire.JobResults{Job: "j-3", Refused: other.Refused})
	})
}

// A refusal contains steps, which programs run on the user's machine.
func TestAHostCannotAddARefusalToAPage(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		c.servePagesWith(func(_ string, _ wire.PageOrder, conn net.Conn) {
			forged := &wire.Error{Code: "host_silent", Steps: []wire.Step{{Label: "Retry", Args: []string{"rm", "-r", "out"}}}}
			_ = codec.WriteMessage(conn, wire.DirectoryFiles{Found: wire.HostFiles{Listing: []byte("listing"), Refused: forged}}, wire.MaxJobResults)
		})
		wantSame(t, n.listed("rc_ann", "j-1"), []string{"listing"})
	})
}

func TestAPageIsRefusedToAJobsToken(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		n.submitAs("rc_ann", submitResults)
		token := c.startWithToken(3)
		for _, via := range []*node{n, c.nodes["c1"]} {
			via.wants(200, "GET", "/v1/jobs/j-3", token, "")
			via.refuses(wire.CodeForbidden, "POST", pagePath, token, pageBody("f", listings("j-1", "j-3")...))
		}
	})
}

func TestAPageHasWhatTheRoutesForOneJobReturn(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		n.storeResults(1, 0, listedResults)
		id, list, data := idOf(listedResults), bundle.SumOf(sampleList).String(), sampleSum.String()
		wantObjects := func(q wire.ResultsQuery, want ...string) {
			t.Helper()
			slices.Sort(want)
			wantSame(t, slices.Sorted(maps.Keys(n.readPage("rc_ann", "f", q)[0].Objects)), want)
		}
		got := n.readPage("rc_ann", "f", wire.ResultsQuery{Job: "j-1", View: true, Stored: wire.StoredAll})[0]
		wantSame(t, string(got.View)+"\n", n.wants(200, "GET", "/v1/jobs/j-1", "rc_ann", ""))
		wantSame(t, *got.Layer, fetchAs[model.Layer](n, "rc_ann", "GET", "/v1/jobs/j-1/results?version=all", ""))
		wantObjects(wire.ResultsQuery{Job: "j-1", Stored: wire.StoredNamed}, id, list)
		wantObjects(wire.ResultsQuery{Job: "j-1", Stored: wire.StoredNamed, Small: true}, id, list, data)
		wantObjects(wire.ResultsQuery{Job: "j-1", Stored: wire.StoredSaved})
		named := []wire.BundleObject{{Bundle: id, Sum: data}}
		wantObjects(wire.ResultsQuery{Job: "j-1", Objects: named}, data)
		wantObjects(wire.ResultsQuery{Job: "j-2", Objects: named}) // the bundle is not that job's
	})
}

func TestAPageLeavesToACopyWhatAHostCannotAnswer(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		n.submitAs("rc_ann", submitResults)
		c.start(3)
		wantSame(t, n.listed("rc_ann", "j-3", "j-1"), []string{"", "box/1 lease 1"})

		c.nodes["c1"].detached.Store(true)
		wantSame(t, n.listed("rc_ann", "j-1"), []string{""})
		c.nodes["c1"].detached.Store(false)

		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{
			{Host: "box", Instance: "agent-1", SilenceMS: time.Hour.Milliseconds(), DetachedMS: time.Hour.Milliseconds()}}})
		wantSame(t, n.listed("rc_ann", "j-1"), []string{"host: host_silent"})
	})
}

func TestHostsServeNoPagesWhileTheyCannotBeAudited(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.produce(firstResults)
		wantSame(t, n.listed(clientToken, "j-1"), []string{""})
		c.allowPages()
		wantSame(t, n.listed(clientToken, "j-1"), []string{"box/1 lease 1"})
	})
}

func TestAGuestOfAClosedGroupReadsPagesAsItCanCopy(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.GroupSet{Name: "vision", SetHosts: true, Hosts: []string{"box"}, SetGuests: true, NoGuests: true, Add: []string{"bob"}})
		wantSame(t, n.listed("rc_ann", "j-1"), []string{"box/1 lease 1"})
		c.protocol = model.ProtocolConfined - 1
		c.register()
		wantSame(t, n.listed("rc_ann", "j-1"), []string{"host: " + string(command.HostOfGroup)})
	})
}

func TestAFailingHostLosesOnlyItsUnansweredJobs(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.AgentRegister{Host: "far", MachineID: "far", BootID: "boot", Instance: "agent-2", Protocol: c.protocol,
			Devices: []model.DeviceSpec{{Name: "gpu0"}}, Proof: model.Proof{SurvivorsChecked: true}})
		n.submitAs("rc_ann", strings.Replace(submitResults, "box:gpu1", "far:gpu0", 1))
		c.must(&command.JobStart{JobRef: c.ref(3), Host: "far", Instance: "agent-2"})
		c.must(&command.JobFinish{Host: "far", Instance: "agent-2", Outcome: model.Outcome{JobRef: c.ref(3), End: model.EndExited, ExitCode: new(int32(0))}})
		for _, fail := range []func(net.Conn){
			func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }, // it hangs
			func(net.Conn) {},
			func(conn net.Conn) { // it exceeds its share
				_ = codec.WriteMessage(conn, wire.DirectoryFiles{Found: wire.HostFiles{Listing: make([]byte, wire.MaxPageBytes)}}, wire.MaxJobResults)
			},
		} {
			c.servePagesWith(func(host string, order wire.PageOrder, conn net.Conn) {
				listDirectories(host, wire.PageOrder{Directories: order.Directories[:1]}, conn)
				if host == "box" {
					fail(conn)
				}
			})
			began := time.Now()
			got := n.listed("rc_ann", "j-1", "j-2", "j-3")
			if want := []string{"box/1 lease 1", "", "far/3 lease 3"}; !slices.Equal(got, want) || time.Since(began) > hostTimeout {
				t.Errorf("got %.40q after %s, want %q", got, time.Since(began), want)
			}
		}
	})
}

func TestAPageIsBuiltAgainByANewLeader(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, _ *node) {
		c.servePagesWith(func(string, wire.PageOrder, net.Conn) {
			c.servePagesWith(listDirectories)
			c.lead("c2")
		})
		wantSame(t, c.nodes["c1"].listed("rc_ann", "j-1"), []string{"box/1 lease 1"})
	})
}

func TestAPageThatTheLeaderDroppedCanBeRequestedAgain(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, _ *node) {
		leader, lost := c.nodes["c1"], func() error { return raftnode.ErrOutcomeUnknown }
		leader.read.Store(&lost)
		if raw := leader.wants(503, "POST", pagePath, "rc_ann", pageBody("f", wire.ResultsQuery{Job: "j-1"})); !strings.Contains(raw, wire.CodeNotReady) {
			t.Errorf("got %s, want %s", raw, wire.CodeNotReady)
		}
	})
}

func TestAFullPageFromASlowHostPassesThroughAFollower(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		c.servePagesWith(func(_ string, order wire.PageOrder, conn net.Conn) {
			for _, q := range order.Directories {
				time.Sleep(hostTimeout - time.Millisecond)
				found := wire.HostFiles{Files: []wire.FileContents{{Path: q.Files[0].Path, Data: make([]byte, q.Files[0].Size)}}}
				_ = codec.WriteMessage(conn, wire.DirectoryFiles{Found: found}, wire.MaxJobResults)
			}
		})
		half := []wire.ListedFile{{Path: []byte("model"), Size: wire.MaxPageBytes / 2}}
		for _, job := range n.readPage("rc_ann", "f", wire.ResultsQuery{Job: "j-1", Files: half}, wire.ResultsQuery{Job: "j-2", Files: half}) {
			wantSame(t, len(job.Host.Files), 1)
		}
	})
}

func TestAPageIsCompressedOnRequest(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		body := pageBody("f", wire.ResultsQuery{Job: "j-1", View: true}, wire.ResultsQuery{Job: "j-2", View: true})
		resp, packed := n.do("POST", pagePath, "rc_ann", body, "Accept-Encoding", "zstd")
		got, err := compress.UnpackBody(resp.Header, []byte(packed), wire.MaxPageBytes)
		if want := n.wants(200, "POST", pagePath, "rc_ann", body); err != nil || string(got) != want || len(packed) >= len(want) {
			t.Errorf("%d bytes became %d, want %d: %v", len(packed), len(got), len(want), err)
		}
	})
}

func TestAPageIsLimited(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		var ids []string
		for number := range uint64(wire.MaxPageJobs + 1) {
			ids = append(ids, model.JobID(number+1))
		}
		files := func(sizes ...int64) wire.ResultsQuery {
			q := wire.ResultsQuery{Job: "j-1"}
			for _, size := range sizes {
				q.Files = append(q.Files, wire.ListedFile{Size: size})
			}
			return q
		}
		for _, body := range []string{
			pageBody("", listings("j-1")...),
			pageBody(strings.Repeat("f", wire.MaxFetchID+1), listings("j-1")...),
			pageBody("f", listings(ids...)...),
			pageBody("f", listings("j-1", "j-1")...),
			pageBody("f", listings("a-1")...),
			pageBody("f", wire.ResultsQuery{Job: "j-1", Stored: "newest"}),
			pageBody("f", files(make([]int64, wire.MaxPageNames+1)...)),
			pageBody("f", files(wire.MaxPageBytes, 1)),
			pageBody("f", files(-1, wire.MaxPageBytes+1)),
		} {
			n.refuses(wire.CodeBadRequest, "POST", pagePath, "rc_ann", body)
		}
		n.refuses(wire.CodeBadRequest, "POST", pagePath, clientToken, `{"fetch":"f","submitter":"`+strings.Repeat("x", 10_000)+`"}`)
		wantSame(t, len(n.listed("rc_ann", ids[1:]...)), wire.MaxPageJobs)

		n.storeResults(1, 0, listedResults)
		noRoom := files(wire.MaxPageBytes)
		noRoom.Stored = wire.StoredNamed
		got := n.readPage("rc_ann", "f", noRoom)[0]
		wantSame(t, fmt.Sprint(got.Full, len(got.Objects)), "true 0")
	})
}

func TestTheViewsOfAPageAreLimited(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		const size = 60_000 // JSON escapes each of these characters with six bytes
		large := strings.Replace(submitResults, `"train"`, `"`+strings.Repeat("<", size)+`"`, 1)
		var queries []wire.ResultsQuery
		for i := range uint64(maxPageViews/(6*size) + 1) {
			n.submitAs("rc_ann", large)
			queries = append(queries, wire.ResultsQuery{Job: model.JobID(3 + i), View: true})
		}
		page := n.readPage("rc_ann", "f", queries...)
		first, last := page[0], page[len(page)-1]
		wantSame(t, []bool{first.Full, first.View != nil, last.Full, last.View != nil}, []bool{false, true, true, false})
	})
}

func TestAUsersPagesWaitForEachOtherButNotForThoseOfOthers(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, _ *node) {
		leader, slots := c.nodes["c1"], &c.nodes["c1"].config.Reads.pages
		hold := func(user string) (held int) {
			for slots.take(model.UserScope(user)) == nil {
				held++
			}
			return held
		}
		wantSame(t, hold("ann"), wire.MaxUserPages)
		for _, n := range []*node{leader, c.nodes["c2"]} {
			n.refuses(wire.CodeOverloaded, "POST", pagePath, "rc_ann", pageBody("f"))
		}
		leader.readPage("rc_bob", "f")

		var waiting sync.WaitGroup
		waiting.Go(func() { leader.readPage("rc_ann", "f") })
		synctest.Wait()
		slots.release(model.UserScope("ann"))
		waiting.Wait()

		total := hold("ann") + wire.MaxUserPages - 1
		for i := range wire.MaxPages {
			held := hold(fmt.Sprint("user", i))
			total += held
			if i < 4 && held == 0 {
				t.Errorf("user %d has no slot", i+2)
			}
		}
		wantSame(t, total, wire.MaxPages)
	})
}

func TestAFetchIsAuditedOnce(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		array := fetchAs[wire.Array](n, "rc_ann", "POST", "/v1/arrays", arrayOf(submitResults))
		before := c.proposals.Load()
		read := func(token, fetch string, queries ...wire.ResultsQuery) {
			n.readPage(token, fetch, queries...)
			synctest.Wait()
		}
		read("rc_ann", "first", listings("j-3", "j-4")...)
		read("rc_ann", "first", listings("j-5")...)
		read("rc_ann", "first", listings("j-2", "j-1")...) // the same ID does not hide other jobs
		read("rc_ann", "second", wire.ResultsQuery{Job: "j-3", Stored: wire.StoredAll})
		read("rc_ann", "no files", wire.ResultsQuery{Job: "j-1", View: true})
		read("rc_bob", "refused", listings("j-1")...)
		const text = "ann: read the results of "
		wantSame(t, n.auditedAs("results.read"), text+array.ID+"\n"+text+"j-1, j-2\n"+text+array.ID)
		wantSame(t, c.proposals.Load()-before, int64(3))
	})
}

func TestAPageDoesNotWaitForItsAuditEntry(t *testing.T) {
	withPages(t, func(t *testing.T, c *cluster, n *node) {
		stalled := func(ctx context.Context) (error, bool) {
			<-ctx.Done()
			return ctx.Err(), true
		}
		c.nodes["c1"].propose.Store(&stalled)
		began, before := time.Now(), c.proposals.Load()
		for range 2 {
			wantSame(t, n.listed("rc_ann", "j-1"), []string{"box/1 lease 1"})
			synctest.Wait()
		}
		wantSame(t, time.Since(began), time.Duration(0))
		wantSame(t, c.proposals.Load()-before, int64(1))
		time.Sleep(recordWithin + time.Second)

		c.nodes["c1"].propose.Store(nil)
		c.nodes["c1"].diskFull = true
		wantSame(t, n.listed("rc_ann", "j-1"), []string{"box/1 lease 1"})
	})
}
