package files

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/internal/files/bundle/resultlist"
	"rcd/model"
	"rcd/wire"
)

var written = time.Unix(1, 0)

func digestOf(names string) string {
	var digest resultlist.Digest
	for name := range strings.FieldsSeq(names) {
		digest = digest.With(name, 0, written.UnixNano())
	}
	return digest.String()
}

func TestAReceiptRequiresEveryResultOfItsRank(t *testing.T) {
	out := []string{"out"}
	for name, c := range map[string]struct {
		results, only []string
		running       bool
		ranks         []string // the files of each rank; it started with those that end in ~
		local         string
		want          []string // the files in each rank's receipt; "" means no receipt
	}{
		"everything":          {ranks: []string{"a b"}, local: "a b", want: []string{"a b"}},
		"a missing file":      {ranks: []string{"a b"}, local: "a", want: []string{""}},
		"a running job":       {running: true, ranks: []string{"a"}, local: "a", want: []string{""}},
		"a partial listing":   {only: []string{"a"}, ranks: []string{"a"}, local: "a", want: []string{""}},
		"part of --results":   {results: out, only: []string{"out/a"}, ranks: []string{"out/a"}, local: "out/a", want: []string{""}},
		"--results and part":  {results: out, ranks: []string{"b c out/a"}, local: "b out/a", want: []string{"out/a"}},
		"--results and rest":  {results: out, ranks: []string{"b out/a"}, local: "b out/a", want: []string{"b out/a"}},
		"only the rest":       {results: out, ranks: []string{"b out/a"}, local: "b", want: []string{""}},
		"separate shards":     {ranks: []string{"a", "b"}, local: "a b", want: []string{"a", "b"}},
		"one shard":           {ranks: []string{"a", "b"}, local: "b", want: []string{"", "b"}},
		"a hidden version":    {ranks: []string{"a", "a b"}, local: "a b", want: []string{"a", ""}},
		"an outdated version": {ranks: []string{"a~ b", "a"}, local: "a b", want: []string{"a b", "a"}},
	} {
		l := &List{ID: "j-1", path: ".", only: c.only, wantsReceipts: true}
		for i, names := range c.ranks {
			id := model.JobID(uint64(i + 1))
			rank := &wire.Job{ID: id, State: "failed", Results: c.results, Work: &wire.Work{Hosts: []string{id}}}
			if c.running {
				rank.State = "running"
			}
			var listed []File
			for name := range strings.FieldsSeq(names) {
				name, received := strings.CutSuffix(name, "~")
				listed = append(listed, File{Path: name, Modified: written, received: received})
			}
			l.takeInventory(rank, model.DownloadFinal, listed, true)
		}
		got := map[string]string{}
		for _, r := range l.Receipts("ann", func(f File) bool { return slices.Contains(strings.Fields(c.local), f.Path) }) {
			got[r.Job] = r.Request.Hosts[r.Job]
		}
		for i, names := range c.want {
			digest, sent := got[model.JobID(uint64(i+1))]
			if sent != (names != "") || (sent && digest != digestOf(names)) {
				t.Errorf("%s: rank %d has the receipt %q, want one for %q", name, i, digest, names)
			}
		}
	}
}

// recorder is a cluster with one job.
type recorder struct {
	submitted time.Time
	err       error
	recorded  int
	pages     int
}

func (r *recorder) ReportFetchedPage(_ context.Context, receipts []Receipt) (*wire.FetchedPageResult, error) {
	r.pages++
	for _, receipt := range receipts {
		if r.err == nil && receipt.SubmittedAt.Equal(r.submitted) {
			r.recorded++
		}
	}
	return &wire.FetchedPageResult{}, r.err
}

func TestReceiptsAreSentInPagesAndNoneIsLost(t *testing.T) {
	receipts := make([]Receipt, wire.MaxFetchedPage+1)
	for i := range receipts {
		receipts[i] = Receipt{Job: model.JobID(uint64(i + 1)), SubmittedAt: written}
	}
	outbox, cluster := Outbox{t.TempDir()}, &recorder{submitted: written}
	outbox.Send(t.Context(), cluster, receipts, nil)
	if cluster.pages != 2 || cluster.recorded != len(receipts) {
		t.Errorf("recorded %d receipts in %d requests, want %d in 2", cluster.recorded, cluster.pages, len(receipts))
	}
	cluster = &recorder{submitted: written, err: context.DeadlineExceeded}
	outbox.Send(t.Context(), cluster, receipts, nil)
	outbox.Resend(t.Context(), cluster)
	if cluster.pages != 2 {
		t.Errorf("an unresponsive cluster got %d requests, want one from Send and one from Resend", cluster.pages)
	}
	cluster.err = nil
	outbox.Resend(t.Context(), cluster)
	if cluster.recorded != len(receipts) || !outbox.IsEmpty() {
		t.Errorf("recorded %d receipts and kept %d, want %d and 0", cluster.recorded, len(outbox.entries()), len(receipts))
	}
}

func TestAnUnansweredReceiptIsResentOnlyToItsJob(t *testing.T) {
	noLeader := &client.APIError{Status: http.StatusServiceUnavailable}
	for name, c := range map[string]struct {
		first     error
		submitted time.Time
		want      int
	}{
		"answered":                {nil, written, 1},
		"no leader":               {noLeader, written, 1},
		"interrupted":             {context.Canceled, written, 1},
		"rejected":                {&client.APIError{Status: http.StatusNotFound}, written, 0},
		"another job has this ID": {noLeader, written.Add(time.Hour), 0},
	} {
		outbox, cluster := Outbox{t.TempDir()}, &recorder{submitted: c.submitted, err: c.first}
		outbox.Send(t.Context(), cluster, []Receipt{{Job: "j-1", SubmittedAt: written}}, nil)
		outbox.Resend(t.Context(), cluster)
		cluster.err = nil
		outbox.Resend(t.Context(), cluster)
		if cluster.recorded != c.want || !outbox.IsEmpty() {
			t.Errorf("%s: recorded %d receipts and kept %d, want %d and 0", name, cluster.recorded, len(outbox.entries()), c.want)
		}
	}
}

func TestADownloadInsideAJobIsNoFetch(t *testing.T) {
	t.Setenv("RC_JOB_ID", "j-2")
	outbox, cluster := Outbox{dir: t.TempDir()}, &recorder{}
	outbox.Send(t.Context(), cluster, []Receipt{{Job: "j-1"}}, nil)
	if cluster.recorded != 0 || !outbox.IsEmpty() {
		t.Errorf("recorded %d receipts and kept %d, want none", cluster.recorded, len(outbox.entries()))
	}
}

func TestADownloadThatCannotBeFlushedIsNoFetch(t *testing.T) {
	outbox, cluster := Outbox{dir: t.TempDir()}, &recorder{}
	outbox.Send(t.Context(), cluster, []Receipt{{Job: "j-1"}}, []string{t.TempDir() + "/gone"})
	if cluster.recorded != 0 || !outbox.IsEmpty() {
		t.Errorf("recorded %d receipts and kept %d, want none", cluster.recorded, len(outbox.entries()))
	}
}
