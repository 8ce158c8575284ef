package doctor

import (
	"path/filepath"
	"testing"

	"rcd/internal/testing/exe"
)

func TestMissingVenvPackageIsNamed(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if err := exe.Write(filepath.Join(dir, "python3"), "#!/bin/sh\n"+`echo '{"version": "3.12", "venv": true, "headers": true}'`); err != nil {
		t.Fatal(err)
	}
	const want = "apt install python3.12-venv g++"
	if line := new(host).python(t.Context()); line.Status != Warning || line.Fix != want { // rcd init prints warnings
		t.Errorf("%+v, want a warning with the fix %q", line, want)
	}
}

func TestAPythonThatCannotCompileIsNamed(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	for _, c := range []struct{ program, headers, want string }{
		{"python3", "false", "apt install python3-dev g++"}, {"python3", "true", "apt install g++"}, {"g++", "", ""},
	} {
		script := `#!/bin/sh` + "\n" + `echo '{"venv": true, "ensurepip": true, "headers": ` + c.headers + `}'`
		if err := exe.Write(filepath.Join(dir, c.program), script); err != nil {
			t.Fatal(err)
		}
		if line := new(host).python(t.Context()); line.Fix != c.want {
			t.Errorf("%+v, want the fix %q", line, c.want)
		}
	}
}
