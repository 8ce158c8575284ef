package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/jepsen/addr"
)

// buildIn1970 builds rcd with a wall clock that starts in 1970. Programs such as faketime have no effect
// on Go, so the build replaces a file of the standard library.
func buildIn1970(t *testing.T) string {
	t.Helper()
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	source := filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	text, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}
	const read = "sec, nsec, mono := runtimeNow()"
	if strings.Count(string(text), read) != 1 {
		t.Fatalf("%s has changed; adapt this test", source)
	}
	dir := t.TempDir()
	changed, overlay, rcd := filepath.Join(dir, "time.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "rcd")
	list, err := json.Marshal(map[string]any{"Replace": map[string]string{source: changed}})
	if err != nil {
		t.Fatal(err)
	}
	const month = 28 * 24 * 3600 // for so long, the build cache is valid
	shift := fmt.Sprintf("%s\n\tsec -= %d", read, time.Now().Unix()/month*month)
	for path, data := range map[string]string{changed: strings.Replace(string(text), read, shift, 1), overlay: string(list)} {
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("go", "build", "-overlay", overlay, "-o", rcd, "rcd/cmd/rcd")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return rcd
}

func TestHostWithAClockOf1970JoinsAndRunsJobs(t *testing.T) {
	t.Parallel()
	if !*long {
		t.Skip("it builds the standard library; run it with -e2e.long")
	}
	current := bin.RCD
	defer func() { bin.RCD = current }()
	j := &joining{t: t, dir: t.TempDir()}
	data := func(host string) []string { return []string{"--data", filepath.Join(j.dir, host, "rcd")} }
	log := j.starts("c1", "rcd serve", append(data("c1"), "--id", "c1", "--listen", addr.Free(t, 1)[0])...)
	polling.True(t, "join code", func() bool { return strings.Contains(log(), "api.sock\n") })
	code := j.types("c1", "rc token create --role agent --name box")

	bin.RCD = buildIn1970(t)
	j.types("box", "rcd join "+code, data("box")...)
	agent := &Proc{ID: "box", argv: []string{bin.RCD, "agent", "--config", j.agentConfig()}, env: j.host("box"), logPath: filepath.Join(j.dir, "box.log")}
	agent.Start(t)
	defer func() { agent.End(syscall.SIGTERM) }()

	polling.True(t, "ready device", func() bool {
		cmd := exec.Command(bin.RC, "devices")
		cmd.Env = j.host("c1")
		out, _ := cmd.Output()
		return strings.Contains(string(out), "free")
	})
	j.types("c1", "rc run -d box:gpu0 --max-runtime 1h -- echo hello")
	if !strings.HasSuffix(j.text.String(), "\nhello\n\n") {
		t.Errorf("the output of the job is missing\n%s", &j.text)
	}
	j.types("c1", "rc run -d box:gpu0 --detach -- sleep 3")
	agent.End(syscall.SIGKILL)
	agent.Start(t)
	j.types("c1", "rc wait j-2")
	if text, err := os.ReadFile(agent.logPath); err != nil || !strings.HasPrefix(string(text), "time=1970-01-") {
		t.Errorf("the clock of the agent is not in 1970: %v\n%.100s", err, text)
	}
}
