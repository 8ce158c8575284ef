package client

import (
	"errors"
	"strings"
	"testing"
	"time"

	"rcd/relay"
	"rcd/wire"
)

func TestLogsUntilATimeEndWithACompleteLine(t *testing.T) {
	for _, c := range []struct {
		name  string
		times []wire.Stamp
		want  string
		err   error
	}{
		{"all before", []wire.Stamp{{MS: 9}}, "one\ntwo\nthree\n", nil},
		{"at a line", []wire.Stamp{{MS: 9}, {Offset: 4, MS: 10}}, "one\n", errUntilReached},
		{"inside a line", []wire.Stamp{{MS: 9}, {Offset: 5, MS: 10}, {Offset: 6, MS: 11}}, "one\ntwo\n", errUntilReached},
		{"no times", nil, "", errTimesUnknown},
	} {
		var out strings.Builder
		write := writeUntil(time.UnixMilli(10), (&relay.Text{W: &out}).Take)
		err := write(t.Context(), relay.Data{Bytes: []byte("one\ntwo\nthree\n"), Times: c.times})
		if out.String() != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: %q, %v; want %q, %v", c.name, &out, err, c.want, c.err)
		}
	}
}
