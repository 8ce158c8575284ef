package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/testing/exe"
	"rcd/jepsen/image"
)

func TestAScriptOfSbatchRunsInAnImageWithoutRC(t *testing.T) {
	name, _ := image.Make(t)
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true})
	c.AddHost("far", 2)
	c.waitEngines("box", "far")
	var mounts []string // the image has no shell
	for _, dir := range []string{"/usr", "/lib", "/lib64"} {
		if _, err := os.Stat(dir); err == nil {
			mounts = append(mounts, dir+":"+dir+":ro")
		}
	}
	options := []string{"--container-image", name, "--container-mounts", strings.Join(mounts, ",")}
	j := submitBatch(t, c, "#!/usr/bin/bash\necho $FROM_IMAGE ${PATH#*:}; module list; rc whoami >/dev/null", append(options, "--gpus=1", "--export=ALL,FROM_IMAGE=no")...)
	j.ends("succeeded")
	j.want("the file", j.file(""), "yes /bin:/.rc\nmodule list\n")
	endsOnTwoHosts(t, c, options...)

	alone := filepath.Join(t.TempDir(), "rcd")
	if err := exe.Copy(bin.RCD, alone); err != nil {
		t.Fatal(err)
	}
	c.Agent.End(syscall.SIGTERM)
	c.Agent.argv[0] = alone
	c.Agent.Start(t)
	if logs := submitBatch(t, c, "true", append(options, "--gpus=1", "-w", "box")...).ends("failed"); !strings.Contains(logs, "install the package rc-client") {
		t.Errorf("a host without rc: %s", logs)
	}
}
