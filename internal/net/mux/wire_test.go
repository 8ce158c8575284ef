package mux

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite golden files")

// TestWireIsFrozen: controllers and agents of different versions exchange these bytes first, so
// version 1 must never change.
func TestWireIsFrozen(t *testing.T) {
	var out strings.Builder
	for _, frame := range []struct {
		name    string
		payload []byte
	}{
		{"hello of a controller", hello{version, c2, ""}.encode()},
		{"hello of an agent", hello{version, Identity{"cl-1", 1, "box", "inst-1"}, "token"}.encode()},
		{"accepted", verdict{identity: c1}.encode()},
		{"rejected", verdict{refusal{statusIdentityMismatch, "c2 is in cluster cl-2"}, c1}.encode()},
	} {
		var wire bytes.Buffer
		if err := writeFrame(&wire, frame.payload); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&out, "%s\n%s\n", frame.name, hex.Dump(wire.Bytes()))
	}
	path := filepath.Join("testdata", "handshake.golden")
	if *update {
		if err := os.WriteFile(path, []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if out.String() != string(want) {
		t.Errorf("the encoding has changed:\n%s", out.String())
	}
}

func TestFramesAreBounded(t *testing.T) {
	for _, length := range [][]byte{{0, 0}, {0x10, 0x01}, {0xff, 0xff}} {
		if _, err := readFrame(bytes.NewReader(append(length, make([]byte, 1<<16)...))); !errors.Is(err, errMalformed) {
			t.Errorf("length %x: %v", length, err)
		}
	}
	field := strings.Repeat("x", maxIdentityField)
	largest := Identity{field, 1, field, field}
	for _, frame := range [][]byte{
		verdict{refusal{statusBusy, strings.Repeat("x", 10*maxSentence)}, largest}.encode(),
		hello{version, largest, strings.Repeat("x", maxToken)}.encode(),
	} {
		if len(frame) > maxFrame {
			t.Errorf("a frame of %d bytes", len(frame))
		}
	}
}

// FuzzPreface: no frame causes a panic, and an accepted frame has only one encoding.
func FuzzPreface(f *testing.F) {
	f.Add(hello{version, c1, "token"}.encode())
	f.Add(verdict{refusal{statusBusy, "later"}, c2}.encode())
	f.Add([]byte("\x02"))
	f.Fuzz(func(t *testing.T, frame []byte) {
		if h, err := parseHello(frame); err == nil && h.version == version && !bytes.Equal(h.encode(), frame) {
			t.Errorf("hello %x encodes as %x", frame, h.encode())
		}
		if v, err := parseVerdict(frame); err == nil && len(v.sentence) <= maxSentence && !bytes.Equal(v.encode(), frame) {
			t.Errorf("verdict %x encodes as %x", frame, v.encode())
		}
	})
}
