package vm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// basePackages are in each guest.
var basePackages = []string{
	"systemd", "systemd-sysv", "dbus", "libpam-systemd", "libc-bin", "base-files", "mount",
	"bash", "dash", "coreutils", "findutils", "grep", "mawk", "procps", "sed", "util-linux",
}

// kernelPackage depends on a kernel with ext4 and NVMe built in, which needs no initial RAM disk.
const kernelPackage = "linux-image-cloud-amd64"

const qemu = "qemu-system-x86_64"

// Check returns the reason why this machine cannot boot a guest, or nil.
func Check() error {
	if runtime.GOARCH != "amd64" {
		return errors.New("the virtual machine needs an amd64 host")
	}
	if os.Geteuid() != 0 {
		return errors.New("the files of the virtual machine need root")
	}
	for _, program := range []string{qemu, "apt-get", "dpkg-deb", "mke2fs", "cc"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("the virtual machine needs %s", program)
		}
	}
	return nil
}

// debian returns a directory with the file "kernel" and the directory "root", in which the packages
// and their dependencies are unpacked. Their scripts have not run. Callers must not change it.
func debian(packages []string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "rc-test-vm")
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	lock, err := os.Open(cache)
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return "", err
	}
	packages = slices.Compact(slices.Sorted(slices.Values(slices.Concat(basePackages, packages))))
	dir := filepath.Join(cache, fmt.Sprintf("%.8x", sha256.Sum256([]byte(unpack+strings.Join(packages, " ")))))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	work := filepath.Join(cache, "incomplete")
	if err := os.RemoveAll(work); err != nil {
		return "", err
	}
	if err := command("bash", slices.Concat([]string{"-c", unpack, "unpack", work, kernelPackage}, packages)...); err != nil {
		return "", fmt.Errorf("get Debian's packages; apt-get update may help: %w", err)
	}
	return dir, os.Rename(work, dir)
}

// unpack is a script with the arguments DIR KERNEL PACKAGE…. With an empty status file, apt also
// downloads the dependencies that this machine has.
const unpack = `set -euo pipefail
dir=$1 kernel=$2; shift 2
mkdir -p "$dir/debs/partial"; cd "$dir"
for name in bin sbin lib lib64; do mkdir -p root/usr/$name; ln -s usr/$name root/$name; done
apt-get install --download-only --yes --quiet --no-install-recommends -o Debug::NoLocking=true \
	-o Dir::State::status=/dev/null -o Dir::Cache="$dir/debs" -o Dir::Cache::archives="$dir/debs" "$@"
for deb in debs/*.deb; do
	dpkg-deb --fsys-tarfile "$deb" | tar -xC root --keep-directory-symlink \
		--exclude=./usr/share/doc --exclude=./usr/share/man --exclude=./usr/share/locale
done
ln -s mawk root/usr/bin/awk
apt-get download --quiet "$(apt-cache depends "$kernel" | sed -n 's/^ *Depends: //p')"
dpkg-deb --extract linux-image-*.deb linux
mv linux/boot/vmlinuz-* kernel
mkdir root/modules # for a network inside the guest
for name in veth llc stp bridge; do find linux -name "$name.ko*" -exec mv {} root/modules ';'; done
rm -r debs linux linux-image-*.deb
`

// command runs a program of this machine. Its output is part of the error.
func command(program string, args ...string) error {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return nil
}
