package filecopy

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// onExFAT runs the test again in namespaces of its own, and returns "". There, it returns a directory
// on exFAT, which has the rules of Windows for names.
func onExFAT(t *testing.T) string {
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

func TestNoFileGetsTheContentsOfAnotherOnADiskThatIgnoresCase(t *testing.T) {
	disk := onExFAT(t)
	if disk == "" {
		return
	}
	from := t.TempDir()
	copied, omitted := []string{"N10.csv", "Out/a", "z"}, []string{"n10.csv", "out/a", "what?.png", "12:30/log"}
	for _, name := range append(omitted, copied...) {
		write(t, from+"/"+name, name, 0o644)
	}
	for _, way := range []string{"pull", "push"} { // the second one finds the files of the first
		var notes strings.Builder
		r := mustCopy(t, way, from+"/", disk+"/dst", Options{Note: func(line string) { notes.WriteString(line + "\n") }})
		if want := len(omitted) + 2; r.Files != len(copied) || r.Unread != want {
			t.Errorf("%s: %+v, want %d files, and %d missing entries", way, r, len(copied), want)
		}
		for _, name := range copied {
			if got, err := os.ReadFile(disk + "/dst/" + name); string(got) != name {
				t.Errorf("%s: %s contains %q (%v), want its name", way, name, got, err)
			}
		}
		for _, name := range omitted {
			if !strings.Contains(notes.String(), "skipped "+name+":") {
				t.Errorf("%s: no note names %s:\n%s", way, name, &notes)
			}
		}
	}
}
