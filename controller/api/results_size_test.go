package api

import (
	"net"
	"testing"
	"time"

	"rcd/wire"
)

// serveSize simulates an agent that has the directory of job 1, and has deleted the others.
func serveSize(conn net.Conn, directory uint64) {
	size := wire.HostResults{State: wire.ResultsDeleted}
	if directory == 1 {
		size = wire.HostResults{State: wire.ResultsCounted, Files: 2, Bytes: 1500, AtLeast: true, KeptMS: time.Hour.Milliseconds()}
	}
	if directory == 4 {
		size = wire.HostResults{State: wire.ResultsCounted, Unchanged: true, Fetched: true}
	}
	_ = wire.WriteFrame(conn, wire.HostResultsFrame(size))
}

func TestTheSizeOfResultsComesFromTheirHost(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		size := func(id string) wire.HostResults {
			return fetchAs[wire.HostResults](n, viewerToken, "GET", "/v1/jobs/"+id+"/results/size", "")
		}
		for job := range uint64(2) {
			n.submit(submitResults)
			c.runMember(job+1, "", 0)
		}
		until := wireTime(c.job(1).FinishedAtMS).Add(time.Hour)
		if got := size("j-1"); got.Files != 2 || got.Bytes != 1500 || got.Until == nil || !got.Until.Equal(until) {
			t.Errorf("j-1: %+v, want 2 files of 1500 bytes until %v", got, until)
		}
		if got := size("j-2"); got.State != wire.ResultsDeleted {
			t.Errorf("j-2: %+v, want deleted", got)
		}
		n.wants(404, "GET", "/v1/jobs/j-9/results/size", viewerToken, "")
		c.nodes["c1"].detached.Store(true)
		if got := size("j-1"); got.State != wire.ResultsUnknown {
			t.Errorf("without the host: %+v, want unknown", got)
		}
	})
}

func TestASizeWithoutOneRankIsALowerBound(t *testing.T) {
	one := wire.HostResults{State: wire.ResultsCounted, Files: 1, Bytes: 5}
	if got := sumOfSizes([]wire.HostResults{one, {}, one}); got.Bytes != 10 || !got.AtLeast {
		t.Errorf("%+v, want at least 10 bytes", got)
	}
}
