package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/internal/auth/jobtoken"
	"rcd/internal/net/pki"
	"rcd/jepsen/addr"
)

// planted are secrets and the files that may contain them. The keys of secrets and allowed describe
// the secret.
type planted struct {
	t       *testing.T
	secrets map[string]string
	allowed map[string]*regexp.Regexp // paths relative to the directory of the cluster
	found   map[string]bool           // "DESCRIPTION in FILE" for each secret in an allowed file
}

// plant registers a secret. files matches the paths of the files that may contain it; "" means none.
func (p *planted) plant(what, secret, files string) string {
	p.t.Helper()
	if len(secret) < 16 {
		p.t.Fatalf("%s: %q is no secret", what, secret)
	}
	p.secrets[what] = secret
	if files != "" {
		p.allowed[what] = regexp.MustCompile("^(" + files + ")$")
	}
	return secret
}

// search reports the secrets in a text that must not have any.
func (p *planted) search(place string, text []byte) {
	p.t.Helper()
	for what, secret := range p.secrets {
		if at := bytes.Index(text, []byte(secret)); at >= 0 {
			p.t.Errorf("%s has the %s: …%q…", place, what, text[max(0, at-100):min(len(text), at+len(secret)+20)])
		}
	}
}

// searchFiles searches all files in dir.
func (p *planted) searchFiles(dir string) {
	p.t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(dir, path)
		for what, secret := range p.secrets {
			switch allowed := p.allowed[what]; {
			case !bytes.Contains(text, []byte(secret)):
			case allowed == nil || !allowed.MatchString(name):
				p.t.Errorf("%s has the %s", name, what)
			case info.Mode().Perm() != 0o600:
				p.t.Errorf("%s has the %s and the mode %v", name, what, info.Mode())
			default:
				p.found[what+" in "+filepath.Base(name)] = true
			}
		}
		return nil
	})
	if err != nil {
		p.t.Error(err)
	}
}

// arguments collects the arguments of all processes of the programs under test, until stop.
func arguments() (stop func() []byte) {
	seen, end := map[string]bool{}, make(chan struct{})
	var done sync.WaitGroup
	done.Go(func() {
		for {
			paths, _ := filepath.Glob("/proc/[0-9]*/exe")
			for _, path := range paths {
				if exe, err := os.Readlink(path); err == nil && filepath.Dir(exe) == filepath.Dir(bin.RC) {
					argv, _ := os.ReadFile(filepath.Join(filepath.Dir(path), "cmdline"))
					seen[string(argv)] = true
				}
			}
			select {
			case <-end:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	})
	return func() []byte {
		close(end)
		done.Wait()
		return []byte(strings.Join(slices.Sorted(maps.Keys(seen)), "\n"))
	}
}

// The test uses secrets of each kind, correctly and incorrectly, and then searches everything that
// the programs have written. The controllers and the agent log at the level debug.
func TestSecretsAppearOnlyInTheirFiles(t *testing.T) {
	t.Parallel()
	p := &planted{t: t, secrets: map[string]string{}, allowed: map[string]*regexp.Regexp{}, found: map[string]bool{}}
	const agentData = `agent(/tmp/[^/]+/data)?` // on the disk of its host, or without one
	const controllerFile, agentFile = `c\d/credentials\.json`, agentData + `/credentials\.json`
	p.plant("token of RC_TOKENS", AdminToken, "")
	p.plant("agent token of RC_TOKENS", WorkerToken, "")
	hook := p.plant("webhook secret", "hook-secret-"+rand.Text(), "")
	hookPath := p.plant("path of the webhook URL", "hook-path-"+rand.Text(), "")
	value := p.plant("environment", "env-"+rand.Text(), `c\d/raft/raft\.db|c\d/raft/snapshots/[^/]+/state\.bin|`+agentData+`/jobs/[^/]+/spec\.cbor`)
	argv := arguments()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2, Env: []string{
		"RC_WEBHOOK_SECRET=" + hook, "RC_WEBHOOK_URL=http://" + addr.Free(t, 1)[0] + "/" + hookPath, // nothing listens there
	}})
	p.plant("cluster key", c.Key, "")

	var output bytes.Buffer // of all commands, except new tokens and join codes
	run := func(program string, env []string, args ...string) error {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Env = append([]string{"HOME=" + c.Dir, "PATH=" + os.Getenv("PATH")}, env...)
		out, err := cmd.CombinedOutput()
		fmt.Fprintf(&output, "%s %s: %v\n%s", filepath.Base(program), args[0], err, out)
		return err
	}
	create := func(args ...string) string {
		t.Helper()
		return strings.TrimSpace(c.MustRC(append([]string{"token", "create"}, args...)...))
	}
	join := func(role, name string) string {
		t.Helper()
		code := joinCode.FindString(create("--role", role, "--name", name))
		invitation, err := pki.ParseInvitation(code)
		if err != nil {
			t.Fatal(err)
		}
		p.plant("join code of "+name, invitation.Code, "")
		return code
	}
	stored := func(what, file, key, files string) {
		t.Helper()
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		found := regexp.MustCompile(`"?` + key + `"?: "?([^\s"]+)`).FindSubmatch(text)
		if found == nil {
			t.Fatalf("%s has no %s", file, key)
		}
		p.plant(what, string(found[1]), files)
	}

	// People and programs.
	ann := join("client", "ann")
	run(bin.RC, nil, "login", ann[:len(ann)-9])
	run(bin.RC, nil, "login", ann)
	run(bin.RC, nil, "login", ann) // used
	run(bin.RCD, nil, "join", join("client", "bob"), "--data", filepath.Join(c.Dir, "bob"))
	run(bin.RC, nil, "devices")
	stored("token of a person", filepath.Join(c.Dir, ".config/rc/logins.yaml"), "token", `\.config/rc/logins\.yaml`)
	program := p.plant("token of a program", create("--role", "client", "--name", "ci", "--secret"), "")
	run(bin.RC, c.Env(program), "whoami")
	run(bin.RC, c.Env(program), "context", "show", "-o", "json")
	run(bin.RC, c.Env(program), "token", "list") // forbidden
	c.MustRC("token", "revoke", "ci")
	run(bin.RC, c.Env(program), "devices")
	wrong := p.plant("wrong token", "rc_"+rand.Text(), "")
	run(bin.RC, c.Env(wrong), "devices")
	run(bin.RCD, []string{"RC_TOKENS=" + wrong + ":boss"}, "serve", "--data", filepath.Join(c.Dir, "none"))
	for _, n := range c.Nodes {
		for _, path := range []string{"/v1/events?token=" + wrong, "/v1/jobs/" + wrong, "/" + wrong} {
			if response, err := http.Get(n.URL + path); err == nil {
				response.Body.Close()
			}
		}
	}

	// Jobs, and a job that is invalid.
	submit := func(n *Node, command string, env map[string]string) {
		t.Helper()
		body, _ := json.Marshal(map[string]any{"submitter": "ann", "device_id": "box:gpu0", "command": []string{"sh", "-c", command}, "env": env})
		status, reply, err := c.Do(n, http.MethodPost, "/v1/jobs", rand.Text(), body)
		if err != nil || status/100 == 4 {
			fmt.Fprintf(&output, "%s %v\n", reply, err)
		}
	}
	for _, n := range c.Nodes {
		submit(n, "env | grep -v ^KEY=", map[string]string{"KEY": value})
		submit(n, "true", map[string]string{"KEY": value + "\x00"})
		submit(n, "true", map[string]string{"RCD_KEY": value})
		submit(n, "true", map[string]string{"KEY": value + strings.Repeat("x", 70_000)})
	}
	run(bin.RC, append(c.Env(ClientToken), "KEY="+value), "run", "-d", "box:gpu0", "--env", "KEY", "--", "true")

	// A job prints its token, passes it on, and leaves a process that has it as an argument.
	tokenFile := filepath.Join(c.SharedDir(), "token")
	const careless = `printf %s $RC_JOB_TOKEN > $OUT; env; env >&2; sh -c 'sleep 1000; :' $RC_JOB_TOKEN &
		$RC exec $RC_JOB_ID --env RC_JOB_TOKEN -- true; export COPY=$RC_JOB_TOKEN; $RC exec $RC_JOB_ID --env COPY -- true
		$RC ps; $RC context show -o json; $RC exec $RC_JOB_ID -- env`
	id := strings.TrimSpace(c.MustRC("run", "--detach", "-d", "box:gpu0", "--env", "OUT="+tokenFile, "--env", "RC="+bin.RC,
		"--env", "RC_CONFIG="+tokenFile+".none", "--", "sh", "-c", careless))
	c.MustRC("wait", id)
	output.WriteString(c.MustRC("logs", id) + c.MustRC("describe", id, "-o", "json") + c.MustRC("audit", "-o", "json"))
	text, err := os.ReadFile(tokenFile)
	ofJob, ok := jobtoken.Parse(string(text))
	if err != nil || !ok {
		t.Fatalf("the job has the token %q: %v", text, err)
	}
	p.plant("token of a job", ofJob.Secret, agentData+`/jobs/[^/]+/spec\.cbor`)
	_, backup, err := c.Do(c.Leader(), http.MethodGet, "/v1/backup", "", nil)
	if err != nil || !bytes.Contains(backup, []byte(tokenFile)) || bytes.Contains(backup, []byte(ofJob.Secret)) {
		t.Errorf("the backup must have the job without its token: %v", err)
	}

	c.Leader().End(syscall.SIGKILL)
	submit(c.Leader(), "sleep 1000", map[string]string{"KEY": value})
	for _, n := range c.Nodes {
		if n.Signal(0) != nil {
			n.Start(t)
		}
	}
	c.WaitVoters()

	// The secret of the cluster changes, and the agent gets a token of its own.
	c.Eventually("new CA", func() error { // every controller must respond, otherwise they keep both secrets
		return run(bin.RC, c.Env(AdminToken), "ca", "rotate")
	})
	stored("new secret of the cluster", filepath.Join(c.Nodes[0].DataDir, credentials), "secret", controllerFile)
	run(bin.RCD, nil, "join", join("agent", "box"), "--data", c.Agent.DataDir)
	stored("token of the agent", filepath.Join(c.Agent.DataDir, credentials), "token", agentFile)
	c.Agent.End(syscall.SIGKILL)
	c.Agent.env = slices.DeleteFunc(c.Agent.env, func(v string) bool { return strings.HasPrefix(v, "RC_") })
	c.Agent.Start(t)
	c.WaitReady(1)

	// A controller takes a snapshot after 32 MiB of log.
	c.MustRC("hold", "box:gpu1", "--ttl", "1h", "--reason", "x", "--detach")
	large := map[string]any{"submitter": "ann", "device_id": "box:gpu1", "command": []string{"true"}, "env": map[string]string{"KEY": value, "FILL": strings.Repeat("x", 60_000)}}
	batch, _ := json.Marshal(map[string]any{"jobs": slices.Repeat([]any{large}, 16)})
	for range 36 { // each with its own time limit, because a busy machine needs more than a minute for all
		c.Eventually("accepted batch", func() error {
			if status, reply, err := c.Do(c.Leader(), http.MethodPost, "/v1/jobs:batch", rand.Text(), batch); err != nil || status/100 != 2 {
				return fmt.Errorf("%d %s %v", status, reply, err)
			}
			return nil
		})
	}
	c.Eventually("snapshot", func() error {
		files, _ := filepath.Glob(filepath.Join(c.Dir, "c?/raft/snapshots/*/state.bin"))
		if len(files) == 0 {
			return errors.New("no controller has one")
		}
		return nil
	})

	if status, reply, err := c.Do(c.Leader(), http.MethodPost, "/v1/devices/box:gpu1/fault", "", []byte(`{"reason":"XID 79"}`)); err != nil || status/100 != 2 {
		t.Errorf("%d %s %v", status, reply, err)
	}
	c.Eventually("failed webhook", func() error {
		logs, _ := filepath.Glob(filepath.Join(c.Dir, "c?.log"))
		for _, path := range logs {
			if text, _ := os.ReadFile(path); bytes.Contains(text, []byte("webhook not delivered")) {
				return nil
			}
		}
		return fmt.Errorf("none in %v", logs)
	})

	for _, n := range c.Nodes {
		for _, args := range [][]string{{"log", "-n", "1000", "-o", "json"}, {"status", "-o", "json"}} {
			run(bin.RC, c.Env(AdminToken), append(append([]string{"raft"}, args...), "--node", n.ID)...)
		}
	}
	for _, args := range []string{"ps -o json", "devices -o json", "describe j-1", "settings -o json", "raft peers -o json"} {
		run(bin.RC, c.Env(ClientToken), strings.Fields(args)...)
	}
	run(bin.RC, c.Env(AdminToken), "token", "list", "-o", "json")
	p.search("the output of the commands", output.Bytes())
	p.search("an argument of a process", argv())
	for _, n := range c.Nodes {
		n.End(syscall.SIGKILL) // it would move files during the search
	}
	c.Agent.End(syscall.SIGKILL)
	p.searchFiles(c.Dir)
	// Otherwise the search would prove nothing.
	for _, want := range []string{
		"environment in raft.db", "environment in state.bin", "environment in spec.cbor", "token of a person in logins.yaml",
		"token of the agent in credentials.json", "new secret of the cluster in credentials.json", "token of a job in spec.cbor",
	} {
		if !p.found[want] {
			t.Errorf("the search has not found the %s; it found %v", want, slices.Sorted(maps.Keys(p.found)))
		}
	}
}
