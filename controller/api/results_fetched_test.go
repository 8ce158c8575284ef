package api

import (
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	fetchedRoute     = "POST /v1/jobs/{id}/results/fetched"
	fetchedPageRoute = "POST /v1/results/fetched"
)

func TestOnlyTheOwnersFetchOfAFinishedJobReachesItsHost(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/jobs/j-1/results/fetched"
		report := func(body string, want *wire.FetchedOrder) {
			t.Helper()
			n.wants(200, "POST", path, clientToken, body)
			wantSame(t, c.nodes["c1"].fetchedOrder.Swap(nil), want)
		}
		c.protocol = wire.AgentProtocol
		c.register()
		n.submit(submitResults)
		report(`{"stored":"a"}`, nil)
		c.runMember(1, "", 0)
		owner := c.job(1).OwnerKey()
		report(`{"stored":"a","hosts":{"far":"b"}}`, &wire.FetchedOrder{Directory: 1, Owner: owner, Digest: "a"})
		report(`{"stored":"a","hosts":{"box":"b"}}`, &wire.FetchedOrder{Directory: 1, Owner: owner, Digest: "b"})

		n.refuses(command.NotJobOwner, "POST", path, clientToken, `{"submitter":"bob"}`)
		n.wants(404, "POST", "/v1/jobs/j-9/results/fetched", clientToken, "")
	})
}

func TestOnlyAVerifiedDownloadIsRecorded(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/jobs/j-1/results/fetched"
		digest := strings.Repeat("a", 64)
		verified := `{"download":"final","hosts":{"box":"` + digest + `"}}`
		n.submit(submitResults)
		c.runMember(1, "", 0)
		want := func(body, recorded string, sentDirectly bool) {
			t.Helper()
			n.wants(200, "POST", path, clientToken, body)
			wantSame(t, c.job(1).Work.Receipt.Digest, recorded)
			wantSame(t, c.nodes["c1"].fetchedOrder.Swap(nil) != nil, sentDirectly)
		}
		want(verified, "", true) // the feature level is too low
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelReceipts})
		c.must(&command.FeatureRaise{Level: command.LevelReceipts})
		want(`{"stored":"`+digest+`"}`, "", true)
		n.refuses(command.NotJobOwner, "POST", path, clientToken, `{"submitter":"bob",`+verified[1:])
		want(verified, digest, false)
	})
}

func TestAPageRecordsOnlyTheOwnersReceiptsForTheSameJobs(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/results/fetched"
		c.runPage(n, command.LevelReceipts)
		request := wire.FetchedRequest{Submitter: "ann@box", Download: model.DownloadFinal, Stored: strings.Repeat("a", 64)}
		receipt := func(number uint64, later time.Duration) wire.JobReceipt {
			return wire.JobReceipt{Job: model.JobID(number), SubmittedAt: wireTime(c.job(number).SubmittedAtMS).Add(later), Request: request}
		}
		body, err := json.Marshal(wire.FetchedPage{Receipts: []wire.JobReceipt{{Job: "j-9"}, receipt(1, time.Millisecond), receipt(2, 0), receipt(3, 0)}})
		if err != nil {
			t.Fatal(err)
		}
		c.nodes["c1"].propose.Store(hook(slices.Repeat([]error{raftnode.ErrOverloaded}, 100)...))
		n.wants(503, "POST", path, clientToken, string(body)) // so that the client keeps the receipts
		c.nodes["c1"].propose.Store(nil)

		refused := map[string]string{}
		for id, why := range fetchAs[wire.FetchedPageResult](n, clientToken, "POST", path, string(body)).Refused {
			refused[id] = why.Code
		}
		wantSame(t, refused, map[string]string{"j-9": wire.CodeNotFound, "j-1": wire.CodeNotFound, "j-2": string(command.NotJobOwner)})
		for number, want := range map[uint64]string{1: "", 2: "", 3: request.Stored} {
			wantSame(t, c.job(number).Work.Receipt.Digest, want)
		}

		n.wants(400, "POST", path, clientToken, `{"receipts":[`+strings.Repeat("{},", wire.MaxFetchedPage)+`{}]}`)
	})
}

// listedResults is a manifest of results whose only file is out/model.
var (
	sampleList = bundle.EncodeList([]bundle.Entry{
		{Path: []byte("out"), Type: bundle.Dir},
		{Path: []byte("out/model"), Type: bundle.File, Size: int64(len(sampleObject)), Modified: 1},
	})
	listedResults = string(bundle.Manifest{
		Lists:   []bundle.Ref{{Sum: bundle.SumOf(sampleList), Size: int64(len(sampleList))}},
		Data:    []bundle.Ref{{Sum: sampleSum, Size: int64(len(sampleObject))}},
		Results: true,
	}.Encode())
)

func TestStoredResultsAreFetchedOnlyIfTheyMatchTheReceipt(t *testing.T) {
	for name, tc := range map[string]struct{ uploadFirst, matches bool }{
		"the same files, uploaded earlier": {true, true},
		"the same files, uploaded later":   {false, true},
		"other files, uploaded earlier":    {true, false},
		"other files, uploaded later":      {false, false},
	} {
		t.Run(name, func(t *testing.T) {
			withResults(t, func(t *testing.T, c *cluster, n *node) {
				c.must(&command.MemberPut{ID: "c1", Supports: command.LevelReceipts})
				c.must(&command.FeatureRaise{Level: command.LevelReceipts})
				n.submit(submitResults)
				c.runMember(1, "", 0)
				modified := int64(2)
				if tc.matches {
					modified = 1
				}
				digest := resultlist.Digest{}.With("out/model", int64(len(sampleObject)), modified)
				if tc.uploadFirst {
					n.storeResults(1, 0, listedResults)
				}
				n.wants(200, "POST", "/v1/jobs/j-1/results/fetched", clientToken, `{"download":"final","hosts":{"box":"`+digest.String()+`"}}`)
				if !tc.uploadFirst {
					n.storeResults(1, 0, listedResults)
				}
				wantSame(t, c.job(1).Work.Stored.Fetched, tc.matches)
			})
		})
	}
}

func TestAPageOfReceiptsReadsFewListsAtOnce(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelReceipts})
		c.must(&command.FeatureRaise{Level: command.LevelReceipts})
		digest := resultlist.Digest{}.With("out/model", int64(len(sampleObject)), 1)
		var page wire.FetchedPage
		for i := range uint64(maxComparisons + 1) {
			n.produce(listedResults)
			page.Receipts = append(page.Receipts, wire.JobReceipt{
				Job: model.JobID(i + 1), SubmittedAt: wireTime(c.job(i + 1).SubmittedAtMS),
				Request: wire.FetchedRequest{Download: model.DownloadFinal, Stored: digest.String()},
			})
		}
		body, err := json.Marshal(page)
		if err != nil {
			t.Fatal(err)
		}
		var reading atomic.Int32
		c.shelf.set(func() {
			c.shelf.onList = func() {
				defer reading.Add(-1)
				if count := reading.Add(1); count > maxComparisons {
					t.Errorf("%d lists are read at once", count)
				}
				time.Sleep(time.Second)
			}
		})
		n.wants(200, "POST", "/v1/results/fetched", clientToken, string(body))
		for i := range uint64(len(page.Receipts)) {
			wantSame(t, c.job(i+1).Work.Stored.Fetched, true)
		}
	})
}

func TestAJobIsUnchangedOnlyIfAllItsHostsSaySo(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		for job := range uint64(4) {
			n.submit(submitResults)
			c.runMember(job+1, "", 0)
		}
		size := fetchAs[wire.HostResults](n, viewerToken, "GET", "/v1/jobs/j-4/results/size", "")
		wantSame(t, size.Unchanged, true)
		wantSame(t, size.Fetched, true)
		wantSame(t, sumOfSizes([]wire.HostResults{{}, size}).Fetched, false)
		wantSame(t, sumOfSizes([]wire.HostResults{{}, size}).Unchanged, false)
	})
}
