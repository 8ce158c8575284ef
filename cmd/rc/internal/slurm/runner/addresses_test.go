package runner

import (
	"cmp"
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
	call := Process{Environ: []string{"RC_JOB_ID=j-1", "PET_MASTER_ADDR=192.0.2.1"}}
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
		resolvesForJob(t.Context(), c.name, c.master)
		if got != c.want {
			t.Errorf("%+v: DNS is used: %v", c, got)
		}
	}
}

func TestHostnamesHasAnAddressForAHostOfTheJobThatDoesNotResolve(t *testing.T) {
	before := lookUpHost
	t.Cleanup(func() { lookUpHost = before })
	lookUpHost = func(_ context.Context, name string, _ bool) ([]netip.Addr, error) {
		if address, known := map[string]string{"known": "192.0.2.7", "self": "127.0.1.1"}[name]; known {
			return []netip.Addr{netip.MustParseAddr(address)}, nil
		}
		return nil, errors.New("no such host")
	}
	for _, c := range []struct{ hosts, master, list, want string }{
		{"known", "192.0.2.1", "", "known"},
		{"unknown,known", "192.0.2.1", "", "192.0.2.1 known"},
		{"self,known", "192.0.2.1", "", "192.0.2.1 known"},
		{"self", "127.0.0.1", "", "self"},
		{"unknown", "192.0.2.1", "other1,other2,unknown", "other1 other2 192.0.2.1"},
		{"unknown", "", "", "unknown"},
	} {
		call := Process{Environ: []string{"RC_JOB_ID=j-1", "MASTER_ADDR=" + c.master}}
		hosts := strings.Split(cmp.Or(c.list, c.hosts), ",")
		if err := call.ReplaceUnresolved(t.Context(), hosts, strings.Split(c.hosts, ",")); err != nil || strings.Join(hosts, " ") != c.want {
			t.Errorf("%+v: got %q, %v", c, hosts, err)
		}
	}
}
