package install

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/buildinfo"
	"debug/macho"
	"debug/pe"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// otherSystems are those whose programs the tests do not run. The code for macOS is the same on amd64.
var otherSystems = []string{"linux/arm64", "darwin/arm64", "windows/amd64"}

// contents returns the files of an archive by their path in its directory.
func contents(t *testing.T, archive string) map[string][]byte {
	t.Helper()
	data, err := os.ReadFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	dir := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(archive), ".zip"), ".tar.gz") + "/"
	files := map[string][]byte{}
	add := func(name string, mode fs.FileMode, r io.Reader) {
		if mode.IsDir() {
			return
		}
		text, err := io.ReadAll(r)
		below, found := strings.CutPrefix(name, dir)
		program := strings.HasPrefix(below, "bin/")
		if err != nil || !found || program != (mode&0o111 != 0) {
			t.Errorf("%s in %s has mode %v: %v", name, filepath.Base(archive), mode, err)
		}
		files[below] = text
	}
	if strings.HasSuffix(archive, ".zip") {
		z, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range z.File {
			r, err := f.Open()
			if err != nil {
				t.Fatal(err)
			}
			add(f.Name, f.Mode(), r)
		}
		return files
	}
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		add(h.Name, h.FileInfo().Mode(), r)
	}
}

// The programs for other systems cannot run here. The test checks all that these systems require to start them.
func TestArchivesForOtherSystemsAreComplete(t *testing.T) {
	needsLong(t)
	dir := t.TempDir()
	if err := release(dir, otherSystems...); err != nil {
		t.Fatal(err)
	}
	checksums := sums(t, dir)
	for _, platform := range []string{"manylinux2014_aarch64", "macosx_12_0_arm64", "win_amd64"} {
		wheelFor(t, dir, platform)
	}
	for _, system := range otherSystems {
		goos, goarch, _ := strings.Cut(system, "/")
		programs, ending, exe := []string{"rc", "rc-mcp"}, ".tar.gz", ""
		switch goos {
		case "linux":
			programs = append(programs, "rcd", "rcd-static")
		case "windows":
			ending, exe = ".zip", ".exe"
		}
		archive := filepath.Join(dir, fmt.Sprintf("rc_%s_%s_%s%s", version, goos, goarch, ending))
		data, err := os.ReadFile(archive)
		if line := fmt.Sprintf("%x  %s\n", sha256.Sum256(data), filepath.Base(archive)); err != nil || !strings.Contains(checksums, line) {
			t.Errorf("SHA256SUMS does not contain %q: %v", line, err)
		}
		files := contents(t, archive)
		for _, name := range []string{"LICENSE", "README.md", "CHANGELOG.md", "SECURITY.md", "docs/reference/install.md", "completion/rc.bash"} {
			if len(files[name]) == 0 {
				t.Errorf("%s has no %s", system, name)
			}
		}
		for _, program := range programs {
			if err := checkProgram(files["bin/"+program+exe], goos, goarch); err != nil {
				t.Errorf("%s for %s: %v", program, system, err)
			}
			delete(files, "bin/"+program+exe)
		}
		for name := range files {
			if strings.HasPrefix(name, "bin/") {
				t.Errorf("%s has %s", system, name)
			}
		}
	}

	const windows = "windows/amd64" // the only archive of another format than that of this machine
	second := t.TempDir()
	if err := release(second, windows); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(sums(t, second)) { // the archive and the wheel
		if !strings.Contains(checksums, line) {
			t.Errorf("two builds for %s differ:\n%s%s", windows, checksums, line)
		}
	}
}

// codeSignature is the load command LC_CODE_SIGNATURE. macOS on arm64 starts no program without it.
const codeSignature = 0x1d

// checkProgram returns an error unless a system can start a program.
func checkProgram(program []byte, goos, goarch string) error {
	info, err := buildinfo.Read(bytes.NewReader(program)) // of any format
	if err != nil {
		return err
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if settings["GOOS"] != goos || settings["GOARCH"] != goarch {
		return fmt.Errorf("it was built with %v", settings)
	}
	switch goos {
	case "darwin":
		f, err := macho.NewFile(bytes.NewReader(program))
		if err != nil {
			return err
		}
		signed := false
		for _, l := range f.Loads {
			signed = signed || f.ByteOrder.Uint32(l.Raw()) == codeSignature
		}
		if goarch == "arm64" && !signed {
			return errors.New("it has no signature")
		}
	case "windows":
		f, err := pe.NewFile(bytes.NewReader(program))
		if err != nil {
			return err
		}
		header, ok := f.OptionalHeader.(*pe.OptionalHeader64)
		if !ok || header.Subsystem != pe.IMAGE_SUBSYSTEM_WINDOWS_CUI {
			return errors.New("it is no program for the console")
		}
	}
	return nil
}
