package model

import (
	"fmt"
	"path"
	"strings"
	"testing"
)

func FuzzParseGraceSignal(f *testing.F) {
	for _, text := range []string{"TERM", "sigusr1@2m", "10@1h30m", "KILL", "@"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		g, err := ParseGraceSignal(text)
		if err != nil {
			return
		}
		name := SignalName(uint8(g.Signal))
		if g.Before <= 0 || !strings.HasPrefix(name, "SIG") || name == "SIGKILL" || name == "SIGSTOP" {
			t.Fatalf("%q is %+v", text, g)
		}
		if again, err := ParseGraceSignal(name + "@" + g.Before.String()); err != nil || again != g {
			t.Errorf("%q is %+v, and then %+v, %v", text, g, again, err)
		}
	})
}

func FuzzParseTTYSize(f *testing.F) {
	f.Add("120x40")
	f.Add("65536x0")
	f.Fuzz(func(t *testing.T, text string) {
		cols, rows, ok := ParseTTYSize(text)
		c, r, again := ParseTTYSize(fmt.Sprintf("%dx%d", cols, rows))
		if ok != (cols > 0 && rows > 0) || again != ok || c != cols || r != rows {
			t.Errorf("%q is %dx%d, %v, and then %dx%d, %v", text, cols, rows, ok, c, r, again)
		}
	})
}

func FuzzParseMount(f *testing.F) {
	for _, text := range []string{"/data", "/a/../b/:ro", "/..", "a:ro", "/a:ro:ro"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		dir, readOnly, err := ParseMount(text)
		if err != nil {
			return
		}
		if !path.IsAbs(dir) || dir != path.Clean(dir) || dir == "/" || strings.ContainsAny(dir, ":\x00") || readOnly != strings.HasSuffix(text, ":ro") {
			t.Errorf("%q is %q, read-only: %v", text, dir, readOnly)
		}
	})
}

func FuzzAnIDHasOneSpelling(f *testing.F) {
	for _, text := range []string{"j-41", "j-041", "j-18446744073709551616", "box:gpu0", "a:b:c", ":"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, ok := ParseJobID(text); ok && (n == 0 || JobID(n) != text) {
			t.Errorf("%q is job %d", text, n)
		}
		if host, name := SplitDeviceID(text); (host == "") != (name == "") || (host != "" && DeviceID(host, name) != text) {
			t.Errorf("%q is device %q of host %q", text, name, host)
		}
	})
}
