package slurm

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
)

func TestTasksGetTheAddressOfAFirstHostWhoseNameDoesNotResolve(t *testing.T) {
	original := lookUpHost
	t.Cleanup(func() { lookUpHost = original })
	lookUpHost = func(_ context.Context, name string, _ bool) ([]netip.Addr, error) {
		if name == "known" {
			return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
		}
		return nil, errors.New("no such host")
	}
	call := Call{Environ: []string{"RC_JOB_ID=j-1", "PET_MASTER_ADDR=192.0.2.1"}}
	for _, c := range []struct{ host, env, want string }{
		{"known", "", ""},
		{"unknown", "", "192.0.2.1"},
		{"unknown", "MASTER_ADDR=chosen", "chosen"},
		{"unknown", "SUBMITIT_EXECUTOR=slurm", ""},
	} {
		env := variablesOf(strings.Fields(c.env))
		call.addMasterAddress(t.Context(), env, c.host)
		if got := env["MASTER_ADDR"]; got != c.want {
			t.Errorf("%+v: MASTER_ADDR is %q", c, got)
		}
	}
}

func TestAJobOnOneMachineSendsOnlyItsNameToDNS(t *testing.T) {
	original := lookUpHost
	t.Cleanup(func() { lookUpHost = original })
	if found, err := original(t.Context(), "localhost", false); len(found) == 0 {
		t.Errorf("localhost without DNS: %v", err)
	}
	machine, _ := os.Hostname()
	for _, c := range []struct {
		name, master string
		want         bool
	}{{"not-" + machine, "127.0.0.1", false}, {machine + ".example", "127.0.0.1", true}, {"not-" + machine, "192.0.2.1", true}} {
		got := !c.want
		lookUpHost = func(_ context.Context, _ string, dns bool) ([]netip.Addr, error) { got = dns; return nil, nil }
		if resolvesForJob(t.Context(), c.name, c.master); got != c.want {
			t.Errorf("%+v: DNS is used: %v", c, got)
		}
	}
}
