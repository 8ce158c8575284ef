package api

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

// traffic counts the connections of a client, and the bytes that it receives.
type traffic struct{ connections, received atomic.Int64 }

type meteredConn struct {
	net.Conn
	*traffic
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}

func (n *node) meteredClient(t *testing.T) (*client.Client, *traffic) {
	t.Helper()
	used := new(traffic)
	rc, err := client.New(client.Options{Controllers: []string{"http://" + n.api.name}, Token: clientToken,
		Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			used.connections.Add(1)
			conn, err := n.api.dial(ctx)
			if err != nil {
				return nil, err
			}
			return meteredConn{conn, used}, nil
		}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(rc.Close)
	return rc, used
}

func TestPagesOfLogsEqualTheLogsOfEachMember(t *testing.T) {
	texts := []string{"a\nb\n", "", "lost\nkept\n", "\xff\x00no end", "\r1%\r2%\n", "old\n", strings.Repeat("long\n", maxMemberLogs/4), "running\n"}
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(rangeOf(submitTrue, len(texts)))
		begun, last := time.Now(), uint64(len(texts))
		c.spool(6).printAt(0, "without times\n")
		for i, text := range texts[:last-1] {
			time.Sleep(time.Second)
			c.runMember(uint64(i+1), text, 0)
		}
		c.spool(3).change(func() { c.outputs[3].lost = 5 })
		c.start(last)
		c.spool(last).print(texts[last-1])
		middle := begun.Add(3500 * time.Millisecond)
		for _, via := range []string{"c1", "c2"} {
			for _, o := range []client.LogsOptions{
				{}, {Tail: new(1)}, {Tail: new(0)}, {Compact: true}, {Zone: time.UTC}, {Since: middle.Format(time.RFC3339Nano)}, {Until: middle},
			} {
				single, _ := c.nodes[via].meteredClient(t)
				paged, used := c.nodes[via].meteredClient(t)
				pages := paged.ArrayLogs("a-1", model.JobID(last), o)
				for number := range last {
					var got, want strings.Builder
					id := model.JobID(number + 1)
					err, wantErr := pages.Copy(t.Context(), id, &got), single.LogsWith(t.Context(), id, &want, o)
					if got.String() != want.String() || fmt.Sprint(err) != fmt.Sprint(wantErr) {
						t.Errorf("%s through %s with %+v: %.80q, %v, want %.80q, %v", id, via, o, &got, err, &want, wantErr)
					}
				}
				if got := used.connections.Load(); got > 3 { // the page, the long logs, and those without times
					t.Errorf("through %s with %+v: %d connections", via, o, got)
				}
			}
		}
	})
}

func TestAPageOfLogsKeepsTheStream(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(rangeOf(submitTrue, 2))
		first := c.spool(1)
		first.change(func() { first.stderr = true })
		c.runMember(1, "warning\n", 0)
		c.runMember(2, "result\n", 0)
		members := fetchAs[wire.ArrayMembers](n, clientToken, "GET", "/v1/arrays/a-1/members?logs=true", "").Members
		if !members[0].Logs.Parts[0].Stderr || members[1].Logs.Parts[0].Stderr {
			t.Errorf("got %+v and %+v, want stderr and stdout", members[0].Logs, members[1].Logs)
		}
	})
}

func TestAPageOfLogsHasALimitedSize(t *testing.T) {
	const size = 3 * memberReaders
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(rangeOf(submitTrue, size))
		text := strings.Repeat("x", maxMemberLogs*9/10)
		for number := range uint64(size) {
			c.runMember(number+1, text, 0)
		}
		page := fetchAs[wire.ArrayMembers](n, clientToken, "GET", "/v1/arrays/a-1/members?logs=true", "")
		if got := len(page.Members); got*len(text) > maxPageLogs || page.NextCursor != model.JobID(uint64(got+1)) {
			t.Errorf("%d members before %q", got, page.NextCursor)
		}
		rc, used := n.meteredClient(t)
		pages := rc.ArrayLogs("a-1", model.JobID(size), client.LogsOptions{})
		for number := range uint64(size) {
			var got strings.Builder
			if err := pages.Copy(t.Context(), model.JobID(number+1), &got); err != nil || got.String() != text {
				t.Errorf("member %d: %d bytes, %v", number+1, got.Len(), err)
			}
		}
		if got := used.connections.Load(); got != 1 {
			t.Errorf("%d connections", got)
		}
	})
}

func TestPagesHaveNoPrivateLogsOfOthers(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitHold)
		c.start(1)
		fetchAs[wire.Batch](n, clientToken, "POST", "/v1/jobs:batch", `{"jobs":[`+submitInside+","+submitInside+`]}`)
		c.runMember(2, secret, 0)
		for _, via := range []string{"c1", "c2"} {
			for token, want := range map[string]bool{clientToken: true, otherToken: false, adminToken: false, viewerToken: false} {
				if m := fetchAs[wire.ArrayMembers](c.nodes[via], token, "GET", "/v1/arrays/a-2/members?logs=true", "").Members[0]; (m.Logs != nil) != want {
					t.Errorf("%s through %s: %+v", token, via, m.Logs)
				}
			}
		}
	})
}

func TestPagesOfLogsRejectInvalidRequests(t *testing.T) {
	withArrays(t, func(t *testing.T, _ *cluster, n *node) {
		n.submitArray(rangeOf(submitTrue, 2))
		for _, path := range []string{
			"arrays/a-1/members?logs=true&tail=-1", "arrays/a-1/members?logs=true&since=noon", "arrays/a-1/members?logs=true&last_line=true",
			"jobs/j-1/logs?skip_redrawn=true",
		} {
			resp, raw := n.do("GET", "/v1/"+path, clientToken, "")
			wantError(t, resp, raw, 400, "bad_request")
		}
	})
}

func TestTheEndOfALongProgressBarTakesKilobytes(t *testing.T) {
	output := "first\n" + strings.Repeat("\r 50%|#####     | 5/10", 100_000) + "\r100%"
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		c.spool(n).print(output)
		for _, via := range []string{"c1", "c2"} {
			rc, used := c.nodes[via].meteredClient(t)
			var got strings.Builder
			err := rc.LogsWith(t.Context(), "j-1", &got, client.LogsOptions{Tail: new(5), Compact: true})
			if err != nil || got.String() != "first\n100%" || used.received.Load() > 4<<10 {
				t.Errorf("through %s: %.80q, %v, from %d bytes", via, &got, err, used.received.Load())
			}
		}

		// A follower gets what is written later as it is.
		rc, used := c.nodes["c2"].meteredClient(t)
		var got strings.Builder
		var skipped int64
		followed := make(chan error, 1)
		go func() {
			_, _, err := rc.Stream(t.Context(), "j-1", client.StreamOptions{
				Stdout: &got, Tail: new(5), SkipRedrawn: true, Skipped: func(bytes int64) { skipped += bytes },
				Gap: func(client.Gap) error { return io.ErrUnexpectedEOF },
			})
			followed <- err
		}()
		time.Sleep(time.Second)
		later := strings.Repeat("\rlater", 300)
		c.spool(n).print(later)
		c.finish(n, model.EndExited, 0, "")
		err := <-followed
		if err != nil || got.String() != "first\n\r100%"+later || skipped != int64(len(output)+len(later)-got.Len()) || used.received.Load() > 8<<10 {
			t.Errorf("%.80q, %v, from %d bytes after skipping %d", &got, err, used.received.Load(), skipped)
		}
	})
}
