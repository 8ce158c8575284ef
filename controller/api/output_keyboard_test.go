package api

import (
	"io"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func (c *cluster) allowScreens() {
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelScreen})
	c.must(&command.FeatureRaise{Level: command.LevelScreen})
}

func TestTheScreenHeaderAppliesOnlyToASingleNonInteractiveJob(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		screenHeader := []string{wire.HeaderScreen, "100x30 xterm"}
		n.submit(submitTrue, screenHeader...)
		c.allowScreens()
		n.submit(submitTrue, screenHeader...)
		n.submit(submitTerminal, screenHeader...)
		n.submitArray(rangeOf(submitTrue, 1), screenHeader...)
		for i, want := range []model.Screen{"", "100x30 xterm", "", ""} {
			if j := c.job(uint64(i + 1)); j.Screen != want {
				t.Errorf("%s has the screen %q, want %q", j.ID(), j.Screen, want)
			}
		}
		resp, raw := n.do("POST", "/v1/jobs", clientToken, submitTrue, wire.HeaderScreen, "wide")
		wantError(t, resp, raw, 400, wire.CodeBadRequest)
	})
}

func TestTheFirstKeyEndsTheStreamsOfOtherUsers(t *testing.T) {
	withTeam(t, func(t *testing.T, c *cluster, n *node) {
		c.allowScreens()
		n.submit(submitTrue, wire.HeaderScreen, "80x24")
		c.start(1)
		c.spool(1).print("public\n")
		read := make(chan string)
		for _, via := range []string{"c1", "c2"} {
			go func() { read <- c.nodes[via].readUntilBroken("/v1/jobs/j-1/logs", "rc_root") }()
		}
		const attach = "/v1/jobs/j-1/attach?take_over=true&input_only=true&lease="
		if _, _, err := n.dialStream(t.Context(), attach+"l-99999"); err == nil {
			t.Error("the keys for another attempt were accepted")
		}
		conn, _, err := n.dialStream(t.Context(), attach+model.LeaseID(c.job(1).Lease))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		go func() { _, _ = io.Copy(io.Discard, conn) }()
		for _, frame := range []wire.Frame{
			wire.ResizeFrame(0, wire.StreamResize{Cols: 90, Rows: 24}),
			{Type: wire.FrameInput, Stream: wire.StreamStdin, Payload: []byte("x")},
		} {
			err := wire.WriteFrame(conn, frame)
			time.Sleep(time.Second)
			if err != nil || c.job(1).Typed != (frame.Type == wire.FrameInput) {
				t.Errorf("after a frame %s: private is %v, error %v", frame.Type, c.job(1).Typed, err)
			}
		}
		c.spool(1).print(secret)
		c.finish(1, model.EndExited, 0, "")
		for range 2 {
			if got := <-read; got != "public\n" {
				t.Errorf("an open stream has returned %q", got)
			}
		}
		n.ask("GET", "/v1/jobs/j-1/logs", "", 403)
		if _, raw := n.do("GET", "/v1/jobs/j-1/logs", clientToken, ""); !strings.Contains(raw, secret) {
			t.Errorf("the owner reads %q", raw)
		}
	})
}

func TestTheTailCountsNoErasedLines(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitTrue)
		want := "result\na\nb" + strings.Repeat("\r\x1b[2K\x1b[1A\x1b[2Ka\nb", 5000) + "\n\x1b[?25h"
		c.runMember(1, "first\n"+want, 0)
		if got := n.ask("GET", "/v1/jobs/j-1/logs?tail=3", "", 200); got != want {
			t.Errorf("the tail begins with %.30q", got)
		}
	})
}

// readUntilBroken returns the part of a response body that arrives before it ends or fails.
func (n *node) readUntilBroken(path, token string) string {
	resp, err := n.try(n.cluster.t.Context(), "GET", path, token, "")
	if err != nil {
		return err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}
