package api

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"rcd/fsm/command"
	"rcd/wire"
)

// members adds the controllers to the lease table.
func (c *cluster) members() {
	for id := range c.nodes {
		c.must(&command.MemberPut{ID: id, Incarnation: "data-of-" + id, Supports: 1, Build: "test"})
	}
}

// A stream works without an upgrade: its frames are the body of the response, and input arrives in
// requests to any controller.
func TestAStreamWithoutAnUpgradeAcceptsInputOnAnyNode(t *testing.T) {
	for _, server := range []string{"c1", "c2"} {
		for _, via := range []string{"c1", "c2", "c3"} {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.members()
				c.nodes["c1"].submit(submitTerminal)
				c.start(1)
				resp, err := c.nodes[server].try(t.Context(), "GET", "/v1/jobs/j-1/attach?take_over=true&submitter=ann@box", clientToken, "", "Accept", wire.StreamMediaType)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				id := resp.Header.Get(wire.HeaderStream)
				if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != wire.StreamMediaType || resp.Header.Get("X-Accel-Buffering") != "no" || id == "" {
					t.Fatalf("%d %v", resp.StatusCode, resp.Header)
				}
				next := func(want wire.FrameType) wire.Frame {
					t.Helper()
					for {
						frame, err := wire.ReadFrame(resp.Body, nil)
						if err != nil {
							t.Fatal(err)
						}
						if frame.Type != wire.FrameKeepAlive {
							if frame.Type != want {
								t.Fatalf("%s, want %s", frame.Type, want)
							}
							return frame
						}
					}
				}
				next(wire.FrameAck)
				var keys bytes.Buffer
				_ = wire.WriteFrame(&keys, wire.Frame{Type: wire.FrameInput, Stream: wire.StreamStdin, Payload: []byte("ls")})
				sent := keys.String()
				_ = wire.WriteFrame(&keys, wire.Frame{Type: wire.FrameInput, Stream: wire.StreamStdin, Offset: 2, Payload: []byte("\x04")})
				post := func(token, at, frames string) (*http.Response, string) {
					return c.nodes[via].do("POST", "/v1/streams/"+id+"?at="+at, token, frames)
				}
				resp2, raw := post(adminToken, "0", sent) // not the token that opened the stream
				wantError(t, resp2, raw, 404, wire.CodeNotFound)
				if resp2, raw = post(clientToken, "0", sent); resp2.StatusCode != 200 {
					t.Fatalf("%d %s", resp2.StatusCode, raw)
				}
				next(wire.FrameAck)
				if got := next(wire.FrameData); string(got.Payload) != "ls" {
					t.Fatalf("got %q", got.Payload)
				}
				if resp2, raw = post(clientToken, "18", strings.TrimPrefix(keys.String(), sent)); resp2.StatusCode != 200 {
					t.Fatalf("%d %s", resp2.StatusCode, raw)
				}
				next(wire.FrameEnd)
				resp.Body.Close()
				synctest.Wait()
				resp2, raw = post(clientToken, "35", sent)
				wantError(t, resp2, raw, 404, wire.CodeNotFound)
			})
		}
	}
}

// A repeated or reordered request must not send input twice.
func TestInputAtAWrongOffsetEndsTheStream(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.running()
		resp, err := c.nodes["c2"].try(t.Context(), "GET", "/v1/jobs/j-1/stream", clientToken, "", "Accept", wire.StreamMediaType)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var alive bytes.Buffer
		_ = wire.WriteFrame(&alive, wire.Frame{Type: wire.FrameKeepAlive})
		path := "/v1/streams/" + resp.Header.Get(wire.HeaderStream) + "?at=0"
		if resp, raw := c.nodes["c2"].do("POST", path, clientToken, alive.String()); resp.StatusCode != 200 {
			t.Fatalf("%d %s", resp.StatusCode, raw)
		}
		again, raw := c.nodes["c2"].do("POST", path, clientToken, alive.String())
		wantError(t, again, raw, 400, wire.CodeBadRequest)
		for {
			if _, err := wire.ReadFrame(resp.Body, nil); err != nil {
				break
			}
		}
		unknown, raw := c.nodes["c2"].do("POST", "/v1/streams/nobody.x", clientToken, "")
		wantError(t, unknown, raw, 404, wire.CodeNotFound)
	})
}
