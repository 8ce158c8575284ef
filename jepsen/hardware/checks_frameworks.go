package main

import (
	"embed"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// project contains the directory in which rc runs.
//
//go:embed scripts
var project embed.FS

// needPackage returns the path of Python and the version of a package. It skips the check unless jobs
// can import that package.
func (t *trial) needPackage(name string) (python, version string) {
	python, err := exec.LookPath(t.python)
	if err == nil {
		python, err = filepath.Abs(python)
	}
	if err != nil {
		t.skip("requires Python; see -python")
	}
	j := t.submit(ann, "--gpus 0 --", python, "-c", fmt.Sprintf("from importlib.metadata import version; print(version(%q))", name))
	if j.end().State != "succeeded" {
		t.skip("requires " + name + " in a Python that every account can read; see -python")
	}
	return python, strings.TrimSpace(j.logs())
}

func checkPyTorch(t *trial) string {
	python, version := t.needPackage("torch")
	want := t.value(t.runOutside(python, "train.py"), "digest")
	if got := t.submit(ann, "--sync . --", python, "train.py").succeed().value("digest"); got != want {
		t.Fatalf("the weights have the digest %d with rc, and %d without it", got, want)
	}
	return "PyTorch " + version + " trained the same weights as without rc"
}

func checkPartPyTorch(t *trial) string {
	python, version := t.needPackage("torch")
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil || major*100+minor < 210 {
		t.skip("requires PyTorch 2.10 or later")
	}
	// PyTorch recommends this option whenever it runs out of memory.
	const own = "--env PYTORCH_CUDA_ALLOC_CONF=expandable_segments:True "
	plain := t.submit(ann, onPart+"--sync . --", python, "fill_torch.py")
	withOption := t.submit(ann, onPart+own+"--sync . --", python, "fill_torch.py")
	return fmt.Sprintf("PyTorch %s stopped at its cap, %d MiB below the part's limit, and %d MiB with expandable segments",
		version, t.survive(plain), t.survive(withOption))
}

func checkPartJAX(t *trial) string {
	python, version := t.needPackage("jax")
	if t.value(t.runOutside(python, "fill_jax.py", "platform"), "gpu") == 0 {
		t.skip("requires JAX with CUDA support")
	}
	spare := t.survive(t.submit(ann, onPart+"--sync . --", python, "fill_jax.py"))
	t.survive(t.submit(ann, onPart+"--sync . -- env XLA_CLIENT_MEM_FRACTION=0.1", python, "fill_jax.py"))
	return fmt.Sprintf("JAX %s preallocated its cap, %d MiB below the part's limit", version, spare)
}
