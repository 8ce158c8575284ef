package facts

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAnInstalledPythonGetsALabel(t *testing.T) {
	top := t.TempDir()
	for _, name := range []string{"usr/bin/python3.12", "usr/bin/python3.12-config", "usr/lib/python3.12/os.py", "pyenv/shims/python3.15"} {
		file := filepath.Join(top, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := Pythons(func() string { return top + "/pyenv/shims:" + top + "/usr/bin" }).Detect(t.Context())
	if want := map[string]string{"python3.12": "true"}; err != nil || !maps.Equal(got[""], want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
