package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http/httptrace"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api/peer"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

var update = flag.Bool("update", false, "write the golden files")

// secret must not appear in any line. It is in environments and in the parts of IDs and commands
// that are cut off.
const secret = "s3cret"

func sampleLog(t *testing.T) LogPage {
	t.Helper()
	code := int32(3)
	request := command.Request{Scope: "client:0", ID: "h:0123456789ab-" + secret, Strict: true}
	long := strings.Repeat("long ", 50)
	entry := func(commands ...any) []byte {
		var raw [][]byte
		for _, body := range commands {
			r := command.Request{}
			if _, ok := body.(*command.JobEnqueue); ok {
				r = request
			}
			cmd, err := command.Encode(r, body)
			if err != nil {
				t.Fatal(err)
			}
			raw = append(raw, cmd)
		}
		data, err := command.EncodeEntry(2, 1_772_366_400_123_000_000, raw)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	ref := model.JobRef{Job: 4, Lease: 5}
	bodies := [][]any{
		{&command.EpochBegin{Node: "c1", MedianMS: 1_772_366_400_000, WallMS: 1}},
		{&command.EpochBegin{Node: "c2\nforged 9 line"}},
		{&command.AgentRegister{Host: "box", MachineID: "0123456789ab" + secret, Instance: "0123456789abcdef", Devices: make([]model.DeviceSpec, 2), Jobs: []model.JobRef{ref}, Proof: model.Proof{SurvivorsChecked: true}}},
		{&command.AgentRegister{Host: "box", Instance: "i", Proof: model.Proof{SurvivorsFound: true, Detail: "pid 7 (sleep)"}, RequireManualClear: true}},
		{
			&command.JobEnqueue{Jobs: []model.JobSpec{{Pinned: "box:gpu0", Submitter: "ann@box", Command: []string{"sh", "-c", "echo\nhi"}, Env: map[string]string{"TOKEN": secret, secret: "x"}, Priority: 2, MaxRuntimeS: 60, NoWait: true}}},
			&command.JobEnqueue{Jobs: []model.JobSpec{{Selector: "vram>=40G", Submitter: "bob", Command: []string{long, long, secret}}, {}}},
			&command.JobEnqueue{Jobs: []model.JobSpec{{Kind: model.KindHold, Pinned: "box:gpu1", Submitter: "eve", MaxRuntimeS: 600, SessionS: 30}}},
			&command.JobEnqueue{Jobs: []model.JobSpec{{Hold: 4, Submitter: "eve", Command: []string{"nvidia-smi"}}}},
			&command.JobStart{JobRef: ref, Host: "box"},
		},
		{&command.JobFinish{Host: "box", Outcome: model.Outcome{JobRef: ref, ExitCode: &code, Reason: "cancelled", OutputKnown: true, OutputLength: 12, OutputGap: true, Faults: []model.Fault{{Detail: "pid 9"}}}}},
		{&command.JobFinish{Host: "box", Outcome: model.Outcome{JobRef: ref, End: model.EndSupervisorDied}}},
		{&command.JobKill{Job: 4, By: "root", Admin: true, Detached: true, Identity: "admin:" + secret}},
		append([]any{&command.DeviceClear{Device: "box:gpu0"}}, fleetCommands(ref)...),
		{&command.Sweep{
			Silent: []command.AgentSilence{{Host: "a", SilenceMS: 10}, {Host: "b", SilenceMS: 300_000}}, Missing: []command.MissingLease{{Lease: 5, MissingMS: 1}},
			Contacts: []command.AgentContact{{Host: "c"}}, Unordered: []uint64{4}, EpochMS: 40_000,
		}, &command.Sweep{EpochMS: 50_000},
			&command.Sweep{EpochMS: 60_000, Sessions: []command.SessionSilence{{Job: 4, SilenceMS: 15_000}, {Job: 6}}}},
		{&command.JobPrune{Limit: 500},
			&command.Recover{Host: "box", Instance: "instance-1" + secret, Jobs: []model.JobRef{ref}, Proof: model.Proof{SurvivorsChecked: true}},
			&command.MemberPut{ID: "c2", Incarnation: "incarnation1" + secret, Supports: 1, Build: "1.2"}, &command.MemberRemove{ID: "c9"},
			&command.FeatureRaise{Level: 2},
			&command.Checkpoint{Index: 1000, Voters: 3, Reports: []command.DigestReport{{Node: "c1", Digest: []byte("0123456789abcdef")}, {Node: "c2", Digest: []byte("fedcba9876543210")}}}},
		{&command.ConfigSet{Settings: []command.Setting{{Name: "aging_ms", Value: 0}, {Name: "holdoff_ms", Value: 30_000}}}},
		{},
	}
	page := LogPage{First: 1, Commit: 15}
	at := time.Date(2026, 3, 1, 12, 0, 0, 5e6, time.FixedZone("", 3600))
	page.Entries = append(page.Entries,
		inspect.Entry{Index: 1, Term: 1, Appended: at, Kind: inspect.Configuration, Members: []inspect.Member{{ID: "c1", Addr: "box:7000", Voter: true}, {ID: "c2"}}},
		inspect.Entry{Index: 2, Term: 2, Appended: at, Kind: inspect.Noop})
	for i, commands := range bodies {
		page.Entries = append(page.Entries, inspect.Entry{Index: uint64(i + 3), Term: 2, Kind: inspect.Command, Data: entry(commands...)})
	}
	page.Entries = append(page.Entries,
		inspect.Entry{Index: 16, Term: 3, Uncommitted: true, Appended: at, Kind: inspect.Command, Data: entry(&command.DeviceClear{Device: "box:gpu0"})},
		inspect.Entry{Index: 17, Term: 3, Uncommitted: true, Appended: at, Kind: inspect.Command, Data: []byte("not an entry")})
	page.Last = 17
	return page
}

// fleetCommands returns the commands about labels, sheets, leases and devices.
func fleetCommands(ref model.JobRef) []any {
	return []any{
		&command.LabelsReplace{Host: "box", Instance: "0123456789ab" + secret, Source: model.Detected, Sets: []model.DeviceLabels{{Name: "gpu0", Labels: make([]model.KV, 3)}, {Name: "gpu1"}}},
		&command.SheetPut{Host: "box", Sheets: []model.SheetText{{Body: secret}, {Name: "gpu0", Body: "fan\n" + secret}}},
		&command.LeaseRelease{Job: ref.Job, By: "root", Admin: true, Detached: true, Force: true, Identity: "admin:" + secret},
		&command.LeaseExtend{Job: ref.Job, By: "ann@box", MaxRuntimeS: 7200, Identity: "client:" + secret},
		&command.DeviceFault{Device: "box:gpu0", Instance: "0123456789abcdef", Detail: "fan\nstopped"},
		&command.DeviceRetire{Device: "box:gpu0"},
		&command.DeviceRetire{Host: "box"},
		&command.HostDrain{Host: "box", By: "root", Reason: "new\nfans", DeadlineMS: new(int64)},
		&command.HostDrain{Host: "box", Off: true},
	}
}

// Each kind of command has one line that describes it, entries after the commit index are marked,
// and no secret is shown.
func TestRaftLogLines(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c2"].log = sampleLog(t)
		c.lead("")
		resp, raw := c.nodes["c2"].do("GET", "/v1/raft/log?since=1&n=100", clientToken, "")
		if resp.StatusCode != 200 {
			t.Fatal(raw)
		}
		if strings.Contains(raw, secret) {
			t.Errorf("a secret is shown in %s", raw)
		}
		var pretty bytes.Buffer
		if err := json.Indent(&pretty, []byte(raw), "", "  "); err != nil {
			t.Fatal(err)
		}
		const golden = "testdata/raftlog.golden.json"
		if *update {
			if err := os.WriteFile(golden, pretty.Bytes(), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(golden)
		if err != nil || !bytes.Equal(want, pretty.Bytes()) {
			t.Errorf("%v: got\n%s", err, pretty.String())
		}
		for _, line := range decode[wire.RaftLog](t, raw).Entries {
			if line.Committed != (line.Index <= 15) {
				t.Errorf("%+v", line)
			}
			if strings.ContainsAny(line.Summary, "\n\r\t") {
				t.Errorf("more than one line: %q", line.Summary)
			}
		}
		resp, raw = c.nodes["c2"].do("GET", "/v1/raft/log", workerToken, "")
		wantError(t, resp, raw, 403, "forbidden")
	})
}

func TestCallsBetweenControllers(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		ctx, peers := t.Context(), c.nodes["c2"].peers
		report := peer.ContactReport{Node: "c2", WallMS: 9, Agents: []peer.Contact{{Host: "box", Instance: "i", AgoMS: 1}}}
		answer, err := peers.Contacts(ctx, "c1", report)
		if err != nil || len(answer.Clocks) != 1 || answer.Clocks[0] != (peer.PeerClock{Node: "c2", OffsetMS: 9, AgoMS: 1}) {
			t.Errorf("%+v %v", answer, err)
		}
		opened := 0
		trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
			if !info.Reused {
				opened++
			}
		}}
		for range 3 { // controllers do this each second
			if _, err := peers.Contacts(httptrace.WithClientTrace(ctx, trace), "c1", report); err != nil {
				t.Error(err)
			}
		}
		if opened > 0 {
			t.Errorf("3 reports have opened %d connections, although there was one", opened)
		}
		if peer, err := peers.Peer(ctx, "c3"); err != nil || peer.ID != "c3" {
			t.Errorf("%+v %v", peer, err)
		}
		if d, err := peers.DigestAt(ctx, "c3", 1000); err != nil || d.Digest != fmt.Sprintf("%032x", 1000) || d.Applied != c.machine.Index() {
			t.Errorf("%+v %v", d, err)
		}
		if _, err := peers.Contacts(ctx, "c3", report); !errors.Is(err, raftnode.ErrNotLeader) {
			t.Errorf("%v", err)
		}
		c.nodes["c3"].forward.cut()
		synctest.Wait() // until the idle connection is known to be closed
		if _, err := peers.Peer(ctx, "c3"); !errors.Is(err, peer.ErrNotSent) {
			t.Errorf("%v", err)
		}
		_, raw := c.nodes["c2"].do("GET", "/v1/raft/peers", clientToken, "")
		if got := decode[wire.RaftPeers](t, raw); len(got.Peers) != 2 || !got.Peers[0].Reachable {
			t.Errorf("%+v", got)
		}
	})
}

func TestReadyContainsTheLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		resp, raw := c.nodes["c2"].do("GET", "/readyz", "", "")
		if resp.StatusCode != 200 || raw != `{"ready":true,"leader":"c1"}`+"\n" {
			t.Fatalf("%d %s", resp.StatusCode, raw)
		}
	})
}

// TestReadyRequiresAWorkingController: each reason has its own message, and none affects healthz.
func TestReadyRequiresAWorkingController(t *testing.T) {
	why := "its digest differed"
	readsFail := func(n *node, err error) {
		fail := func() error { return err }
		n.read.Store(&fail)
	}
	for name, test := range map[string]struct {
		spoil          func(c *cluster, n *node)
		code, wantText string
	}{
		"no leader":                    {func(c *cluster, _ *node) { c.lead("") }, "no_leader", "the cluster has no leader"},
		"in no cluster":                {func(c *cluster, n *node) { c.lead(""); n.waiting = "waiting for c1" }, "not_in_cluster", "waiting for c1"},
		"halted":                       {func(_ *cluster, n *node) { n.halted.Store(&why) }, "halted", why},
		"a disk that fails":            {func(_ *cluster, n *node) { n.disk = errors.New("no space left") }, "not_ready", "cannot write to its disk: no space left"},
		"far behind":                   {func(_ *cluster, n *node) { readsFail(n, context.DeadlineExceeded); n.behind = 7 }, "not_ready", "replaying its log"},
		"nothing of the state":         {func(_ *cluster, n *node) { readsFail(n, raftnode.ErrNotReady) }, "not_ready", "not received the state"},
		"a silent leader":              {func(_ *cluster, n *node) { readsFail(n, raftnode.ErrNoLeader) }, "not_ready", "did not get the current state from the leader c1"},
		"behind, but reads are served": {func(_ *cluster, n *node) { n.behind = 7 }, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.nodes["c2"]
				test.spoil(c, n)
				began := time.Now()
				resp, raw := n.do("GET", "/readyz", "", "")
				if took := time.Since(began); took > readyWithin {
					t.Errorf("response after %v", took)
				}
				if test.code == "" {
					if resp.StatusCode != 200 {
						t.Errorf("%d %s", resp.StatusCode, raw)
					}
				} else if wantError(t, resp, raw, 503, test.code); !strings.Contains(raw, test.wantText) || resp.Header.Get("Retry-After") == "" {
					t.Error(raw)
				}
				if resp, raw := n.do("GET", "/healthz", "", ""); resp.StatusCode != 200 || raw != "ok\n" {
					t.Errorf("healthz: %d %s", resp.StatusCode, raw)
				}
				if _, raw := n.do("GET", "/metrics", viewerToken, ""); !strings.Contains(raw, fmt.Sprintf("rc_controller_ready %v", test.code == "")) {
					t.Errorf("metrics: %s", raw)
				}
			})
		})
	}
}

// /readyz needs no token, so many requests must not cause many reads.
func TestManyReadyRequestsCauseOneCheckPerSecond(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n, reads := c.nodes["c2"], atomic.Int64{}
		count := func() error { reads.Add(1); time.Sleep(10 * time.Millisecond); return nil }
		n.read.Store(&count)
		for second := range int64(2) {
			var wait sync.WaitGroup
			for range 100 {
				wait.Go(func() {
					if resp, raw := n.do("GET", "/readyz", "", ""); resp.StatusCode != 200 {
						t.Errorf("%d %s", resp.StatusCode, raw)
					}
				})
			}
			wait.Wait()
			if got := reads.Load(); got != second+1 {
				t.Errorf("%d reads in second %d", got, second+1)
			}
			time.Sleep(readyFresh)
		}
		for range 5 { // which do not wait for the response
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := n.try(ctx, "GET", "/readyz", "", ""); err == nil {
				t.Error("a response within a millisecond")
			}
			cancel()
		}
		time.Sleep(readyFresh / 2)
		if got := reads.Load(); got != 3 {
			t.Errorf("%d reads in the third second", got)
		}
	})
}

// An empty list would look like an empty cluster.
func TestAControllerOutsideAClusterListsNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c2"].waiting = "waiting for c1, c3"
		for _, path := range []string{"/v1/raft/peers", "/v1/raft/log"} {
			resp, raw := c.nodes["c2"].do("GET", path, clientToken, "")
			wantError(t, resp, raw, 503, "not_in_cluster")
			if !strings.Contains(raw, "c2 is not in a cluster") || !strings.Contains(raw, "waiting for c1, c3") {
				t.Errorf("%s: %s", path, raw)
			}
		}
		if resp, raw := c.nodes["c2"].do("GET", "/v1/raft/status", clientToken, ""); resp.StatusCode != 200 {
			t.Errorf("its own status: %d %s", resp.StatusCode, raw)
		}
	})
}
