package vm

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"rcd/internal/testing/testbuild"
)

// Image is what a guest has besides systemd and a shell. Paths of the guest are absolute.
type Image struct {
	// Packages are names of Debian packages. They are unpacked, but their scripts do not run.
	Packages []string
	// Programs are compiled to /usr/local/bin. The key is the name. The value is a main package,
	// which is built without cgo, or the path of a C file.
	Programs map[string]string
	// Copies are files of this machine, by their path in the guest.
	Copies map[string]string
	// Files are texts, by their path in the guest. One that begins with "#!" is executable.
	Files map[string]string
}

// system has the files that the scripts of packages would write, and the service that runs scripts.
// That has no default dependencies, so it also responds during a shutdown.
var system = Image{
	Programs: map[string]string{"guest": "rcd/jepsen/internal/vm/guest"},
	Files: map[string]string{
		"/etc/hostname":           "box\n",
		"/etc/hosts":              "127.0.0.1 localhost box\n",
		"/etc/machine-id":         "00000000000040008000000000000001\n",
		"/etc/passwd":             "root:x:0:0::/root:/bin/bash\nnobody:x:65534:65534::/:/bin/false\nmessagebus:x:100:100::/:/bin/false\n",
		"/etc/group":              "root:x:0:\ntty:x:5:\nnogroup:x:65534:\nmessagebus:x:100:\n",
		"/etc/pam.d/other":        pam,
		"/etc/pam.d/systemd-user": pam,
		"/etc/systemd/system/multi-user.target.d/guest.conf": "[Unit]\nWants=guest.service\n",
		"/etc/systemd/system/guest.service": `[Unit]
DefaultDependencies=no
After=basic.target
[Service]
ExecStart=/usr/local/bin/guest
Environment=HOME=/root
OOMScoreAdjust=-1000
TasksMax=infinity
`,
	},
}

const pam = "auth required pam_permit.so\naccount required pam_permit.so\nsession required pam_systemd.so\n"

// writeDisk writes a file system with the directory base and the images to the file disk.
func writeDisk(disk, base string, images ...Image) error {
	root := disk + ".root"
	if err := command("cp", "--archive", "--reflink=auto", base, root); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(root) }()
	for _, image := range images {
		if err := image.addTo(root); err != nil {
			return err
		}
	}
	return command("mke2fs", "-q", "-t", "ext4", "-d", root, disk, "4G")
}

func (i Image) addTo(root string) error {
	for name, source := range i.Programs {
		out, err := vacate(root, "/usr/local/bin/"+name)
		if err != nil {
			return err
		}
		if strings.HasSuffix(source, ".c") {
			err = command("cc", "-O", "-o", out, source)
		} else {
			err = testbuild.Program(out, source)
		}
		if err != nil {
			return err
		}
	}
	for path, source := range i.Copies {
		out, err := vacate(root, path)
		if err != nil {
			return err
		}
		if err := command("cp", "--recursive", "--dereference", source, out); err != nil {
			return err
		}
	}
	for path, text := range i.Files {
		out, err := vacate(root, path)
		if err != nil {
			return err
		}
		mode := os.FileMode(0o644)
		if strings.HasPrefix(text, "#!") {
			mode = 0o755
		}
		if err := os.WriteFile(out, []byte(text), mode); err != nil {
			return err
		}
	}
	return nil
}

// vacate makes room for a file of the guest, and returns its path on this machine. It follows no
// link out of root: an absolute link of a package would lead to the files of this machine.
func vacate(root, path string) (string, error) {
	dir, err := os.OpenRoot(root)
	if err != nil {
		return "", err
	}
	defer func() { _ = dir.Close() }()
	name := strings.TrimPrefix(path, "/")
	if err = dir.MkdirAll(filepath.Dir(name), 0o755); err == nil {
		err = dir.RemoveAll(name)
	}
	if err != nil {
		return "", fmt.Errorf("add %s to the guest: %w", path, err)
	}
	return filepath.Join(root, name), nil
}
