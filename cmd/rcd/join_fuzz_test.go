package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func FuzzParseJoin(f *testing.F) {
	for _, text := range []string{"c1=10.0.0.1:7401,c2=[::1]:7401,", "c1", "=a", "c1=a=b"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		pairs := strings.Split(text, ",")
		peers, err := parseJoin(pairs)
		if err != nil {
			if !errors.Is(err, errJoin) {
				t.Errorf("%q: %v", text, err)
			}
			return
		}
		var read []string
		for _, p := range peers {
			if p.ID == "" || p.Addr == "" {
				t.Errorf("%q has the peer %+v", text, p)
			}
			read = append(read, p.ID+"="+p.Addr)
		}
		if !slices.Equal(read, slices.DeleteFunc(pairs, func(pair string) bool { return pair == "" })) {
			t.Errorf("%q is read as %q", text, read)
		}
	})
}
