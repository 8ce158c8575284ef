package job

import (
	"context"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/clock"
	"rcd/wire"
)

const (
	// fetchPoll is the time between two requests for the progress of a fetch. Most jobs start before the first.
	fetchPoll = 2 * time.Second
	// A fetch gets a line for each of fetchSteps parts, and after fetchQuiet without one.
	fetchSteps = 10
	fetchQuiet = time.Minute
)

// Fetching is the progress of a starting job that gets results from another host.
type Fetching struct {
	JobID string
	Fetch *wire.Fetch
}

func (e Fetching) String() string {
	return "job " + e.JobID + " is fetching results: " + describe.FetchText(e.Fetch)
}

// FetchOf returns the progress of a job that fetches results now, or nil. It ignores errors, as usedByJob does.
func FetchOf(ctx context.Context, c *client.Client, id string) *wire.Fetch {
	ctx, cancel := context.WithTimeout(ctx, usedTimeout)
	defer cancel()
	progress, _ := c.FetchProgress(ctx, id)
	return progress
}

// watch is client.Client.Watch, and reports the progress of the job's fetches meanwhile.
func (c Cluster) watch(ctx context.Context, through *client.Client, id string, done func(*wire.JobView) bool) error {
	stop, polling := func() {}, false
	_, err := through.Watch(ctx, id, func(view *wire.JobView) bool {
		switch may := client.MayFetch(view); {
		case may && !polling:
			polling = true
			stop = c.inBackground(ctx, fetchPoll, func(ctx context.Context, own *client.Client) { c.reportFetch(ctx, own, id) })
		case !may:
			polling = false
			stop()
		}
		return done(view)
	})
	stop()
	return err
}

// reportFetch polls until ctx ends, because progress causes no events.
func (c Cluster) reportFetch(ctx context.Context, own *client.Client, id string) {
	var bytes int64
	var at time.Time
	for {
		now := FetchOf(ctx, own, id)
		if now != nil && (now.Bytes-bytes > now.Total/fetchSteps || time.Since(at) > fetchQuiet) {
			bytes, at = now.Bytes, time.Now()
			c.emit(Fetching{JobID: id, Fetch: now})
		}
		if clock.Sleep(ctx, fetchPoll) != nil {
			return
		}
	}
}
