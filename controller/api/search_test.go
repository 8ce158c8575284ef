package api

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// The last lines are found for running and ended jobs on every controller, whether the output was
// copied or not.
func TestTailBeginsWithTheLastLines(t *testing.T) {
	var lines strings.Builder
	for i := range 500_000 {
		fmt.Fprintf(&lines, "line %d\n", i)
	}
	numbered := lines.String()
	for _, test := range []struct {
		name, output, tail, want string
	}{
		{"empty", "", "3", ""},
		{"fewer lines", "a\nb\n", "3", "a\nb\n"},
		{"exactly", "a\nb\nc\n", "3", "a\nb\nc\n"},
		{"last", "a\nb\nc\nd\n", "3", "b\nc\nd\n"},
		{"last without line break", "a\nb\nc", "1", "c"},
		{"empty lines", "a\n\n\n", "2", "\n\n"},
		{"none", "a\nb\n", "0", ""},
		{"large", numbered, "2", "line 499998\nline 499999\n"},
		{"more than the first part", numbered, "50000", numbered[strings.Index(numbered, "line 450000\n"):]},
		{"long last line", "a\nb\n" + strings.Repeat("x", 3<<20), "2", "b\n" + strings.Repeat("x", 3<<20)},
		{"line longer than the limit", strings.Repeat("x", 2*maxTailBytes) + "\nb\n", "2", "b\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.running()
				c.spool(n).print(test.output)
				check := func(state string) {
					for _, via := range []string{"c1", "c2"} {
						resp, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?follow=false&tail="+test.tail, clientToken, "")
						if start := fmt.Sprint(len(test.output) - len(test.want)); raw != test.want || resp.Header.Get(wire.HeaderLogOffset) != start {
							t.Errorf("%s, %s: %d bytes from %s, want %d from %s", state, via, len(raw), resp.Header.Get(wire.HeaderLogOffset), len(test.want), start)
						}
					}
				}
				check("not copied")
				c.spool(n).change(func() { c.outputs[n].copied = int64(len(test.output)) * 9 / 10 })
				check("partly copied")
				c.finish(n, model.EndExited, 0, "")
				check("ended")
			})
		})
	}
}

// Without follow, the response has only the requested lines, however many the job writes meanwhile.
func TestTailOfARunningJobEndsWithItsLastLine(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		c.spool(n).print("a\nb\nc\nlater\n")
		for _, via := range []string{"c1", "c2"} {
			if _, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?follow=false&offset=2&until=6", clientToken, ""); raw != "b\nc\n" {
				t.Errorf("%s: %q", via, raw)
			}
		}
		c.spool(n).change(func() { c.outputs[n].writes = []byte("more\n") })
		for _, via := range []string{"c1", "c2"} {
			if _, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?follow=false&tail=2", clientToken, ""); strings.Count(raw, "\n") != 2 {
				t.Errorf("%s: %q", via, raw)
			}
		}
	})
}

func TestTailRejectsInvalidRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.running()
		for _, query := range []string{"tail=-1", "tail=x", "tail=100001", "tail=1&offset=0", "since=1h&offset=0", "since=noon", "timestamps=2"} {
			resp, raw := c.nodes["c2"].do("GET", "/v1/jobs/j-1/logs?"+query, clientToken, "")
			wantError(t, resp, raw, 400, "bad_request")
		}
	})
}

// rc waits 6 s for a response. The last lines are not known then, so the response says that output is
// missing.
func TestTailReportsThatTheHostDoesNotRespond(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		c.spool(n).print(strings.Repeat("a\n", firstSearchBytes))
		c.spool(n).change(func() { c.outputs[n].copied = 2 * firstSearchBytes })
		c.spool(n).goAway()
		began := time.Now()
		resp, err := c.nodes["c2"].try(t.Context(), "GET", "/v1/jobs/j-1/logs?follow=false&tail=1", clientToken, "")
		if err != nil || time.Since(began) >= 6*time.Second {
			t.Fatalf("%v after %v", err, time.Since(began))
		}
		defer resp.Body.Close()
		if raw, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(raw), "missing") {
			t.Fatalf("%q %v", raw, err)
		}
	})
}

// The position is found for running and ended jobs on every controller, whether the output was copied
// or not.
func TestSinceBeginsWithTheOutputOfThatTime(t *testing.T) {
	type piece struct {
		minute int
		text   string
	}
	large := strings.Repeat("0123456789abcde\n", 3<<16)
	for _, test := range []struct {
		name   string
		pieces []piece
		lost   int64
		since  int
		tail   string
		want   string
	}{
		{name: "empty", since: 5},
		{name: "between", pieces: []piece{{0, "a\n"}, {10, "b\n"}, {20, "c\n"}}, since: 5, want: "b\nc\n"},
		{name: "exactly", pieces: []piece{{0, "a\n"}, {10, "b\n"}, {20, "c\n"}}, since: 10, want: "b\nc\n"},
		{name: "all", pieces: []piece{{5, "a\n"}, {10, "b\n"}}, since: 1, want: "a\nb\n"},
		{name: "nothing", pieces: []piece{{0, "a\n"}, {10, "b\n"}}, since: 11},
		{name: "inside a line", pieces: []piece{{0, "a"}, {10, "b\n"}}, since: 5, want: "ab\n"},
		{name: "inside a later line", pieces: []piece{{0, "a\nb"}, {10, "c\nd"}}, since: 5, want: "bc\nd"},
		{name: "inside the last line", pieces: []piece{{0, "a\nb"}}, since: 5},
		{name: "inside a line that is too long", pieces: []piece{{0, strings.Repeat("a", firstSearchBytes+1)}, {10, "b\n"}}, since: 5, want: "b\n"},
		{name: "large", pieces: []piece{{0, large}, {10, "b\n"}, {20, large}}, since: 5, want: "b\n" + large},
		{name: "last of much", pieces: []piece{{0, large}, {10, large}, {20, "c\n"}}, since: 15, want: "c\n"},
		{name: "lost start", pieces: []piece{{0, large}, {10, large}}, lost: 2 << 20, since: 5, want: large},
		{name: "clock set back", pieces: []piece{{60, "a\n"}, {0, "b\n"}, {30, "c\n"}}, since: 20, want: "a\nb\nc\n"},
		{name: "clock set back in much", pieces: []piece{{0, large}, {60, large}, {1, large}, {30, "c\n"}}, since: 20, want: large + large + "c\n"},
		{name: "fewer last lines", pieces: []piece{{0, "a\n"}, {10, "b\nc\n"}}, since: 5, tail: "&tail=1", want: "c\n"},
		{name: "more last lines", pieces: []piece{{0, "a\n"}, {10, "b\nc\n"}}, since: 5, tail: "&tail=3", want: "b\nc\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.running()
				noon := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
				length := 0
				for _, p := range test.pieces {
					c.spool(n).printAt(noon.Add(time.Duration(p.minute)*time.Minute).UnixMilli(), p.text)
					length += len(p.text)
				}
				c.spool(n).change(func() { c.outputs[n].lost = test.lost })
				since := noon.Add(time.Duration(test.since) * time.Minute).Format(time.RFC3339)
				check := func(state string) {
					for _, via := range []string{"c1", "c2"} {
						resp, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?follow=false&since="+since+test.tail, clientToken, "")
						if start := fmt.Sprint(length - len(test.want)); raw != test.want || resp.Header.Get(wire.HeaderLogOffset) != start {
							t.Errorf("%s, %s: %d bytes from %s, want %d from %s", state, via, len(raw), resp.Header.Get(wire.HeaderLogOffset), len(test.want), start)
						}
					}
				}
				check("not copied")
				c.spool(n).change(func() { c.outputs[n].copied = int64(length) * 9 / 10 })
				check("partly copied")
				c.finish(n, model.EndExited, 0, "")
				check("ended")
			})
		})
	}
}

func TestTimestampsAreInFrontOfLines(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		c.spool(n).print("a\nb")
		time.Sleep(90*time.Minute + 7*time.Millisecond)
		c.spool(n).print("b\nc\n")
		now := time.Now().UTC()
		first, last := now.Add(-90*time.Minute-7*time.Millisecond).Format("2006-01-02 15:04:05.000 "), now.Format("2006-01-02 15:04:05.000 ")
		for _, via := range []string{"c1", "c2"} {
			for query, want := range map[string]string{"": first + "a\n" + first + "bb\n" + last + "c\n", "&since=1h": first + "bb\n" + last + "c\n"} {
				if _, raw := c.nodes[via].do("GET", "/v1/jobs/j-1/logs?follow=false&timestamps=true"+query, clientToken, ""); raw != want {
					t.Errorf("%s%s: %q, want %q", via, query, raw, want)
				}
			}
		}
	})
}

// Older agents store no times. They are not guessed.
func TestUnknownTimesAreReported(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.running()
		c.spool(n).printAt(0, "a\n")
		for _, route := range []string{"logs", "stream"} {
			resp, raw := c.nodes["c2"].do("GET", "/v1/jobs/j-1/"+route+"?since=1h", clientToken, "", "Accept", wire.StreamMediaType)
			wantError(t, resp, raw, 400, wire.CodeTimesUnknown)
		}
		if _, raw := c.nodes["c2"].do("GET", "/v1/jobs/j-1/logs?follow=false&timestamps=true", clientToken, ""); raw != "(time unknown)          a\n" {
			t.Errorf("%q", raw)
		}
	})
}
