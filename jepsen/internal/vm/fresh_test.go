package vm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"rcd/internal/testing/testbuild"
	"rcd/jepsen/standin"
)

var freshPackages = []string{
	"sudo", "passwd", "python3-venv", "dpkg", "diffutils", "init-system-helpers", "bsdutils",
	"systemd-container", "iproute2", "kmod",
}

// freshImage is a system on which rc was never installed, with a release in /release.
var freshImage = sync.OnceValues(func() (Image, error) {
	dir, err := os.MkdirTemp("", "rc-vm-")
	if err != nil {
		return Image{}, err
	}
	cleanUps = append(cleanUps, func() { _ = os.RemoveAll(dir) })
	const version = testbuild.ReleaseVersion
	release, ok := testbuild.Find(testbuild.Release)
	if !ok {
		release = dir
		if err := command("env", "RC_RELEASE_DIR="+dir, "../../../scripts/release", version, "linux/amd64"); err != nil {
			return Image{}, err
		}
	}
	archive := filepath.Join(release, "rc_"+version+"_linux_amd64.tar.gz")
	if err := command("tar", "-xzf", archive, "-C", dir, "--strip-components=1", "--exclude=rcd-static"); err != nil {
		return Image{}, err
	}
	fresh := Image{
		Packages: freshPackages,
		Copies: map[string]string{
			"/release/bin":           filepath.Join(dir, "bin"),
			"/release/rc-client.deb": filepath.Join(release, "rc-client_"+version+"_amd64.deb"),
			"/release/rcd.deb":       filepath.Join(release, "rcd_"+version+"_amd64.deb"),
			"/root/interrupt.sh":     "testdata/interrupt.sh",
			"/root/neighbour.sh":     "testdata/neighbour.sh",
			"/root/person.sh":        "testdata/person.sh",
		},
		Files: map[string]string{
			// As Debian's installer writes it. No machine can resolve the name of another one.
			"/etc/hosts":           "127.0.0.1 localhost\n127.0.1.1 box\n",
			"/etc/number":          "1\n",
			"/etc/login.defs":      "USERGROUPS_ENAB yes\n",
			"/etc/pam.d/sudo":      permit,
			"/etc/pam.d/runuser-l": permit,
		},
	}
	runAtBoot(fresh, "network")
	return fresh, addDriver(fresh, dir)
})

const permit = "auth required pam_permit.so\naccount required pam_permit.so\nsession required pam_permit.so\n"

// runAtBoot makes a guest run testdata/NAME.sh before the units of rc.
func runAtBoot(image Image, name string) {
	image.Copies["/root/"+name+".sh"] = "testdata/" + name + ".sh"
	image.Files["/etc/systemd/system/multi-user.target.d/"+name+".conf"] = "[Unit]\nWants=" + name + ".service\n"
	image.Files["/etc/systemd/system/"+name+".service"] = `[Unit]
Before=basic.target
DefaultDependencies=no
After=local-fs.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/bash /root/` + name + ".sh\n"
}

// addDriver gives a guest four GPUs and the stand-ins for their driver, which it compiles in dir.
func addDriver(image Image, dir string) error {
	runAtBoot(image, "gpus")
	nvml, cuda := filepath.Join(dir, standin.LibraryName), filepath.Join(dir, standin.CUDAName)
	for _, library := range []string{nvml, cuda} {
		image.Copies["/usr/lib/x86_64-linux-gnu/"+filepath.Base(library)] = library
	}
	return errors.Join(standin.Compile(nvml), standin.CompileCUDA(cuda, standin.DefaultDir))
}

// bootFresh boots a guest for one test, and returns the shell of ann on it. It is the machine "box",
// with four GPUs and the address 10.0.0.1. See testdata/person.sh.
func bootFresh(t *testing.T) *host {
	t.Helper()
	return bootPrepared(t, freshImage, "/root/person.sh").as("ann")
}

// bootPrepared boots a guest for one test, runs a setup script in the guest, and returns a root
// shell.
func bootPrepared(t *testing.T, build func() (Image, error), script string) *host {
	t.Helper()
	needGuest(t)
	image, err := build()
	if err != nil {
		t.Fatal(err)
	}
	m, err := Boot(t.TempDir(), image)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	root := &host{t: t, machine: m}
	root.run("bash " + script)
	return root
}

// as returns a login shell of an account on the same machine.
func (h *host) as(user string) *host {
	other := *h
	other.user = user
	return &other
}

// neighbour boots another machine at 10.0.0.NUMBER, and returns the shell of ann on it. It begins
// with the present files of the guest.
func (h *host) neighbour(name string, number int, hasGPUs bool) *host {
	h.t.Helper()
	h.run(fmt.Sprintf("sudo bash /root/neighbour.sh %s %d %t", name, number, hasGPUs))
	return &host{t: h.t, machine: h.machine, user: "ann", container: name}
}

// want runs a script that must succeed and print each of the texts. It returns the output.
func (h *host) want(script string, texts ...string) string {
	h.t.Helper()
	out := h.run(script)
	h.wantTexts(script, out, texts)
	return out
}

// wantFailure is want for a script that must fail.
func (h *host) wantFailure(script string, texts ...string) {
	h.t.Helper()
	result := h.try(script)
	if result.Code == 0 {
		h.t.Fatalf("%s succeeded:\n%s", script, result.Output)
	}
	h.wantTexts(script, result.Output, texts)
}

func (h *host) wantTexts(script, out string, texts []string) {
	h.t.Helper()
	h.t.Logf("%s$ %s\n%s", h.container, script, out)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			h.t.Errorf("the output lacks %q", text)
		}
	}
}
