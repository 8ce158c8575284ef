package e2e

import (
	"archive/zip"
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/agent/container"
	"rcd/docs"
)

// systemPython has the module venv only with the package python3-venv.
const systemPython = "/usr/bin/python3"

// pythonSection returns the first two code blocks below a heading of the page: a file, and the commands that use it.
func pythonSection(t *testing.T, title string) (file, commands string) {
	t.Helper()
	if out, err := exec.Command(systemPython, "-c", "import ensurepip").CombinedOutput(); err != nil {
		t.Skipf("python3-venv is not installed: %v: %s", err, out)
	}
	_, section, _ := strings.Cut(page(t, "docs/run/python.md"), "\n## "+title+"\n")
	blocks := docs.Blocks(section)
	if len(blocks) < 2 {
		t.Fatalf("the section %q has %d code blocks, want 2", title, len(blocks))
	}
	return blocks[0].Text, blocks[1].Text
}

// filesIn writes files into a directory, and returns the directory.
func filesIn(t *testing.T, dir string, files map[string]string) string {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// writeWheel writes a version of the package greeting, whose module has that version in VERSION.
func writeWheel(t *testing.T, dir, version string) {
	t.Helper()
	info := "greeting-" + version + ".dist-info/"
	var data bytes.Buffer
	archive := zip.NewWriter(&data)
	for name, text := range map[string]string{
		"greeting.py":     fmt.Sprintf("VERSION = %q\n", version),
		info + "METADATA": "Metadata-Version: 2.1\nName: greeting\nVersion: " + version + "\n",
		info + "WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
		info + "RECORD":   "",
	} {
		w, err := archive.Create(name)
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	filesIn(t, dir, map[string]string{"greeting-" + version + "-py3-none-any.whl": data.String()})
}

const printGreeting = "import greeting\nprint(greeting.VERSION)\n"

// shell returns a shell that runs commands of a page in dir, with rc in its PATH and with a token.
func (c *Cluster) shell(t *testing.T, dir, token, commands string) (cmd *exec.Cmd, stdout, stderr *bytes.Buffer) {
	cmd = exec.CommandContext(t.Context(), "sh", "-ec", commands)
	stdout, stderr = new(bytes.Buffer), new(bytes.Buffer)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, stdout, stderr
	cmd.Env = append(c.Env(token), "PATH="+filepath.Dir(bin.RC)+":"+os.Getenv("PATH"))
	return cmd, stdout, stderr
}

// pythonFiles prints a tar archive with the shell and the Python of this machine, and with the directory wheels.
const pythonFiles = `
lib=$(/usr/bin/python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')
libraries=$(ldd /bin/sh /usr/bin/python3 "$lib"/lib-dynload/*.so | grep -o '/[^ ]* (' | cut -d' ' -f1 | sort -u)
mkdir -m 1777 tmp
tar -ch --hard-dereference --ignore-failed-read --exclude='config-3*' --exclude=test \
	wheels tmp /bin/sh /usr/bin/python3 "$lib" /usr/share/python-wheels $libraries`

func TestTheImageOfThePythonPageRunsTheSyncedCode(t *testing.T) {
	dockerfile, commands := pythonSection(t, "Run in a Docker container")
	engine, err := container.Find(t.Context())
	if err != nil {
		t.Skipf("no container engine: %v", err)
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true})
	run := func(dir, commands string) string {
		t.Helper()
		cmd, stdout, stderr := c.shell(t, dir, ClientToken, commands)
		cmd.Env = slices.Concat(engine.Env, cmd.Env)
		if err := cmd.Run(); err != nil {
			t.Fatalf("%s: %v\n%s%s", commands, err, stdout, stderr)
		}
		return stdout.String()
	}
	// Local images replace those of registries.
	base := "rc-test-" + strings.ToLower(rand.Text())
	built := base + "-train"
	t.Cleanup(func() { _ = exec.Command(engine.Program, "rmi", "--force", built, base).Run() }) // a failed test has built neither
	files := t.TempDir()
	if err := os.Mkdir(filepath.Join(files, "wheels"), 0o755); err != nil {
		t.Fatal(err)
	}
	writeWheel(t, filepath.Join(files, "wheels"), "1.0")
	run(files, pythonFiles+" | "+engine.Program+" import --change 'ENV PATH=/usr/bin:/bin PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels' - "+base)

	_, steps, _ := strings.Cut(dockerfile, "\n") // after FROM
	dir := filesIn(t, t.TempDir(), map[string]string{
		"Dockerfile": "FROM " + base + "\n" + steps, "requirements.txt": "greeting==1.0\n", "train.py": printGreeting,
	})
	commands = strings.NewReplacer(
		"docker build", engine.Program+" build --force-rm --network none", "docker push", ":", "--image", "--sync . --pull never --image",
		"registry.example.com/train:1", built,
	).Replace(commands)
	if out := run(dir, commands); !strings.HasSuffix(out, "\n1.0\n") {
		t.Errorf("got %q, want the version of the package at the end", out)
	}
}
