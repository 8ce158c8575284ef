package web

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/client"
	"rcd/wire"
)

func TestControllersAreGroupedByRack(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/status"] = wire.Status{Racks: &wire.RackSurvival{Verdict: wire.DoesNotSurvive, Message: "the verdict"}}
	bodies["/v1/raft/peers"] = wire.RaftPeers{Peers: []wire.RaftPeer{
		{ID: "c1", Rack: "west", Reachable: true},
		{ID: "c2", Rack: "east", Reachable: true, Alarms: []wire.Alarm{{Code: wire.AlarmDisk}}},
	}}
	_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/cluster")
	if !regexp.MustCompile(`(?s)the verdict.*>east<.*>c2<.*disk failed.*>west<.*>c1<`).MatchString(page) {
		t.Error(page)
	}
}

func TestTheClusterShowsMembersAndThenTheLogInSentences(t *testing.T) {
	api := &fakeAPI{bodies: lab(hostsOnCluster+2, 1, 1)}
	api.bodies["/v1/hosts"].([]wire.Host)[hostsOnCluster+1].State = wire.HostUnreachable
	api.bodies["/v1/raft/log"] = wire.RaftLog{More: true, Next: 7, Entries: []wire.RaftEntry{
		{Index: 7, Kind: "job.enqueue", Summary: "jobs=[{submitter=ann}]", Text: "ann submitted job j-1"},
		{Index: 9, Kind: "host.drain", Summary: "host=box0", Text: "dana drained host box0"},
	}}
	var asked atomic.Value
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/raft/log" {
			asked.Store(r.URL.RawQuery)
		}
		api.ServeHTTP(w, r)
	}))
	defer controller.Close()
	pages := httptest.NewServer(New(Config{Logger: slog.New(slog.DiscardHandler), Connect: func(_ *http.Request, o client.Options) (*client.Client, error) {
		o.Controllers, o.Token = []string{controller.URL}, token
		return client.New(o)
	}}))
	defer pages.Close()
	b := &browser{t, pages.Client(), pages.URL}
	text := b.wordsOf("/cluster")
	order := `c1 leader .* box13 unreachable .* box0 ready .* and 2 more hosts .* dana drained host box0 .* ann submitted job j-1 `
	if !regexp.MustCompile(order).MatchString(text) || strings.Contains(text, "=") {
		t.Errorf("want %s without fields in\n%s", order, text)
	}
	for query, want := range map[string]string{
		"":                     "index=0&n=20&newest=true&routine=false",
		"?routine=1&before=9":  "index=9&n=20&newest=true",
		"?kind=labels.replace": "index=0&kind=labels.replace&n=20&newest=true",
	} {
		if _, page := b.get("/cluster" + query); asked.Load() != want || !strings.Contains(page, `href="/cluster?before=7`) {
			t.Errorf("%q requests %s, want %s and a link to older entries", query, asked.Load(), want)
		}
	}
}

func TestEachHistoryNamesItsGaps(t *testing.T) {
	bodies, gaps := lab(1, 1, 1), []wire.LogGap{{First: 4, Last: 9}}
	bodies["/v1/raft/log"] = wire.RaftLog{Gaps: gaps}
	bodies["/v1/why/j-1"] = wire.Why{Gaps: gaps}
	bodies["/v1/why/box0:gpu0"] = wire.Why{Gaps: gaps}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for _, path := range []string{"/cluster", "/jobs/j-1", "/devices/box0:gpu0"} {
		if text := b.wordsOf(path); !strings.Contains(text, gaps[0].String()) {
			t.Errorf("%s does not name %s:\n%s", path, gaps[0], text)
		}
	}
}
