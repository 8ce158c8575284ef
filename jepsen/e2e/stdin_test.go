package e2e

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestStdinSurvivesLeaderAndEndsWithClient(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	defer cancel()

	data := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	cmd, out, output := c.RC(ctx, "run", "-d", "box:gpu0", "--", "sha256sum")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := in.Write(data[:len(data)/2]); err != nil {
		t.Fatal(err)
	}
	dead := c.Leader()
	dead.End(syscall.SIGKILL)
	if _, err := in.Write(data[len(data)/2:]); err != nil {
		t.Fatal(err)
	}
	in.Close()
	want := fmt.Sprintf("%x  -\n", sha256.Sum256(data))
	if err := cmd.Wait(); err != nil || out.String() != want {
		t.Errorf("%v, stdout %q, want %q, stderr %s", err, out, want, output)
	}
	if kept := c.MustRC("logs", "j-1"); kept != want {
		t.Errorf("rc logs printed %q", kept)
	}
	dead.Start(t)
	c.WaitVoters()

	cmd, _, _ = c.RC(ctx, "run", "-d", "box:gpu0", "--", "sh", "-c", "cat; echo end")
	if in, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := in.Write([]byte("one\n")); err != nil {
		t.Fatal(err)
	}
	logs := func(want string) {
		c.Eventually(fmt.Sprintf("output %q", want), func() error {
			if out, output, _ := c.exitOf("", "logs", "j-2"); !strings.HasSuffix(out, want) {
				return fmt.Errorf("%q, stderr %s", out, output)
			}
			return nil
		})
	}
	logs("one\n")
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	logs("one\nend\n")
	c.state("j-2", "succeeded")
}
