package fsm

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func downloadOf(j *model.Job, version model.Download) *command.ResultsFetched {
	return &command.ResultsFetched{Job: j.Number, Download: version, Digest: strings.Repeat("d", digestLength)}
}

// runWithResults starts a job whose results are stored when it ends.
func (l *log) runWithResults() *model.Job {
	l.tb.Helper()
	s := synced()
	s.Results = []string{"."}
	return l.run(l.queued(s))
}

func TestADownloadCoversOnlyItsVersion(t *testing.T) {
	for name, c := range map[string]struct {
		download               model.Download
		afterUpload, tellsHost bool
	}{
		"final, after the upload":     {model.DownloadFinal, true, true},
		"final, before the upload":    {model.DownloadFinal, false, true},
		"snapshot, before the upload": {model.DownloadStored, false, false},
		"snapshot, reported too late": {model.DownloadStored, true, false},
		"rc save":                     {model.DownloadSaved, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := workHosts(t, "a")
			j := l.runWithResults()
			l.save(j, "1")
			l.refused(command.NoResults, downloadOf(j, c.download))
			l.ok(endedAs(j, model.EndKilled))
			if !c.afterUpload {
				l.ok(downloadOf(j, c.download))
				if got, want := l.job(j.Number).Work.Stored.Fetched, c.download == model.DownloadStored; got != want {
					t.Errorf("the snapshot is fetched: %t, want %t", got, want)
				}
			}
			l.ok(stored(j, "2"))
			if c.afterUpload {
				l.ok(downloadOf(j, c.download))
			}
			w := l.job(j.Number).Work
			if told := w.Receipt != (model.Receipt{}); w.Stored.Fetched || told != c.tellsHost {
				t.Errorf("the final version is fetched: %t, and the host is told: %t; want false and %t", w.Stored.Fetched, told, c.tellsHost)
			}
			for _, digit := range []string{"1", "2"} {
				compared := downloadOf(j, model.DownloadStored)
				compared.Bundle = strings.Repeat(digit, 64)
				l.ok(compared)
				if got, want := l.job(j.Number).Work.Stored.Fetched, digit == "2"; got != want {
					t.Errorf("after a comparison with bundle %s, the final version is fetched: %t, want %t", digit, got, want)
				}
			}
		})
	}
}

func TestReceiptsAreListedInTheOrderOfTheirDownloads(t *testing.T) {
	l := workHosts(t, "a")
	first, second := l.storedModel("1"), l.storedModel("2")
	want := func(host string, after uint64, limit int, want ...uint64) {
		t.Helper()
		var got []uint64
		for _, j := range l.m.View().ReceiptsFor(host, after, limit) {
			got = append(got, j.Number)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the receipts for %s after %d are of jobs %v, want %v", host, after, got, want)
		}
	}
	l.many(downloadOf(second, model.DownloadFinal), downloadOf(first, model.DownloadFinal))
	want("a", 0, 9, second.Number, first.Number)
	want("a", 0, 1, second.Number)
	want("a", l.job(second.Number).Work.Receipt.Serial, 9, first.Number)
	want("b", 0, 9)
	l.ok(downloadOf(second, model.DownloadFinal))
	want("a", l.job(first.Number).Work.Receipt.Serial, 9, second.Number)
}
