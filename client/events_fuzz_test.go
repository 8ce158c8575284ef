package client

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func FuzzAnIncompleteEventIsNotDelivered(f *testing.F) {
	f.Add("id: 1-2\ndata: {}\n\n: comment\n\nevent: reset\ndata: {}\n\n")
	f.Add("data: [\n\n")
	f.Fuzz(func(t *testing.T, stream string) {
		read := func(text string) (events int, last string) {
			e := eventReader{take: func(Event) error { events++; return nil }}
			body := &response{Response: &http.Response{Body: io.NopCloser(strings.NewReader(text))}, limit: newDeadline(t.Context(), time.Hour)}
			if lost, final := e.read(body); (lost == nil) == (final == nil) {
				t.Errorf("%q: the errors are %v and %v, want exactly one", text, lost, final)
			}
			return events, e.last
		}
		events, last := read(stream + "\n\n")
		if more, later := read(stream + "\n\nid: 9-9\ndata: {}\n"); more != events || later != last {
			t.Errorf("%d events until %q became %d until %q", events, last, more, later)
		}
	})
}
