package api

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay"
	"rcd/wire"
)

const submitShell = `{"submitter":"ann@box","device_id":"box:gpu1","command":["sh"]}`

func (c *cluster) running() uint64 {
	c.nodes["c1"].submit(submitShell)
	number := uint64(c.jobCount())
	c.start(number)
	return number
}

func TestLogsBeginAtTheirOffset(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		c.spool(n).print("one\ntwo\n")
		for _, via := range []string{"c1", "c2"} {
			resp, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?follow=false&offset=4", clientToken, "")
			if raw != "two\n" || resp.Header.Get(wire.HeaderLogOffset) != "4" || resp.Header.Get(wire.HeaderLeader) != "c1" {
				t.Fatalf("%q %v", raw, resp.Header)
			}
		}
		c.finish(n, model.EndExited, 0, "")
		for _, via := range []string{"c1", "c2"} {
			if _, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?offset=8", clientToken, ""); raw != "" {
				t.Fatalf("%q", raw)
			}
			for _, offset := range []string{"9", "-1", "x", "+1", "99999999999999999999"} {
				resp, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?offset="+offset, clientToken, "")
				wantError(t, resp, raw, 400, "bad_request")
			}
		}
	})
}

// Followed output arrives as it is written, and ends with the job.
func TestFollowedLogsArriveAsTheyAreWritten(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.running()
			resp, err := c.nodes[via].try(t.Context(), "GET", "/v1/jobs/j-1/logs", clientToken, "")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			for _, line := range []string{"a\n", "b\n", "c\n"} {
				time.Sleep(time.Minute) // a silent job is not an error
				c.spool(n).print(line)
				got := make([]byte, len(line))
				if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != line {
					t.Fatalf("%q %v", got, err)
				}
			}
			c.finish(n, model.EndExited, 0, "")
			if rest, err := io.ReadAll(resp.Body); err != nil || len(rest) != 0 {
				t.Fatalf("%q %v", rest, err)
			}
		})
	}
}

// The buffers of the kernel accept more data only after a slow reader has read megabytes.
func TestASlowReaderGetsAllOutput(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n, text := c.running(), strings.Repeat("0123456\n", 64<<10)
		c.spool(n).print(text)
		c.finish(n, model.EndExited, 0, "")
		resp, err := c.nodes["c1"].try(t.Context(), "GET", "/v1/jobs/j-1/logs", clientToken, "")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		time.Sleep(answerDeadline + 20*time.Second)
		if all, err := io.ReadAll(resp.Body); err != nil || string(all) != text {
			t.Fatalf("%d bytes of %d, %v", len(all), len(text), err)
		}
	})
}

// The end of the body is written long after the last output.
func TestTheResponseOfASilentJobEndsCompletely(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		resp, err := c.nodes["c1"].try(t.Context(), "GET", "/v1/jobs/j-1/logs?follow=1", clientToken, "")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		time.Sleep(10 * time.Minute)
		c.finish(n, model.EndExited, 0, "")
		if _, err := io.ReadAll(resp.Body); err != nil {
			t.Fatal(err)
		}
	})
}

func TestGapIsASeparateLine(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		c.spool(n).print(strings.Repeat("x", 100) + "rest")
		c.spool(n).change(func() { c.outputs[n].lost = 100 })
		c.finish(n, model.EndExited, 0, "")
		if _, raw := c.nodes["c2"].do("GET", "/v1/jobs/j-1/logs", clientToken, ""); raw != "[rc: 100 bytes missing: over its bound]\nrest" {
			t.Fatalf("%q", raw)
		}
	})
}

// A plain read waits 10 s for the output of an ended job whose host does not respond, then reports
// it as incomplete. A read with follow keeps waiting.
func TestPlainReadReportsMissingOutput(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.running()
			c.spool(n).print("some output")
			c.finish(n, model.EndExited, 0, "")
			c.spool(n).goAway()
			began := time.Now()
			_, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?follow=false&offset=5", clientToken, "")
			if raw != "[rc: 6 bytes missing: the host of the job is not responding; try again later]\n" || time.Since(began) != outputTimeout {
				t.Fatalf("%q after %v", raw, time.Since(began))
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			resp, err := c.nodes[via].try(ctx, "GET", "/v1/jobs/j-1/logs", clientToken, "")
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(resp.Body); len(got) != 0 || !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("%q %v", got, err)
			}
			resp.Body.Close()
			synctest.Wait()
		})
	}
}

// An end at another length than the recorded one is reported once: by the gap that covers it,
// otherwise by a separate line.
func TestIncompleteEndIsReportedOnce(t *testing.T) {
	for _, known := range []bool{true, false} {
		for _, follow := range []string{"true", "false"} {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.running()
				if known {
					c.spool(n).print("0123456789")
					c.spool(n).change(func() { c.outputs[n].lost = 10 })
				}
				c.spool(n).change(func() { c.outputs[n].partial = "host box is gone" })
				time.AfterFunc(time.Second, func() {
					code := int32(0)
					length := uint64(len(c.spool(n).all()))
					c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{JobRef: c.ref(n), ExitCode: &code, OutputKnown: known, OutputLength: length}})
					c.spool(n).end()
				})
				if follow == "false" {
					time.Sleep(2 * time.Second)
				}
				want := "[rc: an unknown number of bytes missing: host box is gone]\n"
				if known {
					want = "[rc: 10 bytes missing: over its bound]\n"
				}
				if _, raw := c.nodes["c2"].do("GET", "/v1/jobs/j-1/logs?follow="+follow, clientToken, ""); raw != want {
					t.Fatalf("%v %s: %q", known, follow, raw)
				}
			})
		}
	}
}

// Clients of plain bytes cannot resume, so their controller continues with the next leader, which
// may be the controller itself.
func TestLogsContinueWithTheNextLeader(t *testing.T) {
	for _, via := range []string{"c1", "c2", "c3"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.running()
			c.spool(n).print("half a li")
			resp, err := c.nodes[via].try(t.Context(), "GET", "/v1/jobs/j-1/logs", clientToken, "")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			time.AfterFunc(time.Minute, func() { c.lead("") })
			time.AfterFunc(2*time.Minute, func() { c.lead("c3") })
			time.AfterFunc(3*time.Minute, func() {
				c.spool(n).print("ne\nlast\n")
				c.finish(n, model.EndExited, 0, "")
			})
			if got, err := io.ReadAll(resp.Body); string(got) != "half a line\nlast\n" || err != nil {
				t.Fatalf("through %s: %q %v", via, got, err)
			}
		})
	}
}

// After a long time without a leader the response is aborted. It must not look complete.
func TestLogsAbortWithoutALeader(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.running()
			c.spool(n).print("before\n")
			resp, err := c.nodes[via].try(t.Context(), "GET", "/v1/jobs/j-1/logs", clientToken, "")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			time.AfterFunc(time.Second, func() { c.lead("") })
			began := time.Now()
			got, err := io.ReadAll(resp.Body)
			if took := time.Since(began); string(got) != "before\n" || err == nil || took < resumeWithin || took > 2*resumeWithin {
				t.Fatalf("%q %v after %v", got, err, took)
			}
		})
	}
}

// A leader that accepts a request for output and never responds delays the reader until the
// deadline at most.
func TestSilentLeaderDoesNotHoldAReader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.running()
		thawed := make(chan struct{})
		defer close(thawed)
		frozen := func() error { <-thawed; return raftnode.ErrNotLeader }
		c.nodes["c1"].read.Store(&frozen)
		began := time.Now()
		resp, raw := c.nodes["c2"].do("GET", "/v1/jobs/j-1/logs", clientToken, "")
		wantError(t, resp, raw, 503, "no_leader")
		if took := time.Since(began); took != requestDeadline {
			t.Fatalf("after %v", took)
		}
	})
}

// dialStream opens the stream route of a node.
func (n *node) dialStream(ctx context.Context, path string) (net.Conn, *http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, "GET", "http://"+n.api.name+path, nil)
	if err != nil {
		return nil, nil, err
	}
	r.Header.Set("Authorization", "Bearer "+clientToken)
	return relay.DialUpgrade(ctx, r, func(ctx context.Context, _, _ string) (net.Conn, error) { return n.api.dial(ctx) })
}

// A stream of frames ends with the result of the job on every controller. After a change of leader,
// the client resumes at its offset.
func TestStreamResumesAtItsOffset(t *testing.T) {
	for _, via := range []string{"c1", "c2", "c3"} {
		t.Run(via, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.running()
				c.spool(n).print("one ")
				var got strings.Builder
				sink := relay.SinkFunc(func(_ context.Context, record relay.Record) error {
					if d, ok := record.(relay.Data); ok {
						got.Write(d.Bytes)
					}
					return nil
				})
				open := func(offset string) net.Conn {
					conn, resp, err := c.nodes[via].dialStream(t.Context(), "/v1/jobs/j-1/stream?offset="+offset)
					if err != nil {
						t.Fatal(err)
					}
					if resp.Header.Get(wire.HeaderNode) != via || resp.Header.Get(wire.HeaderLogOffset) != offset || resp.Header.Get(wire.HeaderLeader) == "" {
						t.Fatalf("%v", resp.Header)
					}
					return conn
				}
				change := time.AfterFunc(time.Minute, func() { c.lead("c3") })
				defer change.Stop()
				began := time.Now()
				next, _, err := relay.Receive(t.Context(), open("0"), 0, sink)
				if err == nil || next != 4 || time.Since(began) > time.Minute+time.Second {
					t.Fatalf("at %d: %v after %v", next, err, time.Since(began))
				}
				time.AfterFunc(time.Minute, func() {
					c.spool(n).print("two")
					c.finish(n, model.EndExited, 0, "")
				})
				next, end, err := relay.Receive(t.Context(), open("4"), 4, sink)
				if err != nil || next != 7 || !end.Complete || got.String() != "one two" {
					t.Fatalf("%q at %d: %+v %v", got.String(), next, end, err)
				}
			})
		})
	}
}

// If the leader becomes silent, a forwarded stream ends after 10 s at most. If the client
// disappears, no goroutine remains (the bubble would hang).
func TestForwardedStreamLeavesNothingBehind(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		near, client := net.Pipe()
		far, leader := net.Pipe()
		began := time.Now()
		go io.Copy(io.Discard, client)
		splice(t.Context(), near, far)
		if took := time.Since(began); took != spliceTimeout {
			t.Fatalf("after %v", took)
		}
		if _, err := leader.Write([]byte("x")); err == nil {
			t.Fatal("the connection to the leader is open")
		}
		n := c.running()
		c.spool(n).print("some")
		conn, _, err := c.nodes["c2"].dialStream(t.Context(), "/v1/jobs/j-1/stream")
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		synctest.Wait()
		time.Sleep(clientTimeout)
	})
}

// A client that sends keepalives but reads nothing for longer than the timeouts keeps its stream
// through a follower.
func TestSlowReaderKeepsItsForwardedStream(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		text := strings.Repeat("0123456789abcdef", 1<<16) // 1 MiB
		c.spool(n).print(text)
		c.finish(n, model.EndExited, 0, "")
		conn, _, err := c.nodes["c2"].dialStream(t.Context(), "/v1/jobs/j-1/stream")
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		next, end, err := relay.Receive(t.Context(), conn, 0, relay.SinkFunc(func(_ context.Context, record relay.Record) error {
			if d, ok := record.(relay.Data); ok {
				if got.Len() == 0 {
					time.Sleep(3 * time.Minute)
				}
				got.Write(d.Bytes)
			}
			return nil
		}))
		if err != nil || next != int64(len(text)) || !end.Complete || got.String() != text {
			t.Fatalf("%d bytes at %d: %+v %v", got.Len(), next, end, err)
		}
	})
}

func TestStreamRefusals(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.running()
		c.nodes["c1"].submit(`{"submitter":"ann@box","device_id":"box:gpu0","command":["sh"],"stdio":"tty"}`)
		for _, via := range []string{"c1", "c2"} {
			resp, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/stream", clientToken, "")
			wantError(t, resp, raw, 426, "bad_request")
			for path, code := range map[string]string{
				"/v1/jobs/j-9/stream":          "not_found",
				"/v1/jobs/j-2/stream":          "logs_not_stored",
				"/v1/jobs/j-1/stream?offset=x": "bad_request",
				"/v1/jobs/j/stream":            "ambiguous_id",
			} {
				_, resp, err := c.nodes[via].dialStream(t.Context(), path)
				if !errors.Is(err, relay.ErrNotUpgraded) {
					t.Fatalf("%s: %v", path, err)
				}
				raw, _ := io.ReadAll(resp.Body)
				resp.Body.Close()
				if e := decode[wire.Error](t, string(raw)); e.Code != code {
					t.Fatalf("%s: %s", path, raw)
				}
			}
		}
	})
}
