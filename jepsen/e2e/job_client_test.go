package e2e

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/image"
)

// asJob is the argument that makes the test program run actAsJob.
const asJob = "-as-job"

// actAsJob is a job on several hosts that uses package client. args are the plain HTTP address of a controller
// and the path of rc. Without them, it is a command of that job.
func actAsJob(args []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	c, err := client.ConnectAsJob()
	if err != nil {
		return err
	}
	defer c.Close()
	who, err := c.Whoami(ctx)
	switch {
	case err != nil:
		return err
	case len(args) == 0:
		dir, err := os.Getwd()
		fmt.Printf("%s %s on %s in %s, image %q\n", who.Role, who.Job, os.Getenv("RC_DEVICE"), dir, os.Getenv("FROM_IMAGE"))
		return err
	case os.Getenv("NODE_RANK") == "0":
		return errors.Join(startCommands(ctx, c, who.Job, args[0], args[1]), os.WriteFile("done", nil, 0o600))
	}
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if _, err := os.Stat("done"); err == nil {
			break
		}
	}
	return ctx.Err()
}

// startCommands starts a command on each host of a job: with package client and with rc, and over TLS and plain
// HTTP. It then prints which other requests are forbidden.
func startCommands(ctx context.Context, c *client.Client, id, url, rc string) error {
	job, err := c.Job(ctx, id)
	if err != nil {
		return err
	}
	o, err := client.JobOptions()
	if err != nil {
		return err
	}
	o.Controllers = []string{url}
	plain, err := client.New(o)
	if err != nil {
		return err
	}
	defer plain.Close()
	command := []string{os.Args[0], asJob}
	for i, rank := range client.Ranks(job) {
		via := []*client.Client{c, plain}[i]
		started, err := via.Submit(ctx, client.SubmitOptions{Job: rank, Command: command})
		if err != nil {
			return err
		}
		if err := via.Logs(ctx, started.ID, os.Stdout, true); err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, rc, append([]string{"exec", rank, "--"}, command...)...)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		cmd.Env = append(os.Environ(), "RC_TOKEN="+o.Token)
		if via == plain {
			cmd.Env = append(cmd.Env, "RC_CONTROLLER="+url)
		}
		if err := cmd.Run(); err != nil {
			return err
		}
	}
	_, errList := c.Jobs(ctx, client.JobsOptions{})
	_, errNew := plain.Submit(ctx, client.SubmitOptions{DeviceID: "box:gpu0", Command: command})
	_, errMount := c.Submit(ctx, client.SubmitOptions{Job: id, Command: command, Image: "other", Mounts: []string{"/etc"}})
	for _, err := range []error{errList, errNew, errMount} {
		if !errors.Is(err, client.ErrForbidden) {
			return fmt.Errorf("a request was not forbidden: %v", err)
		}
	}
	return nil
}

// startsCommands runs actAsJob on two hosts, with a login that it must not use.
func startsCommands(t *testing.T, self, fromImage string, flags ...string) {
	t.Helper()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: fromImage != ""})
	c.AddHost("far", 2)
	if fromImage != "" {
		c.waitEngines("box", "far")
	}
	dir := c.SharedDir()
	config := filepath.Join(dir, "config.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, "{controller: %q, token: %s}", c.Nodes[0].URL, AdminToken), 0o600); err != nil {
		t.Fatal(err)
	}
	args := append([]string{"run", "--detach", "--hosts", "2", "--gpus", "1", "--cwd", dir, "--env", "RC_CONFIG=" + config}, flags...)
	id := c.submit(append(args, "--", self, asJob, c.Nodes[0].URL, bin.RC)...)
	_, stderr, code := c.exitOf("", "wait", id)
	line := func(job, device string) string {
		return fmt.Sprintf("0: job %s on %s in %s, image %q\n", job, device, dir, fromImage)
	}
	want := strings.Repeat(line("j-1", "box:gpu0"), 2) + strings.Repeat(line("j-2", "far:gpu0"), 2)
	if got, messages, _ := c.exitOf("", "logs", id); got != want || code != 0 {
		t.Errorf("exit code %d, output:\n%s%s%s\nwant:\n%s", code, got, messages, stderr, want)
	}
}

func TestAProgramStartsCommandsOnEachHostOfItsJob(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	startsCommands(t, self, "")
}

func TestAProgramInAContainerStartsCommandsOnEachHostOfItsJob(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program, err := elf.Open(self)
	if err != nil {
		t.Fatal(err)
	}
	libraries, _ := program.ImportedLibraries()
	if err := program.Close(); err != nil || len(libraries) > 0 {
		t.Skipf("the image has no libraries (%v): run this test with CGO_ENABLED=0", err)
	}
	name, _ := image.Make(t)
	startsCommands(t, self, "yes", "--image", name, "--mount", filepath.Dir(self)+":ro", "--mount", filepath.Dir(bin.RC)+":ro")
}
