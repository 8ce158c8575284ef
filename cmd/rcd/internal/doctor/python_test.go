package doctor

import (
	"path/filepath"
	"testing"

	"rcd/internal/exe"
)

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
