package agent

import (
	"os"
	"os/exec"
	"testing"
)

// The name localhost stands for a host name that /etc/hosts maps to the loopback.
func TestGlooGetsTheInterfaceWithTheAddressOfTheHost(t *testing.T) {
	const inNamespace = "TEST_IN_NETWORK_NAMESPACE"
	if os.Getenv(inNamespace) == "" {
		const network = `PATH=$PATH:/usr/sbin:/sbin; ip link add slow type veth peer name fast
			ip addr add 192.0.2.1/24 dev slow; ip addr add 198.51.100.1/24 dev fast
			for link in lo slow fast; do ip link set $link up; done`
		if out, err := exec.Command("unshare", "-n", "sh", "-ec", network).CombinedOutput(); err != nil {
			t.Skipf("cannot create a network namespace: %v: %s", err, out)
		}
		cmd := exec.Command("unshare", "-n", "sh", "-ec", network+`; exec "$@"`, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inNamespace+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	for name, c := range map[string]struct{ configured, master, controller, want string }{
		"first host":             {"", "192.0.2.1", "localhost:1", "slow"},
		"second host":            {"", "198.51.100.2", "192.0.2.9:1", "fast"},
		"configured":             {"198.51.100.1", "192.0.2.2", "192.0.2.9:1", "fast"},
		"behind NAT":             {"203.0.113.1", "192.0.2.2", "localhost:1", "slow"},
		"a name of the loopback": {"localhost", "localhost", "192.0.2.9:1", "slow"},
		"unknown":                {"", "203.0.113.2", "localhost:1", ""},
	} {
		if got := interfaceForJobs(t.Context(), c.configured, c.master, []string{c.controller}); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	for _, c := range []struct{ change, want string }{{"route add default dev fast", "fast"}, {"addr flush dev fast", "slow"}} {
		out, err := exec.Command("sh", "-c", "ip "+c.change).CombinedOutput()
		if got := interfaceForJobs(t.Context(), "", "localhost", []string{"localhost:1"}); got != c.want {
			t.Errorf("only names of the loopback, after ip %s (%v, %s): %q, want %q", c.change, err, out, got, c.want)
		}
	}
}
