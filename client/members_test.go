package client

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

func TestOnlyChangesOfTheControllersAreReported(t *testing.T) {
	var got []string
	m := memberList{known: []string{"a:1"}, changed: func(now []string) { got = append(got, strings.Join(now, ",")) }}
	for _, list := range []string{"a:1", "", "b:1,a:1", "a:1,b:1", "a:1,", strings.Repeat("a:1,", maxControllers) + "b:1", "[::1]:1"} {
		m.record(http.Header{wire.HeaderControllers: {list}})
	}
	if want := []string{"b:1,a:1", "[::1]:1"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
