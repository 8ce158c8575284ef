package api

import (
	"encoding/base64"
	"reflect"
	"testing"
)

func FuzzParseCursor(f *testing.F) {
	valid, _ := base64.RawURLEncoding.DecodeString(cursor{Before: 9, Limit: 20, Device: "box:gpu0"}.String())
	f.Add(valid)
	f.Fuzz(func(t *testing.T, raw []byte) {
		_, _ = parseCursor(string(raw))
		c, ok := parseCursor(base64.RawURLEncoding.EncodeToString(raw))
		if !ok || len(c.String()) > longestCursor {
			return
		}
		if again, ok := parseCursor(c.String()); !ok || !reflect.DeepEqual(again, c) || c.Limit < 1 || c.Limit > maxJobs {
			t.Errorf("%q is %+v, and then %+v", raw, c, again)
		}
	})
}
