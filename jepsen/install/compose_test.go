package install

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/docs"
	"rcd/wire"
)

// composed is the cluster of deploy/compose.yaml.
type composed struct {
	t       *testing.T
	dir     string   // deploy
	compose []string // docker compose or docker-compose
	name    string   // of the project and the images
}

// startCompose starts the cluster with the first commands of deploy/README.md.
func startCompose(t *testing.T) *composed {
	t.Helper()
	needDocker(t)
	c := &composed{t: t, compose: []string{"docker", "compose"}, name: "rc-test-" + strings.ToLower(rand.Text()[:12])}
	if _, err := try("", "docker", "compose", "version"); err != nil {
		if c.compose = []string{"docker-compose"}; exec.Command("docker-compose", "version").Run() != nil {
			t.Skip("neither docker compose nor docker-compose is installed")
		}
	}
	t.Setenv("COMPOSE_PROJECT_NAME", c.name)
	t.Setenv("RC_IMAGE", c.name)
	t.Setenv("RC_AGENT_BASE", c.name+"-base")
	archive := unpacked(t)
	baseImage(t, c.name+"-base", filepath.Join(archive, "bin/rcd"), "sh", "sleep", "cat", "id", "useradd", "usermod")
	c.dir = filepath.Join(archive, "deploy")
	readme, err := os.ReadFile(filepath.Join(c.dir, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.stop)
	script := strings.ReplaceAll(docs.Blocks(string(readme))[0].Text, "docker compose", strings.Join(c.compose, " "))
	run(t, archive, "sh", "-euc", script)
	return c
}

// baseImage makes an image with programs of this machine, their libraries, and an empty user
// database. It also contains the libraries that rcd links to, which depend on the C compiler.
func baseImage(t *testing.T, image, rcd string, names ...string) {
	t.Helper()
	library := regexp.MustCompile(`/\S+`)
	files := map[string]bool{}
	addLibraries := func(program string) {
		for _, file := range library.FindAllString(run(t, "", "ldd", program), -1) {
			files[file] = true
		}
	}
	addLibraries(rcd)
	for _, name := range names {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		files[path] = true
		addLibraries(path)
	}
	args := "tar -C / -chf -"
	for file := range files {
		args += " " + strings.TrimPrefix(file, "/")
	}
	const users = `mkdir etc; echo root:x:0:0:root:/root:/bin/sh >etc/passwd; echo root:x:0: >etc/group
		echo 'root:*:::::::' >etc/shadow; : >etc/login.defs; `
	run(t, t.TempDir(), "sh", "-euc", users+args+` -C "$PWD" etc | docker import - `+image)
}

func (c *composed) stop() {
	if c.t.Failed() {
		logs, _ := c.tryCompose("logs", "--no-color", "--tail", "80")
		c.t.Logf("%s", logs)
	}
	if _, err := c.tryCompose("down", "--volumes", "--timeout", "5"); err != nil {
		c.t.Error(err)
	}
	if _, err := try("", "docker", "rmi", "--force", c.name, c.name+"-agent", c.name+"-base"); err != nil {
		c.t.Error(err)
	}
}

func (c *composed) tryCompose(args ...string) (string, error) {
	args = append(append([]string{}, c.compose[1:]...), args...)
	return try(c.dir, c.compose[0], args...)
}

// exec runs a command in the container of a service. Tests repeat it, so it avoids the slow start of
// docker-compose.
func (c *composed) exec(service string, args ...string) (string, error) {
	return try("", "docker", append([]string{"exec", c.container(service)}, args...)...)
}

// container returns the ID of the container of a service.
func (c *composed) container(service string) string {
	c.t.Helper()
	id, err := try("", "docker", "ps", "--all", "--quiet",
		"--filter", "label=com.docker.compose.project="+c.name, "--filter", "label=com.docker.compose.service="+service)
	if err != nil {
		c.t.Fatal(err)
	}
	return id
}

// ready waits until both devices are free.
func (c *composed) ready() {
	c.t.Helper()
	polling.NoError(c.t, "two devices that are ready", func() error {
		out, err := c.exec("c1", "rc", "devices")
		if err == nil && strings.Count(out, " free ") != 2 {
			err = errors.New(out)
		}
		return err
	})
}

// checkRecovered fails unless the cluster is healthy, or its only serious problem is that the leader
// keeps changing. That problem is correct if each disconnected controller happened to be the leader.
func (c *composed) checkRecovered() error {
	out, err := c.exec("c1", "rc", "status", "-o", "json")
	var status wire.Status
	if err == nil || json.Unmarshal([]byte(out), &status) != nil {
		return err
	}
	serious := slices.DeleteFunc(status.Problems, wire.Problem.Minor)
	if len(serious) == 1 && serious[0].Code == wire.ProblemElections {
		return nil
	}
	return err
}

// secret returns a variable of the file .env.
func (c *composed) secret(name string) string {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(c.dir, ".env"))
	if err != nil {
		c.t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+"="); ok {
			return strings.TrimSpace(value)
		}
	}
	c.t.Fatalf("no %s in .env", name)
	return ""
}

// client returns the command rc in a container of its own, in the network of the cluster.
func (c *composed) client(token string, args ...string) *exec.Cmd {
	all := []string{"run", "--rm", "--network", c.name + "_default", "--entrypoint", "rc",
		"-e", "RC_CONTROLLER=c1:7400,c2:7400,c3:7400", "-e", "RC_CA_PIN=" + c.secret("RC_CA_PIN"), "-e", "RC_TOKEN=" + token, c.name}
	return exec.Command("docker", append(all, args...)...)
}

// Each container loses its network in turn, while a user follows a job.
func TestComposeClusterSurvivesTheLossOfEachNetwork(t *testing.T) {
	c := startCompose(t)
	c.ready()
	token, err := c.exec("c1", "rc", "token", "create", "--role", "client", "--name", "ann", "--secret")
	if err != nil {
		t.Fatal(err)
	}
	job := c.client(token, "run", "--", "sh", "-c", `i=0; while [ ! -e end ]; do i=$((i+1)); echo "line $i"; sleep 0.05; done; exit 7`)
	var messages strings.Builder
	job.Stderr = &messages
	out, err := job.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := job.Start(); err != nil {
		t.Fatal(err)
	}
	lines := make(chan int)
	go func() {
		n := 0
		for s := bufio.NewScanner(out); s.Scan(); {
			if n++; s.Text() != fmt.Sprintf("line %d", n) {
				t.Errorf("line %d is %q", n, s.Text())
				break
			}
		}
		lines <- n
	}()

	network := c.name + "_default"
	for _, service := range []string{"c1", "c2", "c3", "agent"} {
		id := c.container(service)
		run(t, "", "docker", "network", "disconnect", network, id)
		begun := time.Now()
		if service == "agent" {
			time.Sleep(5 * time.Second) // longer than the time after which its devices are unknown
		} else {
			polling.NoError(t, "other job without "+service, func() error {
				out, err := c.client(token, "run", "--no-stdin", "--", "sh", "-c", "echo other").Output()
				if err == nil && string(out) != "other\n" {
					err = fmt.Errorf("output %q", out)
				}
				return err
			})
			t.Logf("without %s, another job ended after %v", service, time.Since(begun).Round(100*time.Millisecond))
		}
		run(t, "", "docker", "network", "connect", "--alias", service, network, id)
		polling.NoError(t, "healthy cluster after the return of "+service, c.checkRecovered)
	}

	if _, err := c.exec("agent", "sh", "-c", ": > /home/rc-ann/end"); err != nil {
		t.Fatal(err)
	}
	n := <-lines
	err = job.Wait()
	if exit := new(exec.ExitError); !errors.As(err, &exit) || exit.ExitCode() != 7 || n < 100 {
		t.Errorf("the job has ended after %d lines: %v\n%s", n, err, messages.String())
	}
	t.Logf("received %d lines, each once and in order", n)
}

func TestComposeUsersHaveSeparateAccountsThatOutliveTheContainer(t *testing.T) {
	c := startCompose(t)
	c.ready()
	tokens := map[string]string{}
	for _, name := range []string{"ann", "bob"} {
		var err error
		if tokens[name], err = c.exec("c1", "rc", "token", "create", "--role", "client", "--name", name, "--secret"); err != nil {
			t.Fatal(err)
		}
	}
	as := func(name, script string, options ...string) string {
		t.Helper()
		job := c.client(tokens[name], slices.Concat([]string{"run", "--no-stdin"}, options, []string{"--", "sh", "-c", script})...)
		var messages strings.Builder
		job.Stderr = &messages
		out, err := job.Output()
		if err != nil {
			t.Fatalf("%s as %s: %v\n%s", script, name, err, &messages)
		}
		return string(out)
	}
	dir := strings.TrimSpace(as("ann", "echo result >result; pwd", "--sync", "/etc"))
	look := "id; cat /home/rc-ann/note " + dir + "/result 2>/dev/null || echo denied"
	anns := as("ann", "echo only-for-ann >note; "+look)
	if !strings.HasSuffix(anns, "(rc-ann)\nonly-for-ann\nresult\n") {
		t.Errorf("ann's job printed %q, want her own account and her files", anns)
	}
	bobs := as("bob", look)
	if !strings.HasSuffix(bobs, "(rc-bob)\ndenied\n") {
		t.Errorf("bob's job printed %q, want his own account and no access to her files", bobs)
	}

	if _, err := c.tryCompose("up", "-d", "--force-recreate", "--no-deps", "agent"); err != nil {
		t.Fatal(err)
	}
	// Bob comes first, so that IDs in the order of creation would give him Ann's files.
	if got := as("bob", look); got != bobs {
		t.Errorf("in the new container, bob's job printed %q, want %q", got, bobs)
	}
	if got := as("ann", look); got != anns {
		t.Errorf("in the new container, ann's job printed %q, want %q", got, anns)
	}
}

// The jobs in the container of an agent end with it. This must not need an operator.
func TestComposeAgentReturnsAfterItsContainerWasReplaced(t *testing.T) {
	c := startCompose(t)
	c.ready()
	job, err := c.exec("c1", "rc", "run", "--detach", "--no-stdin", "--", "sleep", "1000")
	if err != nil {
		t.Fatal(err)
	}
	job = strings.Fields(job)[0]
	polling.NoError(t, "running job", func() error {
		out, err := c.exec("c1", "rc", "ps")
		if err == nil && !strings.Contains(out, "running") {
			err = errors.New(out)
		}
		return err
	})
	run(t, "", "docker", "kill", c.container("agent"))
	if _, err := c.tryCompose("up", "-d", "--force-recreate", "--no-deps", "agent"); err != nil {
		t.Fatal(err)
	}
	c.ready()
	out, _ := c.exec("c1", "rc", "wait", job)
	t.Logf("%s", out)
	if out, err := c.exec("c1", "rc", "run", "--", "sh", "-c", "exit 0"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
