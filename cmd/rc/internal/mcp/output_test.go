package mcp

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"rcd/client"
	"rcd/relay"
	"rcd/wire"
)

// A progress bar of hours would otherwise hide everything else.
func TestAgentsReadTheLastStateOfRewrittenLines(t *testing.T) {
	c := &collector{limit: 1000}
	stdout, stderr := &streamWriter{collector: c}, &streamWriter{collector: c}
	for _, part := range []struct {
		to   *streamWriter
		text string
	}{{stderr, "a\r\n 1%\r"}, {stderr, " 2%"}, {stderr, "\r\x1b[32m 3%\x1b[0m"}, {stdout, "loss 2\n"}, {stderr, "\nb"}, {stderr, "c"}} {
		if _, err := part.to.Write([]byte(part.text)); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.endLine(); err != nil || c.text() != "a\n 3%\nloss 2\nbc" || c.end() != c.at || c.at != 33 {
		t.Errorf("%q, offset %d of %d, error %v", c.text(), c.end(), c.at, err)
	}
}

func TestAgentsReadTheLastStateOfSeveralBars(t *testing.T) {
	const output = "x\na1\nb1\r\x1b[2K\x1b[1A\x1b[2Ka2\nb2\n"
	c := &collector{limit: 1000}
	if _, err := (&streamWriter{collector: c}).Write([]byte(output)); err != nil || c.text() != "x\na2\nb2\n" || c.end() != int64(len(output)) {
		t.Errorf("%q up to %d, error %v", c.text(), c.end(), err)
	}
}

func TestALongProgressBarIsNotDownloadedAndOffsetsCountIt(t *testing.T) {
	const barEnd = 48 << 20
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("skip_redrawn") != "true" {
			t.Errorf("the request is %s", r.URL)
		}
		conn, err := relay.Upgrade(w, r)
		if err != nil {
			t.Error(err)
			return
		}
		records := relay.NewConduit(0)
		for _, record := range []relay.Record{
			relay.Data{Stream: wire.StreamStdout, Bytes: []byte("a\n")},
			relay.Gap{From: 2, To: barEnd, Cause: wire.GapRedrawn},
			relay.Data{Offset: barEnd, Stream: wire.StreamStdout, Bytes: []byte("\r100%\n" + strings.Repeat("b", 20))},
			relay.End{Length: barEnd + 26},
		} {
			if err := records.Take(r.Context(), record); err != nil {
				t.Error(err)
			}
		}
		_ = relay.Send(context.WithoutCancel(r.Context()), conn, 0, records, relay.SendOptions{}) // the reader stops at its limit
	}))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	got, err := (&Tools{client: c}).read(t.Context(), "j-1", OutputArgs{Limit: 10})
	if want := (excerpt{"a\n100%\n", barEnd + 6, true}); err != nil || got != want {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
}
