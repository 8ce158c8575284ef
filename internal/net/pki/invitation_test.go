package pki

import (
	"strings"
	"testing"
)

func TestAnInvitationIsLocalIfAllItsAddressesAre(t *testing.T) {
	for addresses, want := range map[string]bool{
		"127.0.0.1:7400": true, "127.0.1.1:7400 [::1]:7400": true, "localhost:7400": true,
		"": false, "10.0.0.1:7400": false, "gpu-1:7400": false, "127.0.0.1:7400 10.0.0.2:7400": false,
	} {
		v := Invitation{Addresses: strings.Fields(addresses)}
		if got := v.LoopbackOnly(); got != want || strings.Contains(v.Advice(), "loopback") != want {
			t.Errorf("%q: got %v and %q, want %v", addresses, got, v.Advice(), want)
		}
	}
}
