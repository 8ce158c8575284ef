package setupenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/jobenv/torchalloc"
)

func TestThePyTorchOfAnEnvironmentReadsTheOptionsOfTheJob(t *testing.T) {
	const name = "PYTORCH_CUDA_ALLOC_CONF"
	before := os.Environ()
	t.Cleanup(func() { // activate changes the environment of this process
		os.Clearenv()
		for _, entry := range before {
			name, value, _ := strings.Cut(entry, "=")
			_ = os.Setenv(name, value)
		}
	})
	for version, want := range map[string]string{"2.9.1+cu128": "a:1", "2.10.0": "a:1,cap"} {
		os.Clearenv()
		t.Setenv(torchalloc.MovedEnv, name+"=a:1")
		t.Setenv(torchalloc.Env, "a:1,cap")
		var j job
		j.Store = t.TempDir()
		record := filepath.Join(j.Store, envDir, "lib/python3.12/site-packages/torch-"+version+".dist-info")
		if err := os.MkdirAll(record, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(record, "METADATA"), []byte("Name: torch\nVersion: "+version+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := j.activate(); err != nil || os.Getenv(name) != want {
			t.Errorf("with PyTorch %s: %q, %v; want %q", version, os.Getenv(name), err, want)
		}
	}
}
