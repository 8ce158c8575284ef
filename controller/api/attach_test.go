package api

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay"
	"rcd/wire"
)

const submitTerminal = `{"submitter":"ann@box","device_id":"box:gpu0","command":["sh"],"stdio":"tty"}`

// Attach simulates an agent that echoes the input.
func (n *node) Attach(ctx context.Context, job *model.Job, offset int64, open wire.StreamOpen) (net.Conn, error) {
	switch {
	case !n.Leader().Self:
		return nil, raftnode.ErrNotLeader
	case n.detached.Load():
		return nil, ErrHostAway
	}
	here, there := net.Pipe()
	if open.GPUHistory != 0 {
		go serveHistory(there, job, open.GPUHistory)
		return here, nil
	}
	if open.ResultsOf != 0 {
		go serveSize(there, open.ResultsOf)
		return here, nil
	}
	if open.Fetched != nil {
		n.fetchedOrder.Store(open.Fetched)
		return here, there.Close()
	}
	if open.Page {
		go n.cluster.servePage(job.Host, there)
		return here, nil
	}
	if open.Volumes != nil {
		go serveVolumes(there, *open.Volumes)
		return here, nil
	}
	if open.Unfetched != nil {
		go serveUnfetched(there, *open.Unfetched)
		return here, nil
	}
	if open.Deletions != nil {
		go serveDeletions(there, open.Deletions.List)
		return here, nil
	}
	if open.Delete != nil && open.Delete.Unfetched {
		go serveUnfetchedDeletion(there, *open.Delete)
		return here, nil
	}
	if open.Delete != nil {
		outcome := wire.HostResults{State: wire.DeletionDone, Bytes: 1500}
		if n.resultsInUse.Load() {
			outcome = wire.HostResults{State: wire.DeletionInUse}
		}
		go func() {
			_ = wire.WriteFrame(there, wire.HostResultsFrame(outcome))
		}()
		return here, nil
	}
	if open.Fetch || open.Served != nil {
		go serveFetch(there, open)
		return here, nil
	}
	if open.GPUs {
		go func() {
			_ = wire.WriteFrame(there, wire.GPUsFrame([]wire.GPUUse{{Device: job.Devices[0], Utilization: new(97), MemoryUsed: 70 << 30, MemorySize: 80 << 30, JobUsed: &wire.Used{PeakGPUBytes: 71 << 30}}}))
		}()
		return here, nil
	}
	if open.IfFree { // another client types
		go func() { _ = relay.Refuse(there, wire.StreamError{Code: wire.CodeInputInUse}) }()
		return here, nil
	}
	go func() {
		echo := relay.NewConduit(0)
		at, from := int64(0), offset
		ack := func() {
			_ = wire.WriteFrame(there, wire.AckFrame(wire.StreamStdin, at, wire.StreamAck{Writer: 7, Window: open.Window}))
		}
		options := relay.SendOptions{}
		if open.TakeOver || open.Writer == 7 {
			go ack()
			options.Input = func(frame wire.Frame) error {
				if frame.Type != wire.FrameInput {
					return nil
				}
				at = frame.Offset + int64(len(frame.Payload))
				record := relay.Data{Offset: from, Stream: wire.StreamStdout, Bytes: frame.Payload}
				from += int64(len(frame.Payload))
				if string(frame.Payload) == "\x04" {
					return echo.Take(ctx, relay.End{Length: from - 1, StreamEnd: wire.StreamEnd{State: "succeeded", Complete: true}})
				}
				ack()
				return echo.Take(context.Background(), record)
			}
		}
		_ = relay.Send(context.Background(), there, offset, echo, options)
	}()
	return here, nil
}

func TestInputReachesTheJobThroughAnyNode(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			c.nodes["c1"].submit(submitTerminal)
			c.start(1)
			conn, resp, err := c.nodes[via].dialStream(t.Context(), "/v1/jobs/j-1/attach?take_over=true&window=300000&offset=5&submitter="+url.QueryEscape("ann@box"))
			if err != nil {
				t.Fatal(err)
			}
			if resp.Header.Get(wire.HeaderNode) != via || resp.Header.Get(wire.HeaderLogOffset) != "5" {
				t.Errorf("%v", resp.Header)
			}
			keys := make(chan int64, 9)
			var got strings.Builder
			go func() {
				at := int64(0)
				for _, key := range []string{"l", "s", "\r", "\x04"} {
					at = <-keys
					_ = wire.WriteFrame(conn, wire.Frame{Type: wire.FrameInput, Stream: wire.StreamStdin, Offset: at, Payload: []byte(key)})
				}
			}()
			once := func(context.Context, int64) (relay.Conn, error) { return conn, nil }
			next, end, err := relay.Follow(t.Context(), once, 5, relay.SinkFunc(func(_ context.Context, record relay.Record) error {
				if d, ok := record.(relay.Data); ok {
					got.Write(d.Bytes)
				}
				return nil
			}), relay.FollowOptions{Input: func(frame wire.Frame) {
				if ack, err := frame.Ack(); err == nil && ack == (wire.StreamAck{Writer: 7, Window: 300_000}) {
					keys <- frame.Offset
				}
			}})
			if err != nil || next != 8 || !end.Complete || got.String() != "ls\r" {
				t.Errorf("%q to %d, %+v, %v", got.String(), next, end, err)
			}
		})
	}
}

func TestInputIsRequestedOnlyIfItIsFreeThroughAnyNode(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].submit(submitTerminal)
		c.start(1)
		for _, via := range []string{"c1", "c2"} {
			conn, _, err := c.nodes[via].dialStream(t.Context(), "/v1/jobs/j-1/attach?take_over=true&if_free=true&submitter=ann%40box")
			if err != nil {
				t.Fatal(err)
			}
			_, _, err = relay.Receive(t.Context(), conn, 0, relay.SinkFunc(func(context.Context, relay.Record) error { return nil }))
			if refusal, ok := errors.AsType[*wire.StreamError](err); !ok || refusal.Code != wire.CodeInputInUse {
				t.Errorf("at %s: %v", via, err)
			}
		}
	})
}

func TestAttachRefusals(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.running()
		c.nodes["c1"].submit(submitTerminal)
		c.nodes["c1"].submit(submitTerminal)
		c.start(2)
		for _, via := range []string{"c1", "c2"} {
			resp, raw := c.nodes[via].do("GET", "/v1/jobs/j-2/attach", clientToken, "")
			wantError(t, resp, raw, 426, "bad_request")
			for path, want := range map[string]struct {
				status int
				code   string
			}{
				"j-9/attach":                              {404, wire.CodeNotFound},
				"j-1/attach":                              {400, wire.CodeNotAttachable},
				"j-3/attach":                              {409, wire.CodeNotPlaced},
				"j-2/attach?offset=x":                     {400, wire.CodeBadRequest},
				"j-2/attach?writer=-1":                    {400, wire.CodeBadRequest},
				"j-2/attach?window=-1":                    {400, wire.CodeBadRequest},
				"j-2/attach?window=4294967296":            {400, wire.CodeBadRequest},
				"j-2/attach?writer=3&take_over=true":      {400, wire.CodeBadRequest},
				"j-2/attach?writer=3&submitter=bob%40box": {403, string(command.NotJobOwner)},
			} {
				_, resp, err := c.nodes[via].dialStream(t.Context(), "/v1/jobs/"+path)
				if !errors.Is(err, relay.ErrNotUpgraded) {
					t.Fatalf("%s: %v", path, err)
				}
				raw, _ := io.ReadAll(resp.Body)
				resp.Body.Close()
				if e := decode[wire.Error](t, string(raw)); e.Code != want.code || resp.StatusCode != want.status {
					t.Errorf("%s at %s: %d %s", path, via, resp.StatusCode, raw)
				}
			}
		}
		for path, code := range map[string]string{"j-9": wire.CodeNotFound, "j-1": wire.CodeNotAttachable} {
			resp, raw := c.nodes["c2"].do("GET", "/v1/jobs/"+path+"/tty/out", clientToken, "")
			wantError(t, resp, raw, map[string]int{"j-9": 404, "j-1": 400}[path], code)
			resp, raw = c.nodes["c2"].do("POST", "/v1/jobs/"+path+"/tty/in", clientToken, "")
			wantError(t, resp, raw, map[string]int{"j-9": 404, "j-1": 400}[path], code)
		}
		for _, n := range c.nodes {
			n.detached.Store(true)
		}
		_, resp, err := c.nodes["c2"].dialStream(t.Context(), "/v1/jobs/j-2/attach")
		if !errors.Is(err, relay.ErrNotUpgraded) || resp.StatusCode != 503 {
			t.Fatalf("host away: %v", err)
		}
		resp.Body.Close()
		c.spool(2).print("ten bytes.")
		c.finish(2, model.EndExited, 0, "")
		_, resp, err = c.nodes["c2"].dialStream(t.Context(), "/v1/jobs/j-2/attach?offset=9")
		if !errors.Is(err, relay.ErrNotUpgraded) || resp.StatusCode != 503 {
			t.Fatalf("after its end, its host away for a moment: %v", err)
		}
		resp.Body.Close()
		c.advance(time.Hour)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: time.Hour.Milliseconds(), DetachedMS: time.Hour.Milliseconds()}}})
		conn, _, err := c.nodes["c2"].dialStream(t.Context(), "/v1/jobs/j-2/attach?offset=9")
		if err != nil {
			t.Fatal(err)
		}
		_, end, err := relay.Receive(t.Context(), conn, 9, relay.SinkFunc(func(context.Context, relay.Record) error { return nil }))
		if err != nil || end.Complete || !strings.Contains(end.Reason, "not connected") {
			t.Errorf("after its end, its host lost: %+v %v", end, err)
		}
	})
}

// The host never gets the order for such a job, and would wait a minute for it.
func TestAttachDoesNotUseAHostThatHasLostTheJob(t *testing.T) {
	for name, killed := range map[string]bool{"queued again": false, "ended": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				leader := c.nodes["c1"]
				leader.submit(submitTerminal)
				if killed {
					leader.do("POST", "/v1/jobs/j-1/kill", adminToken, "{}")
				}
				c.advance(10 * time.Second)
				leader.detached.Store(true)
				time.AfterFunc(time.Second, func() { // while the request waits for the host
					silent := command.AgentSilence{Host: "box", Instance: "agent-1", SilenceMS: 10_000, DetachedMS: 10_000}
					c.must(&command.Sweep{EpochMS: 10_000, Silent: []command.AgentSilence{silent}, Unordered: []uint64{1}})
					leader.detached.Store(false)
				})
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				conn, resp, err := leader.dialStream(ctx, "/v1/jobs/j-1/attach")
				if !killed && errors.Is(err, relay.ErrNotUpgraded) && resp.StatusCode == 503 {
					resp.Body.Close()
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				_, end, err := relay.Receive(ctx, conn, 0, relay.SinkFunc(func(context.Context, relay.Record) error { return nil }))
				if err != nil || end.State != "killed" {
					t.Errorf("end of the stream: %+v, %v", end, err)
				}
			})
		})
	}
}

func TestTheUseOfGPUsComesFromTheHost(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			c.nodes["c1"].submit(submitTrue)
			read := func(id string, status int) []wire.GPUUse {
				t.Helper()
				resp, raw := c.nodes[via].do("GET", "/v1/jobs/"+id+"/gpus", viewerToken, "")
				if resp.StatusCode != status {
					t.Fatalf("%s on %s: %d %s", id, via, resp.StatusCode, raw)
				}
				if status != 200 {
					return nil
				}
				return decode[[]wire.GPUUse](t, raw)
			}
			if gpus := read("j-1", 200); gpus == nil || len(gpus) != 0 {
				t.Errorf("before the start: %+v", gpus)
			}
			c.start(1)
			if gpus := read("j-1", 200); len(gpus) != 1 || gpus[0].Device != "box:gpu1" || *gpus[0].Utilization != 97 {
				t.Errorf("%+v", gpus)
			}
			c.nodes["c1"].detached.Store(true)
			if gpus := read("j-1", 200); gpus == nil || len(gpus) != 0 {
				t.Errorf("while the host is not connected: %+v", gpus)
			}
			read("j-9", 404)
		})
	}
}
