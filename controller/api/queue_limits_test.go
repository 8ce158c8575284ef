package api

import (
	"bufio"
	"net"
	"net/http"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

// The limits that a client sends with a submit reach the lease table through a follower, and are
// not part of the request that the request ID identifies.
func TestQueueLimitsOfTheClientReachTheLeaseTable(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		body := `{"submitter":"ann@box","device_id":"box:gpu1","command":["true"]}`
		limits := []string{wire.HeaderRequestID, "once", wire.HeaderStartWithin, "8000", wire.HeaderQueueSession, "600"}
		c.nodes["c2"].submit(body) // occupies the device
		job := c.nodes["c2"].submit(body, limits...)
		row := c.job(2)
		if row.StartByMS-row.QueuedUptimeMS != 8000 || row.SessionS != 600 || !row.SessionQueue {
			t.Errorf("%+v", row)
		}
		if again := c.nodes["c2"].submit(body, wire.HeaderRequestID, "once"); again.ID != job.ID {
			t.Errorf("the same request without limits created job %s", again.ID)
		}
		c.start(1)
		c.finish(1, model.EndExited, 0, "")
		if placed := decode[wire.JobView](t, c.nodes["c2"].ask("GET", "/v1/jobs/j-2", "", 200)).Job; job.SessionSeconds != 600 || placed.SessionSeconds != 0 {
			t.Errorf("the session lasts %d s in the queue and %d s after it", job.SessionSeconds, placed.SessionSeconds)
		}
		// A submit that arrives after its deadline gets an ID and never runs.
		late := c.nodes["c2"].submit(`{"submitter":"ann@box","device_id":"box:gpu0","command":["true"]}`, wire.HeaderStartWithin, "0")
		if late.State != model.JobKilled.String() {
			t.Errorf("%+v", late)
		}
		for _, text := range []string{"-1", "8s", "99999999999999999999"} {
			if resp, _ := c.nodes["c1"].do("POST", "/v1/jobs", clientToken, body, wire.HeaderStartWithin, text); resp.StatusCode != 400 {
				t.Errorf("%q: status %d", text, resp.StatusCode)
			}
		}
	})
}

// closedByPeer is a connection whose client has closed it after its request.
type closedByPeer struct{ net.Conn }

func (closedByPeer) Authenticated()   {}
func (closedByPeer) SetIdle(bool)     {}
func (closedByPeer) PeerClosed() bool { return true }

// A controller that was stopped for a while reads requests whose clients have given up. Their start
// deadline must not begin again.
func TestASubmitReadAfterItsClientGaveUpCreatesNoJob(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		near, far := net.Pipe()
		c.nodes["c1"].api.conns <- closedByPeer{far}
		defer near.Close()
		body := `{"submitter":"ann@box","device_id":"box:gpu1","command":["true"]}`
		r, err := http.NewRequest("POST", "http://c1/v1/jobs", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+clientToken)
		r.Header.Set(wire.HeaderStartWithin, "8000")
		if err := r.Write(near); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(near), r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if job := c.machine.View().Job(1); job != nil || resp.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("status %d, job %+v", resp.StatusCode, job)
		}
	})
}
