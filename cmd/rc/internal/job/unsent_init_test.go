package job

import (
	"os"
	"testing"

	"rcd/wire"
)

func TestInitIsAdvisedForAProjectWithPackagesAndNoDefaults(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, step := range []struct {
		file string
		want bool
	}{{"train.py", false}, {"requirements.txt", true}, {".rc.yaml", false}} {
		if err := os.WriteFile(step.file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := needsInit(&wire.Job{}); got != step.want {
			t.Errorf("with %s too: %v, want %v", step.file, got, step.want)
		}
		if needsInit(&wire.Job{Image: "torch"}) {
			t.Error("it is advised for a job whose image has the packages")
		}
	}
}
