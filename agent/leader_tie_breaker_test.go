package agent

import (
	"fmt"
	"testing"

	"rcd/wire"
)

func TestHostsShareTheOtherControllersAndTryATieBreakerLast(t *testing.T) {
	known := []wire.Controller{{Addr: "a", TieBreaker: true}, {Addr: "b"}, {Addr: "c"}}
	orders := map[string]bool{}
	for host := range 20 {
		orders[fmt.Sprint(dataAddresses(fmt.Sprint(host), []string{"a", "b"}, known))] = true
	}
	if len(orders) != 2 || !orders["[b c a]"] || !orders["[c b a]"] {
		t.Errorf("the orders are %v, want b and c in turn before a", orders)
	}
}
