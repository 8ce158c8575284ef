package api

import (
	"encoding/json"
	"testing"
	"time"
	"unicode/utf8"

	"rcd/wire"
)

func FuzzParseSince(f *testing.F) {
	for _, text := range []string{"2h", "7d", "2026-03-01", "2026-03-01T12:00:00+01:00", "-1s"} {
		f.Add(text)
	}
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		at, err := parseSince(text, now)
		if err != nil || at.UTC().Year() < 0 || at.UTC().Year() > 9999 {
			return
		}
		if again, err := parseSince(at.UTC().Format(time.RFC3339Nano), now); err != nil || !again.Equal(at) {
			t.Errorf("%q is %v, and then %v, %v", text, at, again, err)
		}
	})
}

func FuzzDecodeBody(f *testing.F) {
	for _, body := range []string{`{"command":["true"],"env":{"A":"b"}}`, `{"command":1}`, `[]`, "\xff"} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var request wire.SubmitRequest
		if decodeBody(body, &request) != nil {
			return
		}
		again, err := json.Marshal(request)
		if err == nil {
			err = decodeBody(again, new(wire.SubmitRequest))
		}
		if err != nil || !utf8.Valid(body) {
			t.Errorf("%q was accepted, and is %s: %v", body, again, err)
		}
	})
}
