package session

import (
	"testing"

	"rcd/wire"
)

func TestATieBreakerForwardsOnlyAfterTheOtherFollowers(t *testing.T) {
	b := newAddressBook(nil, []wire.Controller{{Addr: "far", TieBreaker: true}, {Addr: "leader"}, {Addr: "down"}, {Addr: "near"}})
	named := Route{Addr: "leader", Through: "far"}
	for range 2 {
		for _, through := range []string{"near", "far"} {
			want := Route{Addr: "leader", Through: through}
			if got := b.avoidTieBreaker(named, func(addr string) bool { return addr == "down" }); got != want {
				t.Fatalf("the route is %s, want %s", got, want)
			}
		}
		// Once a leader accepts the agent, the same followers must be proposed again. The returned
		// error only explains why the route is not direct.
		_ = b.welcomed(named)
	}
}
