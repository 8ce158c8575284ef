package main

import (
	"archive/zip"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// wheelName is the name of the client for pip, as it stands in file names. On PyPI, rc and rc-client are
// other projects.
const wheelName = "rc_gpu_client"

// wheelPlatforms contains the platform tags by system. rc is linked statically, so it needs no C library.
// The version of macOS is the oldest that Go supports.
var wheelPlatforms = map[string][]string{
	"linux/amd64":   {"manylinux2014_x86_64", "musllinux_1_1_x86_64"},
	"linux/arm64":   {"manylinux2014_aarch64", "musllinux_1_1_aarch64"},
	"darwin/amd64":  {"macosx_12_0_x86_64"},
	"darwin/arm64":  {"macosx_12_0_arm64"},
	"windows/amd64": {"win_amd64"},
	"windows/arm64": {"win_arm64"},
}

// wheelMetadata has the version as its parameter. PyPI rejects the upload of a project with this classifier.
const wheelMetadata = `Metadata-Version: 2.1
Name: rc-gpu-client
Version: %s
Summary: The command rc, which runs jobs on the GPUs of a cluster
License: Apache-2.0
Classifier: Private :: Do Not Upload

Get a join code from the administrator of your cluster, and run: rc login CODE
`

var (
	releaseVersion = regexp.MustCompile(`^([0-9.]+)(?:-(alpha|beta|rc)\.?([0-9]+)|([-+])(.+))?$`)
	separators     = regexp.MustCompile(`[.-]+`)
)

// pythonVersion returns a version of scripts/release in the form of PEP 440. One with a hyphen stays below its release.
func pythonVersion(version string) string {
	m := releaseVersion.FindStringSubmatch(version)
	if m == nil {
		return version
	}
	number, phase, count, sign, label := m[1], m[2], m[3], m[4], m[5]
	label = strings.Trim(separators.ReplaceAllString(strings.ToLower(label), "."), ".")
	switch {
	case phase != "":
		return number + map[string]string{"alpha": "a", "beta": "b", "rc": "rc"}[phase] + count
	case sign == "-":
		return number + ".dev0+" + label
	}
	return number + sign + label
}

// wheelBase returns the beginning of the file name of each wheel for a version of scripts/release.
func wheelBase(version string) string {
	return wheelName + "-" + pythonVersion(version)
}

// writeWheel writes the client in an unpacked release to a wheel in the directory dist. For a system that pip does
// not know, it writes nothing.
func writeWheel(release, dist, version, system string, at time.Time) error {
	platforms := wheelPlatforms[system]
	if platforms == nil {
		return nil
	}
	base := wheelBase(version)
	out, err := os.Create(filepath.Join(dist, fmt.Sprintf("%s-py3-none-%s.whl", base, strings.Join(platforms, "."))))
	if err != nil {
		return err
	}
	w := &wheel{zip: zip.NewWriter(out), at: at}
	ending := ""
	if strings.HasPrefix(system, "windows/") {
		ending = ".exe"
	}
	for _, program := range []string{"rc" + ending, "rc-mcp" + ending} {
		w.addFile(base+".data/scripts/"+program, 0o755, filepath.Join(release, "bin", program))
	}
	info := base + ".dist-info/"
	description := "Wheel-Version: 1.0\nGenerator: scripts/release\nRoot-Is-Purelib: false\n"
	for _, platform := range platforms {
		description += "Tag: py3-none-" + platform + "\n"
	}
	w.addFile(info+"LICENSE", 0o644, filepath.Join(release, "LICENSE"))
	w.add(info+"METADATA", 0o644, fmt.Appendf(nil, wheelMetadata, pythonVersion(version)))
	w.add(info+"WHEEL", 0o644, []byte(description))
	w.add(info+"RECORD", 0o644, []byte(w.record+info+"RECORD,,\n"))
	return errors.Join(w.err, w.zip.Close(), out.Close())
}

// wheel is a wheel that is being written.
type wheel struct {
	zip    *zip.Writer
	at     time.Time
	record string // the lines of RECORD for the files so far
	err    error  // the first one
}

func (w *wheel) addFile(name string, mode fs.FileMode, file string) {
	contents, err := os.ReadFile(file)
	w.err = cmp.Or(w.err, err)
	w.add(name, mode, contents)
}

func (w *wheel) add(name string, mode fs.FileMode, contents []byte) {
	sum := sha256.Sum256(contents)
	w.record += fmt.Sprintf("%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(contents))
	w.err = cmp.Or(w.err, addToZip(w.zip, name, mode, contents, w.at))
}
