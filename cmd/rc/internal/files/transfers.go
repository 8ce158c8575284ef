package files

import (
	"context"
	"io"
	"sync"

	"rcd/client"
	"rcd/filecopy"
	"rcd/wire"
)

// Transfers keeps open the file transfer jobs that have listed a job's results, so that Pull need
// not start new ones. Each open transfer counts against its host's limit. Do not use Transfers for
// an array or a multi-node job, because fetches that hold one transfer while they wait for another
// can deadlock. The zero value is ready for concurrent use, and a nil *Transfers keeps nothing
// open.
type Transfers struct {
	mu     sync.Mutex
	byRank map[string]openListing
	ending sync.WaitGroup // counts transfer jobs that are closed but have not ended yet
}

// earlyClose is a transfer whose Close returns without waiting for the transfer job to end, which
// takes a round trip. Transfers.Wait waits for that instead.
type earlyClose struct {
	*client.OpenedCopy
	ending *sync.WaitGroup
	once   sync.Once
}

func (c *earlyClose) Close() error {
	c.once.Do(func() {
		c.ending.Go(func() { _ = c.OpenedCopy.Close() }) // it never fails
	})
	return nil
}

type openListing struct {
	job     *client.OpenedCopy
	listing *filecopy.Listing
}

// list writes the host's listing of a rank's results.
func (t *Transfers) list(ctx context.Context, c *client.Client, rank *wire.Job, list io.Writer) error {
	if t == nil {
		return c.HostResults(ctx, rank.ID, list)
	}
	if earlier, found := t.take(rank); found {
		earlier.listing.Close()
	}
	job, err := c.OpenCopy(ctx, client.CopyOptions{JobID: rank.ID})
	if err != nil {
		return err
	}
	listing, err := filecopy.OpenResults(ctx, &earlyClose{OpenedCopy: job, ending: &t.ending}, list, filecopy.Options{Silence: client.DefaultCopySilence})
	if err != nil {
		return job.Explain(ctx, err)
	}
	t.put(rank, openListing{job, listing})
	return nil
}

// request lists a directory on a rank's host for a download. It starts a new transfer job unless one is open.
func (t *Transfers) request(ctx context.Context, c *client.Client, submitter string, rank *wire.Job, from string, o filecopy.Options) (*client.OpenedCopy, *filecopy.Offer, error) {
	if open, found := t.take(rank); found {
		offer, err := open.listing.Request(ctx, from, o)
		if err == nil {
			return open.job, offer, nil
		}
		explained := open.job.Explain(ctx, err)
		// Retry with a new transfer after a disconnect. The open one may have ended while it was
		// idle, for example because rc was suspended.
		if !filecopy.IsDisconnect(err) || ctx.Err() != nil {
			return nil, nil, explained
		}
	}
	job, err := c.OpenCopy(ctx, client.CopyOptions{JobID: rank.ID, Submitter: submitter, Note: o.Note})
	if err != nil {
		return nil, nil, err
	}
	offer, err := filecopy.Request(ctx, job, from, o)
	if err != nil {
		return nil, nil, job.Explain(ctx, err)
	}
	return job, offer, nil
}

func (t *Transfers) put(rank *wire.Job, open openListing) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byRank == nil {
		t.byRank = map[string]openListing{}
	}
	t.byRank[rank.ID] = open
}

func (t *Transfers) take(rank *wire.Job) (openListing, bool) {
	if t == nil {
		return openListing{}, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	open, found := t.byRank[rank.ID]
	delete(t.byRank, rank.ID)
	return open, found
}

// Close ends the transfer jobs that Pull has not used. A later Pull starts new ones.
func (t *Transfers) Close() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var closing sync.WaitGroup
	for _, open := range t.byRank {
		closing.Go(open.listing.Close)
	}
	closing.Wait()
	clear(t.byRank)
}

// Wait calls Close, and waits for the end of all transfer jobs. Call it once t is no longer needed.
func (t *Transfers) Wait() {
	t.Close()
	t.ending.Wait()
}
