package exfat

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// Disk returns a directory on an exFAT file system. To mount one, it reruns the test in a child
// process with its own namespaces. Only the child receives the directory. In the parent, Disk
// returns "" once the child has passed, and the test should then return.
func Disk(t *testing.T) string {
	const variable = "RC_TEST_EXFAT"
	if dir := os.Getenv(variable); dir != "" {
		return dir
	}
	if _, err := exec.LookPath("mount.exfat-fuse"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root, exfat-fuse and exfatprogs")
	}
	const script = `d=$` + variable + `
		truncate -s 8M "$d.img"; mkfs.exfat "$d.img"; mkdir "$d"
		mount -o loop -t exfat-fuse "$d.img" "$d"; trap 'umount "$d"' EXIT
		"$@"`
	cmd := exec.Command("sh", "-ec", script, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"="+t.TempDir()+"/disk")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return ""
}
