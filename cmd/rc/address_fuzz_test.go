package main

import (
	"fmt"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cp"

	"github.com/alecthomas/kong"
)

func FuzzPortForward(f *testing.F) {
	for _, text := range []string{"8888", "9000:8888", "0:1", "65536", "1:2:3"} {
		f.Add(text)
	}
	decode := func(text string) (p portForward, err error) {
		err = p.Decode(&kong.DecodeContext{Scan: kong.Scan(text)})
		return p, err
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := decode(text)
		if err != nil {
			return
		}
		if again, err := decode(strings.TrimPrefix(fmt.Sprintf("%d:%d", p.local, p.remote), "0:")); err != nil || again != p || p.remote == 0 {
			t.Errorf("%q is %+v, and then %+v, %v", text, p, again, err)
		}
	})
}

func FuzzParseRemote(f *testing.F) {
	for _, text := range []string{"j-1:a/b", "box:gpu0:/a", "./j-1:a", "a:b"} {
		f.Add(text)
	}
	isDevice := func(id string) bool { return len(id)%2 == 0 }
	f.Fuzz(func(t *testing.T, text string) {
		if r, ok := cp.ParseRemote(text, isDevice); ok && r.Job+r.Device+":"+r.Path != text {
			t.Errorf("%q is %+v", text, r)
		}
		if r, ok := cp.ParseRemote("./"+text, isDevice); ok {
			t.Errorf("./%s is not local: %+v", text, r)
		}
	})
}
