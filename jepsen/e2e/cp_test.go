package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/await"
)

func copySize() int64 {
	if *long {
		return 500_000_000
	}
	return 40_000_000
}

// bulk creates a file with unique content and returns its checksum.
func bulk(t *testing.T, path string, size int64) string {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	sum := sha256.New()
	seed := sha256.Sum256([]byte(path))
	if _, err := io.CopyN(io.MultiWriter(f, sum), rand.NewChaCha8(seed), size); err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

func sumOf(t *testing.T, path string) string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// copying is a running rc cp.
type copying struct {
	*exec.Cmd
	t              *testing.T
	into           string // the directory that it writes to
	stdout, stderr *bytes.Buffer
	done           chan error
}

func (c *Cluster) copying(ctx context.Context, t *testing.T, into string, args ...string) *copying {
	t.Helper()
	cmd, stdout, stderr := c.RC(ctx, append([]string{"cp", "-o", "json"}, args...)...)
	p := &copying{Cmd: cmd, t: t, into: into, stdout: stdout, stderr: stderr, done: make(chan error, 1)}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { p.done <- cmd.Wait() }()
	return p
}

// stopAt waits until the given size has arrived and pauses rc, so that the next fault happens in
// the middle of the copy.
func (p *copying) stopAt(size int64) int64 {
	p.t.Helper()
	var at int64
	await.Poll{Timeout: 2 * time.Minute, Interval: time.Millisecond}.True(p.t, fmt.Sprintf("%d bytes", size), func() bool {
		if at = p.arrived(); at >= size {
			return true
		}
		select {
		case err := <-p.done:
			p.t.Fatalf("the copy ended too early: %v\n%s", err, p.stderr)
		default:
		}
		return false
	})
	_ = p.Process.Signal(syscall.SIGSTOP)
	return at
}

// arrived returns the size of the files that are not at their destination yet.
func (p *copying) arrived() (size int64) {
	parts, _ := filepath.Glob(filepath.Join(p.into, ".*.rc-part"))
	for _, part := range parts {
		_ = filepath.WalkDir(part, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				if info, err := d.Info(); err == nil {
					size += info.Size()
				}
			}
			return nil
		})
	}
	return size
}

// copied is the part of the final object of rc cp -o json that describes the copy.
type copied struct {
	Bytes   int64   `json:"bytes"`
	Sent    int64   `json:"sent"`
	Seconds float64 `json:"seconds"`
}

func (p *copying) result() copied {
	p.t.Helper()
	select {
	case err := <-p.done:
		var r struct{ Copy copied }
		if err != nil || json.Unmarshal(p.stdout.Bytes(), &r) != nil {
			p.t.Fatalf("rc cp: %v\n%s%s", err, p.stdout, p.stderr)
		}
		return r.Copy
	case <-time.After(5 * time.Minute):
		p.t.Fatalf("rc cp did not end\n%s", p.stderr)
		return copied{}
	}
}

// startSlow starts a cluster whose clients have slow connections, so that a fault can happen in the middle of a copy.
func startSlow(t *testing.T, o Options) *Cluster {
	t.Helper()
	o.Proxied = true
	c := Start(t, bin, o)
	for _, n := range c.Nodes {
		n.HTTP.Shape(func(Direction) Condition { return Condition{Delay: 5 * time.Millisecond} })
	}
	return c
}

func TestCopySurvivesTwoLeaderKills(t *testing.T) {
	t.Parallel()
	c := startSlow(t, Options{Controllers: 3, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	defer cancel()
	here, there, back := t.TempDir(), c.Agent.TempDir(t), t.TempDir()
	size := copySize()
	want := bulk(t, filepath.Join(here, "data"), size)
	for _, way := range []struct{ into, from, to string }{
		{c.Agent.Path(there), filepath.Join(here, "data"), "box:gpu0:" + there + "/"},
		{back, "box:gpu0:" + there + "/data", back},
	} {
		p := c.copying(ctx, t, way.into, way.from, way.to)
		for _, percent := range []int64{20, 55} {
			if at := p.stopAt(size * percent / 100); at >= size {
				t.Fatalf("all %d bytes arrived before the leader was killed", at)
			}
			old := c.Leader()
			old.End(syscall.SIGKILL)
			if err := p.Process.Signal(syscall.SIGCONT); err != nil {
				t.Fatal(err)
			}
			if percent == 20 {
				p.stopAt(size * 30 / 100) // through the new leader
			}
			old.Start(t)
			c.WaitVoters()
			_ = p.Process.Signal(syscall.SIGCONT)
		}
		r := p.result()
		if r.Bytes != size || r.Sent != size || sumOf(t, filepath.Join(way.into, "data")) != want {
			t.Errorf("to %s: %+v, want %d bytes", way.to, r, size)
		}
		if left := p.arrived(); left != 0 {
			t.Errorf("%d bytes are left beside the destination", left)
		}
		t.Logf("to %s: %.1f s through two kills", way.to, r.Seconds)
	}
}

func TestKilledCopyResumes(t *testing.T) {
	t.Parallel()
	c := startSlow(t, Options{Controllers: 1, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	defer cancel()
	here, there, back := t.TempDir(), c.Agent.TempDir(t), t.TempDir()
	size := copySize()
	tree := filepath.Join(here, "tree")
	if err := os.MkdirAll(filepath.Join(tree, "sub"), 0o755); err != nil {
		t.Fatal(err)
	}
	want := bulk(t, filepath.Join(here, "data"), size)
	for i := range 20 {
		bulk(t, filepath.Join(tree, "sub", fmt.Sprint(i)), size/20)
	}
	for _, way := range []struct{ into, from, to string }{
		{c.Agent.Path(there), filepath.Join(here, "data"), "box:gpu0:" + there + "/"},
		{back, "box:gpu0:" + there + "/data", back},
		{c.Agent.Path(there), tree, "box:gpu0:" + there + "/tree"},
		{back, "box:gpu0:" + there + "/tree", back},
	} {
		p := c.copying(ctx, t, way.into, way.from, way.to)
		p.stopAt(size * 6 / 10)
		_ = p.Process.Kill()
		<-p.done
		p = c.copying(ctx, t, way.into, way.from, way.to)
		r := p.result()
		if r.Bytes != size || 10*r.Sent >= 7*size {
			t.Errorf("%s to %s: %d bytes of %d were sent again\n%s", way.from, way.to, r.Sent, r.Bytes, p.stderr)
		}
		if left := p.arrived(); left != 0 {
			t.Errorf("%d bytes are left beside the destination", left)
		}
	}
	if got := sumOf(t, filepath.Join(back, "data")); got != want {
		t.Errorf("the checksum is %s, want %s", got, want)
	}
	if out, err := exec.Command("diff", "-r", tree, filepath.Join(back, "tree")).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestCtrlCStopsCopyAndKeepsPartialFile(t *testing.T) {
	t.Parallel()
	c := startSlow(t, Options{Controllers: 1, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	defer cancel()
	here, there, back := t.TempDir(), c.Agent.TempDir(t), t.TempDir()
	size := copySize()
	want := bulk(t, filepath.Join(here, "data"), size)
	for _, way := range []struct{ into, from, to string }{
		{c.Agent.Path(there), filepath.Join(here, "data"), "box:gpu0:" + there + "/data"},
		{back, "box:gpu0:" + there + "/data", back + "/data"},
	} {
		if err := os.WriteFile(filepath.Join(way.into, "data"), []byte("old"), 0o600); err != nil {
			t.Fatal(err)
		}
		p := c.copying(ctx, t, way.into, way.from, way.to)
		p.stopAt(size / 2)
		_ = p.Process.Signal(syscall.SIGINT)
		_ = p.Process.Signal(syscall.SIGCONT)
		<-p.done
		output := p.stderr.String()
		if code := p.ProcessState.ExitCode(); code != 130 || !strings.Contains(output, "run the same command again") {
			t.Fatalf("exit code %d, %s", code, output)
		}
		if text, _ := os.ReadFile(filepath.Join(way.into, "data")); string(text) != "old" {
			t.Errorf("the old file was replaced; it has %d bytes", len(text))
		}
		if jobs := c.MustRC("ps", "-o", "name"); jobs != "" {
			t.Errorf("jobs are still running: %s", jobs)
		}
		if at := p.arrived(); at < size/2 || at >= size {
			t.Errorf("%d bytes are kept", at)
		}
		if r := c.copying(ctx, t, way.into, way.from, way.to).result(); r.Sent > size/2 || sumOf(t, filepath.Join(way.into, "data")) != want {
			t.Errorf("%+v", r)
		}
	}
}

func TestCopyWorksWhileAnotherUserHasTheDevice(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	dir := c.Agent.TempDir(t)
	job := strings.TrimSpace(c.MustRC("run", "-d", "box:gpu0", "--detach", "--cwd", dir, "--", "sh", "-c", "echo result > out"))
	c.MustRC("wait", job, "--timeout", "1m")
	hold := strings.TrimSpace(c.MustRC("hold", "box:gpu0", "--ttl", "10m", "--reason", "look", "--as", "bob", "--detach"))
	c.MustRC("wait", hold, "--for", "scheduled", "--timeout", "1m")
	back := t.TempDir()
	c.MustRC("cp", "-q", job+":out", back)
	c.MustRC("cp", "-q", "box:gpu0:"+dir+"/out", back+"/again")
	c.MustRC("cp", "-q", back+"/again", job+":")
	for _, name := range []string{back + "/out", back + "/again", c.Agent.Path(dir + "/again")} {
		if text, err := os.ReadFile(name); string(text) != "result\n" {
			t.Errorf("%s: %q, %v", name, text, err)
		}
	}
}
