package tunnel

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"testing"
)

func FuzzParseListeners(f *testing.F) {
	f.Add("0: 0100007F:1F90 0:0 0A 0 0 0 0 0 77", []byte{127, 0, 0, 1}, uint16(8080))
	f.Fuzz(func(t *testing.T, table string, raw []byte, port uint16) {
		for _, l := range parseListeners(table) {
			if !l.address.IsValid() {
				t.Errorf("%q has the invalid listener %v", table, l)
			}
		}
		ip, ok := netip.AddrFromSlice(raw)
		if !ok {
			return
		}
		text := ""
		for ; len(raw) > 0; raw = raw[4:] {
			text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(raw))
		}
		got := parseListeners(fmt.Sprintf("0: %s:%04X 0:0 0A 0 0 0 0 0 77\n", text, port))
		if want := (listener{netip.AddrPortFrom(ip, port), "77"}); len(got) != 1 || got[0] != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
