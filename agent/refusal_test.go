package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"rcd/agent/state"
	"rcd/internal/net/mux"
)

// Each mistake in the address of a controller has its own advice.
func TestMistakesInTheAddressOfAControllerAreToldApart(t *testing.T) {
	plain, other := httptest.NewServer(nil), httptest.NewTLSServer(nil)
	t.Cleanup(plain.Close)
	t.Cleanup(other.Close)
	dead, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = dead.Close()
	seen := map[string]string{dialProblem(errors.New("another error")): "another error"}
	for name, addr := range map[string]string{"plain HTTP": plain.Listener.Addr().String(), "another service": other.Listener.Addr().String(), "no process": dead.Addr().String()} {
		_, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"rc-agent"}})
		if err == nil {
			t.Fatalf("%s: connected", name)
		}
		problem := dialProblem(err)
		if same, known := seen[problem]; known {
			t.Errorf("%s (%v) has the same message as %s: %s", name, err, same, problem)
		}
		seen[problem] = name
	}
}

func TestAnUnusableControllerIsLoggedAtOnceAndNotForEachAttempt(t *testing.T) {
	var book logBook
	a := &agent{log: book.logger(), ctx: context.Background(), refusalLogged: map[string]time.Time{}}
	for range 3 {
		a.logRefusal("c1:7400", errors.New("refused"))
		a.logRefusal("c2:7400", errors.New("refused"))
	}
	if text := book.text(); strings.Count(text, "\n") != 2 || !strings.Contains(text, "c1:7400") || !strings.Contains(text, "c2:7400") {
		t.Errorf("logged:\n%s", text)
	}
}

// A controller is in the earlier generation at each start, until it has replayed the restore.
func TestAControllerBehindARestoreIsNoError(t *testing.T) {
	var book logBook
	a := &agent{log: book.logger(), ctx: context.Background(), refusalLogged: map[string]time.Time{}}
	a.logRefusal("c1:7400", errors.Join(mux.ErrEarlierGeneration, mux.ErrIdentityMismatch))
	if text := book.text(); !strings.Contains(text, "level=WARN") {
		t.Errorf("logged: %s", text)
	}
}

func TestARestoredCopyOnLoopbackIsRefused(t *testing.T) {
	store, _, _, err := state.Open(t.TempDir(), "boot")
	if err != nil {
		t.Fatal(err)
	}
	a := &agent{state: store}
	if err := a.checkFallback(mux.Agent, mux.Identity{ClusterID: "one", Generation: 1}); err != nil {
		t.Errorf("before the first connection: %v", err)
	}
	if err := store.UpdateCluster(false, func(c *state.Cluster) { c.ClusterID, c.Generation = "one", 1 }); err != nil {
		t.Fatal(err)
	}
	for generation, refused := range map[uint64]bool{1: false, 2: true} {
		if err := a.checkFallback(mux.Agent, mux.Identity{ClusterID: "one", Generation: generation}); (err != nil) != refused {
			t.Errorf("generation %d: %v, want a refusal: %v", generation, err, refused)
		}
	}
}
