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
		m.record(http.Header{wire.HeaderControllers: {list}}, "")
	}
	if want := []string{"b:1,a:1", "[::1]:1"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestTheAddressThatHasRespondedIsNeverDropped(t *testing.T) {
	for _, c := range []struct{ announced, from, want string }{
		{"a:1,b:1", "b:1", "a:1,b:1"},
		{"10.0.0.1:1", "name:1", "name:1,10.0.0.1:1"},
		{"127.0.0.1:1", "a:1", "a:1"},
		{"localhost:1,b:1", "a:1", "a:1,b:1"},
		{"a:1", "127.0.0.1:1", "a:1,127.0.0.1:1"},
		{"127.0.0.1:1,127.0.0.1:2", "127.0.0.1:2", "127.0.0.1:1,127.0.0.1:2"},
	} {
		got := ""
		m := memberList{changed: func(now []string) { got = strings.Join(now, ",") }}
		m.record(http.Header{wire.HeaderControllers: {c.announced}}, c.from)
		if got != c.want {
			t.Errorf("%s from %s: %q, want %q", c.announced, c.from, got, c.want)
		}
	}
}
