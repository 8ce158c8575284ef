package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/internal/auth/adminkey"
	"rcd/internal/net/pki"
	"rcd/wire"
)

// atSocket runs rc without a token on the machine of a controller, and returns its stdout.
func atSocket(c *Cluster, n *Node, args ...string) (string, error) {
	cmd, stdout, stderr := c.RC(c.t.Context(), args...)
	cmd.Env = []string{"HOME=" + c.Dir, "RC_CONTROLLER=unix:" + filepath.Join(n.DataDir, "api.sock")}
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("rc %q: %w\n%s%s", args, err, stdout, stderr)
	}
	return stdout.String(), nil
}

// awaitKey waits until a controller has stored a key for all others, with the pin of a CA.
func awaitKey(c *Cluster, n *Node, pin string) (key adminkey.Key) {
	c.t.Helper()
	c.Eventually("the key of "+n.ID, func() (err error) {
		if key, err = adminkey.Read(n.DataDir); err == nil && (len(key.Others) != len(c.Nodes)-1 || key.Pin != pin) {
			err = fmt.Errorf("it has %q and the pin %s", key.Others, key.Pin)
		}
		return err
	})
	return key
}

// followers returns the controllers that do not lead.
func followers(c *Cluster) []*Node {
	leader := c.Leader()
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n == leader })
}

func TestRootOnAControllerReachesAllControllers(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	here := followers(c)[0]
	awaitKey(c, here, c.Pin())
	if info, err := os.Stat(filepath.Join(here.DataDir, adminkey.File)); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the key must be private: %v, %v", info, err)
	}
	must := func(args ...string) string {
		t.Helper()
		out, err := atSocket(c, here, args...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	for _, n := range c.Nodes {
		if out := must("raft", "status", "--node", n.ID, "-o", "name"); out != n.ID+"\n" {
			t.Errorf("--node %s: %q responded", n.ID, out)
		}
	}

	// Each write fails, as on a full disk.
	if err := unix.Prlimit(here.pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{}, nil); err != nil {
		t.Fatal(err)
	}
	c.UntilRC("run", "--", "true")
	c.Eventually("the alarm", func() error {
		out, err := atSocket(c, here, "raft", "peers")
		if err == nil && !strings.Contains(out, wire.AlarmDisk) {
			err = fmt.Errorf("no failed disk in\n%s", out)
		}
		return err
	})
	for _, node := range []string{"--node=" + here.ID, "--node="} {
		out, _ := atSocket(c, here, "status", node, "-o", "json") // its exit code is not 0
		var s wire.Status
		if err := json.Unmarshal([]byte(out), &s); err != nil || s.Health != wire.Degraded || s.Leader == "" || strings.Contains(out, "no leader") {
			t.Errorf("rc status %s: want a degraded cluster with a leader: %v\n%s", node, err, out)
		}
	}
	must("run", "--", "true")

	here.End(syscall.SIGKILL)
	if out := must("raft", "peers"); strings.Count(out, " up\n") != 2 || strings.Count(out, " unreachable\n") != 1 {
		t.Errorf("want two controllers up and one unreachable:\n%s", out)
	}
	if out, _ := atSocket(c, here, "status"); !strings.Contains(out, "2 of 3 controllers are reachable") {
		t.Errorf("rc status:\n%s", out)
	}
	if out := must("run", "--", "echo", "from afar"); !strings.Contains(out, "from afar") {
		t.Errorf("rc run printed %q", out)
	}
	if out := must("whoami", "-o", "name"); out != adminkey.UserName()+"\n" {
		t.Errorf("the others know the user as %q", out)
	}
}

func TestOnlyTheCurrentKeyOfAMemberOpensOtherControllers(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	leader, here := c.Leader(), followers(c)[0]
	opens := func(key adminkey.Key) bool {
		conn, err := key.Dial(t.Context(), leader.Addr)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	}
	old := awaitKey(c, here, c.Pin())
	if !opens(old) {
		t.Fatal("the key of a member is refused")
	}
	ca, err := pki.NewAuthority(newKey())
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := adminkey.Write(t.TempDir(), old.Controller, ca, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	foreign.Pin = old.Pin
	if opens(foreign) {
		t.Error("the certificate of another cluster is accepted")
	}

	c.MustRC("ca", "rotate")
	var rotated wire.CA
	if err := c.read(leader, "/v1/ca", &rotated); err != nil {
		t.Fatal(err)
	}
	current := awaitKey(c, here, rotated.Pin)
	if opens(old) || !opens(current) {
		t.Errorf("after a rotation, the old key opens: %t, the new one: %t", opens(old), opens(current))
	}
	c.UntilRC("raft", "remove", here.ID, "--yes")
	if opens(current) {
		t.Error("the key of a removed controller is accepted")
	}
}

// On XFS, a controller that starts on a full disk cannot create its socket.
func TestRootReachesASoleControllerWithoutItsSocket(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	n := c.Nodes[0]
	awaitKey(c, n, c.Pin())
	if err := os.Remove(filepath.Join(n.DataDir, "api.sock")); err != nil {
		t.Fatal(err)
	}
	if _, err := atSocket(c, n, "settings", "aging_ms", "3600001"); err != nil {
		t.Error(err)
	}
}
