package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"rcd/internal/testing/exe"
)

func TestRemovingThePackageNamesTheVolumes(t *testing.T) {
	dir := t.TempDir()
	volumes := filepath.Join(dir, "rc-ann/rc-volumes/ann")
	if err := os.MkdirAll(filepath.Join(volumes, "yolo/out"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, script := range map[string]string{
		"getent":    "echo rc-ann:x:1:1::" + dir + "/rc-ann:; echo bob:x:2:2::" + dir + "/bob:",
		"systemctl": "true",
	} {
		if err := exe.Write(filepath.Join(dir, name), "#!/bin/sh\n"+script+"\n"); err != nil {
			t.Fatal(err)
		}
	}
	remove := exec.Command("sh", "deb/rcd/postrm", "remove")
	remove.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	out, err := remove.CombinedOutput()
	want := regexp.MustCompile(`^rcd: ` + regexp.QuoteMeta(volumes) + `/ is kept; it contains the volumes of ann \(.+\)\n(rcd: users' volumes stay.*\n)?$`)
	if err != nil || !want.Match(out) {
		t.Errorf("got %v and:\n%s\nwant %s", err, out, want)
	}
}
