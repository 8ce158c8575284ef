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

func TestAMirrorInAContainerHasItsPath(t *testing.T) {
	name, _ := image.Make(t)
	d := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true}).desk(t)
	d.waitEngines("box")
	d.env = []string{"TZ=Asia/Tokyo"}
	d.write(".gitignore", "private")
	d.write("private", "")
	args := []string{"run", "--mirror", "--image", name}
	for _, dir := range []string{"/usr/bin", "/lib", "/lib64"} { // the image has no shell
		if _, err := os.Stat(dir); err == nil {
			args = append(args, "--mount", dir+":ro")
		}
	}
	// The second mount stands for a home directory that contains the project.
	for _, mount := range []string{t.TempDir(), filepath.Dir(d.dir)} {
		got := d.rc(0, "fetched", append(args, "--mount", mount, "/usr/bin/bash", "-c", "echo 1 >>log; echo $PWD * $(/usr/bin/date +%z)")...)
		if want := d.dir + " log +0900"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if log, _ := os.ReadFile(filepath.Join(d.dir, "log")); string(log) != "1\n1\n" {
		t.Errorf("the log has %q, want a line of each job", log)
	}
}
