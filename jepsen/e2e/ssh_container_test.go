package e2e

import (
	"debug/elf"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/jepsen/addr"
	"rcd/jepsen/image"
	"rcd/wire"
)

func TestForwardAndSSHReachAContainer(t *testing.T) {
	first, firstPort := server(t)
	second, secondPort := server(t)
	program, err := elf.Open(first[0])
	if err != nil {
		t.Fatal(err)
	}
	libraries, _ := program.ImportedLibraries()
	if err := program.Close(); err != nil || len(libraries) > 0 {
		t.Skipf("the image has no libraries (%v): run this test with CGO_ENABLED=0", err)
	}
	name, _ := image.Make(t)
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true})

	// Both servers erase their environment. The second one has its own container, and no parent in the job.
	job := c.submit(append([]string{"run", "--detach", "-d", "box:gpu0", "--image", name, "--cwd", filepath.Dir(first[0]), "--env", setsTitle + "=1", "--"}, first...)...)
	c.fetches("http://127.0.0.1:"+firstPort, "")
	c.state(job, "running")
	c.submit(append([]string{"run", "--detach", "--in", job, "--"}, second...)...)
	c.fetches("http://127.0.0.1:"+secondPort, "")
	for _, port := range []string{firstPort, secondPort} {
		address := addr.Local(t, 1)[0]
		_, local, _ := net.SplitHostPort(address)
		c.start("forward", job, local+":"+port).prints("until Ctrl-C")
		if _, err := fetch("http://" + address); err != nil {
			t.Errorf("port %s: %v", port, err)
		}
	}

	// On a terminal, rc ssh starts a shell in the image. This one has none.
	needSSH(t)
	shell, _, _ := c.RC(t.Context(), "ssh", job)
	NewKeyboard(t, 80, 24).Join(shell)
	if err := shell.Run(); err == nil {
		t.Error("rc ssh has found a shell")
	}
	var list wire.JobList
	if err := c.read(c.Nodes[0], "/v1/jobs?limit=100", &list); err != nil {
		t.Fatal(err)
	}
	isShell := func(j wire.Job) bool {
		return j.Image == name && strings.Contains(strings.Join(j.Command, " "), "sh -i")
	}
	if !slices.ContainsFunc(list.Jobs, isShell) || len(c.sshServers()) > 0 {
		t.Errorf("the jobs are %+v", list.Jobs)
	}
}
