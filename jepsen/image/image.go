package image

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/agent/container"
	"rcd/internal/testing/testbuild"
)

// Make returns an image that contains only the program /bin/try, see the package of that name, and the
// engine that has it. It skips the test if the host has no container engine.
func Make(t testing.TB) (name string, engine container.Engine) {
	t.Helper()
	engine, err := container.Find(t.Context())
	if err != nil {
		t.Skipf("no container engine: %v", err)
	}
	name = "rc-test-" + strings.ToLower(rand.Text())
	run(t, engine, Layer(t), "import", "--change", "ENV PATH=/bin", "--change", "ENV FROM_IMAGE=yes", "-", name)
	t.Cleanup(func() { run(t, engine, nil, "rmi", "--force", name) })
	return name, engine
}

// Layer returns a tar archive with the files of the image.
func Layer(t testing.TB) []byte {
	t.Helper()
	program := filepath.Join(t.TempDir(), "try")
	if err := testbuild.Program(program, "rcd/jepsen/image/try", "-ldflags", "-s -w"); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for _, dir := range []string{"bin/", "tmp/"} {
		err = w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: dir, Mode: 0o1777})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err = w.WriteHeader(&tar.Header{Name: "bin/try", Mode: 0o755, Size: int64(len(data))}); err == nil {
		_, err = w.Write(data)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return layer.Bytes()
}

// Containers returns the containers, running or not, whose names contain a text.
func Containers(t testing.TB, engine container.Engine, text string) []string {
	t.Helper()
	return strings.Fields(run(t, engine, nil, "ps", "--all", "--format", "{{.Names}}", "--filter", "name="+text))
}

func run(t testing.TB, engine container.Engine, input []byte, args ...string) string {
	t.Helper()
	cmd := exec.Command(engine.Program, args...)
	cmd.Stdin = bytes.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s %s: %v\n%s", engine.Name(), strings.Join(args, " "), err, out)
	}
	return string(out)
}
