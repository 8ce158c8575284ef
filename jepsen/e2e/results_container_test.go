package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"rcd/jepsen/image"
)

// waitEngines waits for the label container of these hosts. They report it after their devices.
func (c *Cluster) waitEngines(hosts ...string) {
	c.t.Helper()
	for _, host := range hosts {
		c.waitPrinted(host+":gpu0", "devices", "--select", "container")
	}
}

func TestAJobInAContainerSavesAndReadsResults(t *testing.T) {
	name, _ := image.Make(t)
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true})
	c.AddHost("far", 2)
	run := func(device, script string, flags ...string) []string {
		args := append([]string{"run", "-n", "-d", device, "--image", name, "--mount", filepath.Dir(bin.RC) + ":ro"}, flags...)
		for _, dir := range []string{"/usr", "/lib", "/lib64"} { // the image has no shell
			if _, err := os.Stat(dir); err == nil {
				args = append(args, "--mount", dir+":ro")
			}
		}
		return append(args, "--", "/usr/bin/bash", "-c", script)
	}
	c.says(t, 0, []string{"stored the results of job j-1: 1 file"},
		run("box:gpu0", "/usr/bin/mkdir out; echo 1 > out/saved; "+bin.RC+" save && echo 2 > out/last; /usr/bin/ln -s $PWD/out/last out/link", "--results", "out")...)
	c.wantOutput("1\n2\n", run("far:gpu0", "/usr/bin/cat out/saved out/last", "--from", "j-1")...)
	c.wantOutput("2\n", run("far:gpu0", "/usr/bin/cat out/link", "--from", "j-1")...)
}
