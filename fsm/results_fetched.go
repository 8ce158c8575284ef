package fsm

import (
	"rcd/fsm/command"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/scheduler"
)

// Results may be deleted automatically only after their owner has downloaded them. The lease table
// records each download, so that a host learns of it even if the host was unreachable at the time.

// digestLength is the length of model.Receipt.Digest, a SHA-256 sum in hexadecimal.
const digestLength = 64

// resultsFetched records a download of a finished job's results.
func (t *txn) resultsFetched(b *command.ResultsFetched) outcome {
	if !b.Download.IsValid() || len(b.Digest) != digestLength {
		return reject(command.BadRequest, "the report of the download is invalid").
			with(suggest.RC("Download the results", "fetch", model.JobID(b.Job)))
	}
	j := t.jobs.get(b.Job)
	if j == nil || !j.State.Terminal() || j.Work == nil || j.Work.Run.IsZero() {
		return reject(command.NoResults, "job %s has no final results; download them again after it has finished", model.JobID(b.Job))
	}
	w := *j.Work
	switch b.Download {
	case model.DownloadFinal:
		// A restored backup can contain serials that exceed the current index.
		w.Receipt = model.Receipt{Digest: b.Digest, Serial: max(t.atIndex, t.lastSerial(w.Run.Host)+1)}
		markRestFetched(&w)
	case model.DownloadStored:
		// The final results may have replaced the downloaded ones, or have been uploaded after the
		// directory changed.
		if !w.Current() {
			markFetched(&w, w.Stored, w.SavedRest())
		} else if hasBundle(w.Stored, b.Bundle) {
			markFetched(&w, w.Stored)
		}
	case model.DownloadSaved:
		markFetched(&w, w.Saved, w.SavedRest())
	}
	t.emitResults(t.putWork(j, w), "")
	return outcome{}
}

// markRestFetched lets the stored files outside --results expire once the owner has downloaded the
// final results. A host may upload them only after the download.
func markRestFetched(w *model.Work) {
	if w.Receipt != (model.Receipt{}) && w.RestCurrent() {
		markFetched(w, w.Rest)
	}
}

// markFetched marks each of w's versions that has the same files as one of downloaded, which may
// contain nil. Older rows share the versions, so it replaces them with copies.
func markFetched(w *model.Work, downloaded ...*model.Version) {
	for _, own := range []**model.Version{&w.Stored, &w.Rest, &w.Saved} {
		for _, d := range downloaded {
			if d != nil && d.Bundle != nil && hasBundle(*own, d.Bundle.ID) {
				marked := **own
				marked.Fetched = true
				*own = &marked
			}
		}
	}
}

// receiptKeyOf returns a job's key in View.receipts, or the zero key. j may be nil.
func receiptKeyOf(j *model.Job) namedKey {
	if j == nil || j.Work == nil || j.Work.Receipt == (model.Receipt{}) {
		return namedKey{}
	}
	return namedKey{j.Work.Run.Host, scheduler.Order{At: int64(j.Work.Receipt.Serial), Number: j.Number}}
}

// lastSerial returns the highest model.Receipt.Serial for a host, or 0.
func (v *View) lastSerial(host string) (serial uint64) {
	v.receipts.tree.Descend(namedKey{host, lastOrder}, func(k namedKey) bool {
		if k.name == host {
			serial = uint64(k.At)
		}
		return false
	})
	return serial
}

// ReceiptsFor returns the first limit jobs with a model.Receipt for a host whose serial exceeds
// after, sorted by serial. The caller owns the slice.
func (v *View) ReceiptsFor(host string, after uint64, limit int) (rows []*model.Job) {
	first := firstOrder
	first.At = int64(after + 1)
	v.receipts.tree.Ascend(namedKey{host, first}, func(k namedKey) bool {
		if k.name != host || len(rows) == limit {
			return false
		}
		rows = append(rows, v.jobs.get(k.Number))
		return true
	})
	return rows
}
