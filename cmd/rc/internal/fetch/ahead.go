package fetch

import (
	"context"
	"time"

	"rcd/cmd/rc/internal/job"
	"rcd/wire"
)

const (
	// aheadFor is the maximum age of a prepared Fetcher, because idle connections eventually close.
	aheadFor = 25 * time.Second
	// copiesOfAFetch is the number of connections that a fetch needs: one for the job's results,
	// and one for an output volume or a separate download.
	copiesOfAFetch = 2
)

// Ahead prepares a fetch while the job is still running. On a high-latency link, this halves the
// wait for results.
type Ahead struct {
	id      string
	begun   time.Time
	cancel  context.CancelFunc
	hurry   context.CancelFunc // stops opening more connections
	fetcher chan *Fetcher      // closed without a value if preparation fails
	end     *wire.JobView
}

// Prepare starts connecting in the background and returns immediately. The caller must close the
// result.
func Prepare(ctx context.Context, cluster job.Cluster, id, submitter string) *Ahead {
	ctx, cancel := context.WithCancel(ctx)
	idle, hurry := context.WithCancel(ctx)
	a := &Ahead{id: id, begun: time.Now(), cancel: cancel, hurry: hurry, fetcher: make(chan *Fetcher, 1)}
	go func() {
		defer close(a.fetcher)
		f, err := New(ctx, cluster, id, Options{Submitter: submitter})
		if err != nil {
			return // Run retries and reports the error
		}
		if _, err := f.owner.Job(idle, id); err == nil { // discovers the leader
			f.owner.Prepare(idle, copiesOfAFetch)
		}
		a.fetcher <- f
		cluster.Client.Prepare(idle, 1) // for requesting the job's final state
	}()
	return a
}

// Close stops the preparation, and closes the Fetcher unless Run has used it.
func (a *Ahead) Close() {
	a.cancel()
	for f := range a.fetcher {
		f.Close()
	}
}

// Ended supplies the finished job so that Run does not have to request it again. a may be nil.
func (a *Ahead) Ended(j *wire.Job) {
	if a != nil && a.id == j.ID && j.Hosts <= 1 { // a multi-node job needs the full JobView
		a.end = &wire.JobView{Job: *j}
	}
}

// Run is like the package-level Run, but reuses the prepared Fetcher if possible. a may be nil.
func (a *Ahead) Run(ctx context.Context, cluster job.Cluster, id string, o Options) (*Report, error) {
	if a != nil && a.id == id && time.Since(a.begun) < aheadFor {
		a.hurry()
		if f := <-a.fetcher; f != nil {
			defer f.Close()
			f.findOrigin() // the project may have moved
			f.Limit, f.Progress, f.Note, f.end = o.Limit, o.Progress, o.Note, a.end
			return f.Run(ctx)
		}
	}
	return Run(ctx, cluster, id, o)
}
