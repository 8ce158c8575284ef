package e2e

import (
	"bytes"
	"context"

	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/docs"
	"rcd/internal/testing/exe"
	"rcd/jepsen/addr"
	"rcd/jepsen/image"
)

// root is the root directory of the project.
const root = "../.."

// page returns a page of the documentation.
func page(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// documentedPrograms are the programs in the examples. Here, they do nothing.
var documentedPrograms = []string{"python", "torchrun", "nvidia-smi"}

// documentedImage is the container image in the examples.
const documentedImage = "ubuntu:24.04"

// TestDocumentedScriptsRun runs the code blocks with the language sh of each page as one script.
func TestDocumentedScriptsRun(t *testing.T) {
	programs := t.TempDir()
	for _, name := range documentedPrograms {
		if err := exe.Write(filepath.Join(programs, name), "#!/bin/sh\n"); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", strings.Join([]string{programs, filepath.Dir(bin.RC), os.Getenv("PATH")}, ":"))
	// A cluster without a receiver of webhooks rejects the examples with --notify.
	chat := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer chat.Close()
	start := func(t *testing.T, containers bool) *Cluster {
		c := Start(t, bin, Options{Controllers: 1, Devices: 8, Slots: 1, Env: []string{"RC_WEBHOOK_URL=" + chat.URL}, OneFileSystem: containers})
		c.AddHost("far", 16)
		return c
	}
	c := start(t, false)
	pages, err := docs.Pages(root)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, name := range slices.Sorted(maps.Keys(pages)) {
		script := "set -eu\n"
		for _, block := range docs.Blocks(pages[name]) {
			if block.Language == "sh" {
				n++
				script += block.Text
			}
		}
		t.Run(name, func(t *testing.T) {
			if strings.Contains(script, "scripts/test") {
				t.Fatal("scripts/test would run this test again; show it in a block without a language")
			}
			c := c
			if strings.Contains(script, documentedImage) { // it is not on this host
				own, _ := image.Make(t)
				c = start(t, true)
				script = strings.NewReplacer(documentedImage, own, "cat /etc/os-release", "try print text").Replace(script)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "sh", "-xc", script)
			cmd.WaitDelay = 5 * time.Second // a child process of the shell may still have the pipe open
			cmd.Dir, cmd.Env = t.TempDir(), c.Env(AdminToken)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
	if n < 20 {
		t.Errorf("only %d scripts were found", n)
	}
}

// The test forms a cluster as docs/reference/install.md describes it, with loopback addresses and
// temporary directories.
func TestAutomationGuideFormsCluster(t *testing.T) {
	t.Parallel()
	_, guide, _ := strings.Cut(page(t, "docs/reference/install.md"), "\n## Automated setup without join codes\n")
	guide, _, _ = strings.Cut(guide, "\n## ")
	dir := t.TempDir()
	addrs := addr.Free(t, 3)
	place := func(text, node string) string {
		for i := range 3 {
			text = strings.ReplaceAll(text, fmt.Sprintf("10.0.0.%d:7401", i+1), addrs[i])
		}
		return strings.NewReplacer(
			"/var/lib/rcd", filepath.Join(dir, node), "/var/lib/rc-agent", filepath.Join(dir, "agent"),
			"/etc/rc/agent.yaml", filepath.Join(dir, "agent.yaml"), "run_as: per-user", fmt.Sprintf("run_as: %d", os.Getuid()),
		).Replace(text)
	}
	var serve, agent string
	for _, words := range docs.Commands(guide, "rcd") {
		switch line := strings.Join(words, " "); {
		case strings.Contains(line, "--bootstrap-expect"):
			serve = line
		case strings.HasPrefix(line, "rcd agent --config"):
			agent = line
		}
	}
	tokens := regexp.MustCompile(`RC_TOKENS=\S+:\S+`).FindString(guide)
	var yaml string
	for _, block := range docs.Blocks(guide) {
		if block.Language == "yaml" {
			yaml = block.Text
		}
	}
	if serve == "" || agent == "" || tokens == "" || yaml == "" {
		t.Fatal("a command is missing in the guide")
	}
	if strings.Contains(place(yaml, ""), "per-user") {
		t.Fatal("the agent would create accounts on this machine")
	}
	if err := os.WriteFile(filepath.Join(dir, "agent.yaml"), []byte(place(yaml, "")), 0o600); err != nil {
		t.Fatal(err)
	}
	key := newKey()
	start := func(line string, env ...string) *Proc {
		argv := strings.Fields(line)
		argv[0] = bin.RCD
		p := &Proc{ID: argv[1], argv: argv, env: append(env, "PATH="+os.Getenv("PATH")), logPath: filepath.Join(dir, "log")}
		p.Start(t)
		t.Cleanup(func() { p.End(syscall.SIGTERM) })
		return p
	}
	for i := range 3 {
		id := fmt.Sprintf("c%d", i+1)
		own := strings.Replace(serve, "--id c1", "--id "+id, 1)
		own = strings.Replace(own, "--listen 10.0.0.1", fmt.Sprintf("--listen 10.0.0.%d", i+1), 1)
		start(place(own, id), tokens, "RCD_CLUSTER_KEY="+key)
	}
	start(place(agent, ""), "RC_CA_PIN="+pinOf(key))
	rc := func(args ...string) ([]byte, error) {
		cmd := exec.Command(bin.RC, args...)
		cmd.Env = []string{"RC_CONTROLLER=" + addrs[0], "RC_CA_PIN=" + pinOf(key), "RC_TOKEN=s3cret-of-ann-42", "HOME=" + dir, "USER=ann"}
		return cmd.CombinedOutput()
	}
	polling.True(t, "two devices of the guide", func() bool {
		out, err := rc("devices")
		return err == nil && bytes.Count(out, []byte("free")) == 2
	})
	if out, err := rc("run", "--select", "vram>=40G", "--", "true"); err != nil {
		t.Errorf("rc run: %v\n%s", err, out)
	}
	drain := exec.Command(bin.RCD, "agent", "drain", "--kill", "--config", filepath.Join(dir, "agent.yaml"))
	if out, err := drain.CombinedOutput(); err != nil {
		t.Errorf("drain: %v\n%s", err, out)
	}
}

// The test follows docs/operate/security.md after a leak of the cluster secret.
func TestSecurityGuideReplacesALeakedSecret(t *testing.T) {
	t.Parallel()
	var script string
	for _, block := range regexp.MustCompile("(?ms)^ +```\n(.*?)^ +```").FindAllStringSubmatch(page(t, "docs/operate/security.md"), -1) {
		if strings.Contains(block[1], credentials) {
			script = block[1]
		}
	}
	if script == "" {
		t.Fatal("the command is missing in the guide")
	}
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	ann := func(args ...string) {
		t.Helper()
		cmd := exec.Command(bin.RC, args...)
		cmd.Env = []string{"HOME=" + c.Dir}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", args[0], err, out)
		}
	}
	code := func(role, name string) string {
		t.Helper()
		return joinCode.FindString(c.MustRC("token", "create", "--role", role, "--name", name))
	}
	ann("login", code("client", "ann"))
	for _, n := range c.Nodes {
		n.End(syscall.SIGTERM)
	}
	first := c.Nodes[0].DataDir
	if out, err := exec.Command("sh", "-c", strings.ReplaceAll(script, "/var/lib/rcd", first)).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	secret, err := os.ReadFile(filepath.Join(first, credentials))
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		if err := os.WriteFile(filepath.Join(n.DataDir, credentials), secret, 0o600); err != nil {
			t.Fatal(err)
		}
		n.Start(t)
	}
	c.WaitVoters()
	if pin := strings.TrimSpace(c.MustRC("ca", "--pin")); pin == pinOf(c.Key) {
		t.Error("the cluster has the old pin")
	}

	c.Agent.End(syscall.SIGTERM)
	if out, err := c.Agent.output(exec.Command(bin.RCD, "join", code("agent", "box"), "--data", c.Agent.HostDataDir)); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c.Agent.env = slices.DeleteFunc(c.Agent.env, func(v string) bool { return strings.HasPrefix(v, "RC_") })
	c.Agent.Start(t)
	ann("login", code("client", "ann"), "--name", "new")
	ann("run", "-d", "box:gpu0", "--", "true")
}

// credentials is the name of the file with the credentials of a controller or an agent.
const credentials = "credentials.json"

// TestDemoRuns runs the first command of the README. The second one runs this test.
func TestDemoRuns(t *testing.T) {
	t.Parallel()
	const screen = 24 // lines
	firstScreen := strings.Join(strings.Split(page(t, "README.md"), "\n")[:screen], "\n")
	for _, command := range []string{"./scripts/demo", "./scripts/test"} {
		if len(docs.Commands(firstScreen, command)) == 0 {
			t.Errorf("the first screen of the README does not show %s", command)
		}
	}
	begun := time.Now()
	cmd := exec.Command(filepath.Join(root, "scripts/demo"))
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("each once and in order")) || !bytes.Contains(out, []byte("nothing is left running")) {
		t.Fatalf("scripts/demo: %v\n%s", err, out)
	}
	t.Logf("scripts/demo took %v, the build included", time.Since(begun).Round(time.Second))
}
