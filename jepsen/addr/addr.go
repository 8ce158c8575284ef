// Package addr chooses addresses for processes and servers that tests start later.
//
// It must never return an address that the kernel could give to an outgoing connection in the meantime.
//
// Start with Free.
package addr

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// Free returns n free addresses on a loopback address of their own, so that tests which run at the same
// time do not choose the same one.
func Free(t testing.TB, n int) []string {
	t.Helper()
	ip := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	return on(t, ip, 20_000, n)
}

// Local returns n free addresses on 127.0.0.1, for programs that do not know other loopback addresses. Free never
// returns their ports, because rc forward looks for a port on all addresses.
func Local(t testing.TB, n int) []string {
	t.Helper()
	return on(t, "127.0.0.1", 10_000, n)
}

// returned records the addresses that this process has handed out, so that none is handed out
// twice. Such an address can still look free if its server has not started yet.
var returned sync.Map

// on chooses ports from a range of 10,000. Outgoing connections use those above 32,768.
func on(t testing.TB, ip string, lowest, n int) []string {
	t.Helper()
	var addrs []string
	for tries := 0; len(addrs) < n; tries++ {
		l, err := net.Listen("tcp", fmt.Sprintf("%s:%d", ip, lowest+rand.IntN(10_000)))
		if err != nil {
			if tries >= 1000 {
				t.Fatal(err)
			}
			continue
		}
		address := l.Addr().String()
		_ = l.Close()
		if _, taken := returned.LoadOrStore(address, true); !taken {
			addrs = append(addrs, address)
		}
	}
	return addrs
}
