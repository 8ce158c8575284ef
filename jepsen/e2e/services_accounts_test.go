package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"rcd/jepsen/image"
)

// The host must recognise the socket of a process that is not its descendant, or belongs to another user.

func TestAServiceRunsInAContainer(t *testing.T) {
	name, _ := image.Make(t)
	s := newModelServer(Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true}))
	s.waitEngines("box")
	args := []string{"service", "set", "model", "--ready", "/health", "--image", name, "--mount", s.dir}
	for _, dir := range []string{"/usr", "/lib", "/lib64"} { // the image has no Python
		if _, err := os.Stat(dir); err == nil {
			args = append(args, "--mount", dir+":ro")
		}
	}
	s.MustRC(append(args, "--", systemPython, filepath.Join(s.dir, "server.py"), "{port}", s.dir)...)
	first := s.who(s.Nodes[0])
	s.killAgent()
	s.Agent.Start(t)
	if p := s.who(s.Nodes[0]); p != first {
		t.Errorf("with the next agent, %+v responds, want %+v", p, first)
	}
}

func TestAServiceRunsInTheAccountOfItsOwner(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	c.colleague("ann").must(`rc service set model --share all -- sh -c 'echo $(id -un) $$ >who; exec ` + systemPython + ` -m http.server --bind 127.0.0.1 $PORT'`)
	token := c.submit("token", "create", "--role", "caller", "--name", "bot", "--secret")
	s := &modelServer{Cluster: c, token: token}
	if p, err := s.call(c.Nodes[0], "/who"); p.job != "rc-ann" || err != nil {
		t.Errorf("the program runs as %q, error %v", p.job, err)
	}
}
