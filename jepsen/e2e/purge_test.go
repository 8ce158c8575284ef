package e2e

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"
)

func TestAPurgedCredentialIsOnNoDisk(t *testing.T) {
	t.Parallel()
	const credential = "sent-by-mistake"
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	d := c.desk(t)
	holders := func() string {
		out, _ := exec.Command("grep", "-rls", credential, c.Agent.DataDir, c.Nodes[0].DataDir, c.Nodes[1].DataDir, c.Nodes[2].DataDir).Output()
		return string(out)
	}
	d.write("settings.py", credential)
	d.rc(0, "", "run", "-n", "--sync", ".", "--results", "copy", "--", "cp", "settings.py", "copy")
	d.rc(0, "", "run", "-n", "--sync", ".", "--", "true")
	d.write("settings.py", "clean")
	d.rc(0, "", "run", "-n", "--sync", ".", "--", "cat", "settings.py")
	d.rc(125, "keep the same files for j-2", "files", "j-1", "--purge")
	if holders() == "" {
		t.Fatal("the files of j-2 are gone")
	}
	away := c.Nodes[2]
	away.End(syscall.SIGTERM)
	d.rc(125, away.ID+" did not confirm", "files", "j-2", "--purge")
	away.Start(t)
	c.WaitVoters()
	c.UntilRC("files", "j-2", "--purge")
	c.Eventually("the end of the deletion", func() error {
		c.UntilRC("files", "j-1", "--purge")
		if holders() != "" {
			return fmt.Errorf("it is still in:\n%s", holders())
		}
		return nil
	})
	if out := d.rc(0, "", "again", "j-3"); out != "clean" {
		t.Errorf("another job has lost its files: %s", out)
	}
}
