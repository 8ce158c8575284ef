package setupenv

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func onCUDA12(setup string) Plan { return Plan{Text: setup, CUDA: "12.2", Driver: "535.104.05"} }

func TestAJobGetsItsPyTorchInABuildForTheDriver(t *testing.T) {
	for name, c := range map[string]struct{ setup, list, want string }{
		"pip":                    {"pip install torchvision six", "", "six=2 torch=2+cu128 torchvision=1+cu128 "},
		"uv":                     {"uv pip install torch", "", "torch=2+cu128 "},
		"local version":          {"true", "install torch==1\n", "torch=1+cu128 "},
		"setup's pin":            {"pip install torch==1", "install torch==2\n", "torch=1+cu128 "},
		"kept version":           {"pip install torch", "keep torch==1\n", "torch=1+cu128 "},
		"with another framework": {"pip install torch cupy", "", "cupy=1 torch=2+cu128 "},
		"a setup that checks":    {"pip install torch; read has <$RC_ENV/has/torch || :; [ $has = torch=2+cu128 ]", "", "torch=2+cu128 "},
		"the default index":      {": --index-url https://pypi.org/simple; pip install torch", "", "torch=2+cu128 "},
		"commented out":          {"pip install torch # --index-url x", "", "torch=2+cu128 "},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPythonHost(t)
			h.want(h.command(onCUDA12(c.setup), withList(c.list), showPackages), c.want, "building again")
			h.wantCached(onCUDA12(c.setup), withList(c.list), "")
		})
	}
}

func TestAJobWhosePyTorchCannotUseTheDriverDoesNotStart(t *testing.T) {
	const ownChoice = "torch==2+cu126"
	for name, c := range map[string]struct{ setup, file, variable, want string }{
		"offline":                {variable: "FAKE_TORCH=offline", want: "could not download"},
		"only a CPU build":       {variable: "FAKE_TORCH=None", want: "'torch<2'"},
		"pip's index":            {variable: "PIP_INDEX_URL=http://index.invalid", want: ownChoice},
		"uv's index":             {variable: "UV_INDEX=http://index.invalid", want: ownChoice},
		"own backend":            {variable: "UV_TORCH_BACKEND=cu130", want: ownChoice},
		"index in setup":         {setup: "pip install -i x torch", want: ownChoice},
		"index on a second line": {setup: "pip install torch \\\n -i x", want: ownChoice},
		"index after a fragment": {file: "x#egg=y --index-url x", want: ownChoice},
		"source of Poetry":       {file: "[[tool.poetry.source]]", want: ownChoice},
		"index in a list":        {file: "--extra-index-url x", want: ownChoice},
		"pinned libraries":       {file: "nvidia-cudnn-cu13==9", want: ownChoice},
		"own build":              {setup: "pip install torch; " + record("torch.dist-info", "torch", "2+cu130"), want: ownChoice},
		"lock file":              {setup: "pip install torch; : uv sync", want: "[tool.uv.sources]"},
	} {
		t.Run(name, func(t *testing.T) {
			p := onCUDA12(cmp.Or(c.setup, "cat r.txt; pip install torch"))
			out, err := newPythonHost(t).command(p, submitted{"r.txt": c.file}, "echo started", cmp.Or(c.variable, "A=1")).CombinedOutput()
			has := func(text string) bool { return strings.Contains(string(out), text) }
			if err == nil || has("started") || !has(c.want) || !has(p.Driver) || !has("cuda>=13") {
				t.Errorf("got %v, want a failure with the driver and %q:\n%s", err, c.want, out)
			}
			if c.want == ownChoice && has("building again") {
				t.Errorf("the build did not keep the chosen source:\n%s", out)
			}
		})
	}
}

func TestTheDefaultPyTorchStaysUnlessItKeepsTheJobFromItsGPU(t *testing.T) {
	const setup = "pip install torch"
	for name, c := range map[string]struct {
		plan Plan
		want string
	}{
		"no GPU":          {Plan{Text: setup}, "torch=2 "},
		"new driver":      {Plan{Text: setup, CUDA: "13.0"}, "torch=2 "},
		"image":           {Plan{Text: setup, CUDA: "12.2", Image: "sha256:1"}, "torch=2 "},
		"other framework": {onCUDA12(setup + " cupy"), "cupy=1 torch=2 "},
		"no PyTorch":      {onCUDA12("pip install six"), "six=2 "},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPythonHost(t)
			h.want(h.command(c.plan, nil, showPackages, "FAKE_TORCH=offline"), c.want, "built")
		})
	}
}

func TestAFailedSetupKeepsItsExitCodeIfPyTorchCannotBeReplaced(t *testing.T) {
	cmd := newPythonHost(t).command(onCUDA12("pip install torch; exit 7"), nil, "echo started", "FAKE_TORCH=offline")
	if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 7 || !strings.Contains(string(out), "could not download") {
		t.Errorf("exit code %d, want 7 and both errors:\n%s", cmd.ProcessState.ExitCode(), out)
	}
}

func TestACloneDoesNotRepeatAFailedOptionalReplacement(t *testing.T) {
	h := newPythonHost(t)
	p := onCUDA12("pip install $(cat list)")
	p.Project = "p"
	h.want(h.command(p, submitted{"list": "torch cupy"}, showPackages, "FAKE_TORCH=offline"), "cupy=1 torch=2 ", "--rebuild")
	h.want(h.command(p, submitted{"list": "torch cupy six"}, showPackages), "cupy=1 six=2 torch=2 ", "--rebuild")
	h.want(h.command(p, submitted{"list": "torch==1 cupy six"}, showPackages), "cupy=1 six=2 torch=1+cu128 ", "building again")
}

func TestACloneDoesNotMixBuildsOfPyTorch(t *testing.T) {
	h := newPythonHost(t)
	p := onCUDA12("pip install $(cat list)")
	p.Project = "p"
	h.want(h.command(p, submitted{"list": "torch"}, showPackages), "torch=2+cu128 ", "building again")
	h.want(h.command(p, submitted{"list": "torch six"}, showPackages, "FAKE_TORCH=offline"), "six=2 torch=2+cu128 ", "clone")
	h.want(h.command(p, submitted{"list": "torchvision"}, showPackages), "torch=2+cu128 torchvision=1+cu128 ", "building again")
}

func TestAnEnvironmentIsNotReusedWithAnotherDriver(t *testing.T) {
	for _, library := range []string{"compat/libcuda.so.1", "lib/libcuda.so.580.65.06"} {
		h := newPythonHost(t)
		library = filepath.Join(h.dir, library)
		must(t, os.Mkdir(filepath.Dir(library), 0o755))
		must(t, os.WriteFile(library, nil, 0o644))
		p := onCUDA12("pip install torch")
		p.Project = "p"
		h.want(h.command(p, nil, showPackages, "LD_LIBRARY_PATH="+filepath.Dir(library)), "torch=2 ", "built")
		h.want(h.command(p, nil, showPackages), "torch=2+cu128 ", "driver changed")
		p.CUDA = "13.0"
		h.want(h.command(p, nil, showPackages), "torch=2 ", "driver changed")
	}
}
