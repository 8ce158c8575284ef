package setupenv

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/jobenv/packagelist"
)

// A PyTorch that is too new for the driver only warns, and most programs then compute on the CPU. So
// a build that ends with one is repeated with the same versions from PyTorch's index, or fails. No
// other build contacts that index. Only major versions count: a driver for CUDA 12.2 runs 12.8.

// torchPackages are published for each CUDA version, and must agree on it.
var torchPackages = []string{"torch", "torchvision", "torchaudio", "torchcodec", "xformers"}

const (
	// otherFrameworks matches packages through which a job may use its GPU without PyTorch.
	otherFrameworks = `^(jax-cuda.*|tensorflow(-gpu)?|tf-nightly|cupy.*|onnxruntime-gpu|paddlepaddle-gpu|mxnet-cu.*|mlx-cuda.*|tensorrt.*|` +
		`numba-cuda|pycuda|warp-lang|taichi|cudf.*|cuml.*|faiss-gpu.*|xgboost|catboost|ctranslate2|llama-cpp-python)$`
	// sourceChoice matches a line that chooses an index, or a build of PyTorch by pinning its libraries.
	sourceChoice = `(?im)index[-_]url|no[-_]index|find[-_]links|torch[-_]backend|(--|uv[._]|\[\[)(default[-_])?index\b|` +
		`\[\[tool\.\w+\.source|nvidia-[\w-]+-cu\d|(pip[^;&|\n]* |^\s*)(?-i:-[if])`
	// notAChoice matches comments, line continuations, and settings that name the default index.
	notAChoice = `(?im)(^|\s)#.*|\\\r?\n|\S*(index[-_]url|-i)[ ="']+https://pypi\.org/simple/?`
)

func majorOf(version string) int {
	text, _, _ := strings.Cut(version, ".")
	major, _ := strconv.Atoi(text) // 0 if unknown
	return major
}

// hasCompat reports whether the job may load CUDA's forward compatibility package, which replaces
// the driver's library. A script can add an installed package to LD_LIBRARY_PATH by itself.
func (p Plan) hasCompat() bool {
	installed, _ := filepath.Glob(fmt.Sprintf("/usr/local/cuda-%d*/compat", majorOf(p.CUDA)+1)) // the pattern is valid
	for _, dir := range append(installed, filepath.SplitList(os.Getenv("LD_LIBRARY_PATH"))...) {
		libraries, _ := filepath.Glob(filepath.Join(dir, "libcuda.so.*"))
		for _, library := range libraries {
			isNewer := p.Driver != "" && majorOf(strings.TrimPrefix(filepath.Base(library), "libcuda.so.")) > majorOf(p.Driver)
			// The package has the link libcuda.so.1, and a file whose name ends with its version.
			cannotCompare := len(libraries) == 1 || p.Driver == ""
			if isNewer || (cannotCompare && strings.Contains(dir, "compat")) {
				return true
			}
		}
	}
	return false
}

// torchCUDA returns the newest major CUDA version that a PyTorch in env is built for, or 0.
func torchCUDA(env string) (major int) {
	for _, dir := range sitePackages(env) {
		text, _ := os.ReadFile(filepath.Join(dir, "torch/version.py")) // most environments have none
		if m := regexp.MustCompile(`(?m)^cuda\b.*= *['"](\d+)`).FindSubmatch(text); m != nil {
			major = max(major, majorOf(string(m[1])))
		}
	}
	return major
}

// torchMismatch is the error of a build whose PyTorch is too new for the driver.
type torchMismatch struct {
	*failure
	installed   map[string]distribution
	cuda        int   // see torchCUDA
	replaceable bool  // nobody has chosen this build, or where it comes from
	optional    bool  // the job may use its GPU through another framework, so it must not fail
	setupErr    error // nil if the setup succeeded
}

func (m *torchMismatch) Unwrap() error { return m.failure }

// checkTorch returns a *torchMismatch if the environment's PyTorch is too new for the driver.
func (w *builder) checkTorch(env string, inputs []input) error {
	if w.CUDA == "" || w.Image != "" || w.want.Compat || exists(filepath.Join(env, "cuda-compat")) { // conda's package
		return nil
	}
	installed := installedIn(env)
	if w.base != nil && (w.base.Replaced || w.base.KeepsTorch) {
		before := installedIn(filepath.Join(w.Store, w.base.name, envDir))
		changed := slices.ContainsFunc(torchPackages, func(name string) bool { return installed[name] != before[name] })
		if w.base.Replaced && (changed || w.choosesSource(inputs)) {
			return errors.New("the clone may mix builds of PyTorch") // so the build starts again, from an empty environment
		}
		w.record.KeepsTorch = w.base.KeepsTorch && !changed
	}
	cuda := torchCUDA(env)
	if cuda <= majorOf(w.CUDA) {
		return nil
	}
	isChosen := func(name string) bool { return !installed[name].isPublished() }
	m := &torchMismatch{installed: installed, cuda: cuda}
	m.replaceable = installed["torch"].version != "" && !slices.ContainsFunc(torchPackages, isChosen) && !w.choosesSource(inputs)
	m.optional = slices.ContainsFunc(slices.Collect(maps.Keys(installed)), regexp.MustCompile(otherFrameworks).MatchString)
	if m.optional && (!m.replaceable || w.record.KeepsTorch) {
		if w.record.KeepsTorch {
			w.say("keeping the default PyTorch, which cannot use the GPU, because the environment has another GPU framework; to try again, add --rebuild")
		}
		return nil
	}
	m.failure = w.driverFailure(m, w.torchAdvice(installed, false))
	return m
}

// isPublished reports whether d may be the default build on an index. A missing package counts.
func (d distribution) isPublished() bool {
	return d.origin == fromIndex && d.condaVersion == "" && !strings.Contains(d.version, "+")
}

// choosesSource reports whether the host, the job or its project decides where PyTorch comes from.
func (j *job) choosesSource(inputs []input) bool {
	pip := pipSettings()
	index := strings.TrimPrefix(strings.TrimSuffix(pip["index-url"], "/"), "https://pypi.org/simple")
	if index+pip["extra-index-url"]+pip["find-links"] != "" || isTrue(pip["no-index"]) {
		return true
	}
	if j.replacesEnvironment() || regexp.MustCompile(`\b(uv|pip)[ -]sync\b`).MatchString(j.Text) {
		return true // these would remove another build
	}
	texts := slices.DeleteFunc(os.Environ(), func(pair string) bool { return !strings.HasPrefix(pair, "UV_") })
	for _, file := range uvSettingsFiles(filepath.Join(j.Files, j.startDir())) {
		text, _ := os.ReadFile(file) // most do not exist
		texts = append(texts, string(text))
	}
	for _, in := range inputs {
		if slices.Contains([]string{".txt", ".in", ".toml", ".lock", ".sh", ".conf", ".mk", ""}, path.Ext(string(in.Path))) {
			text, _ := j.files.root.ReadFile(string(in.Path)) // it may be gone
			texts = append(texts, string(text))
		}
	}
	ignored, choice := regexp.MustCompile(notAChoice), regexp.MustCompile(sourceChoice)
	return slices.ContainsFunc(append(texts, j.Text), func(text string) bool { return choice.MatchString(ignored.ReplaceAllString(text, " ")) })
}

// installTorch installs the PyTorch of w.replaced in a build for the driver. The installers that run
// later keep it, because it satisfies their requirements.
func (w *builder) installTorch(env string) error {
	var wanted, others []string
	for name, d := range w.replaced.installed {
		pin := name + "==" + d.version
		switch {
		case slices.Contains(torchPackages, name):
			wanted = append(wanted, pin)
		case d.isPublished() && d.version != "" && !regexp.MustCompile(`^(nvidia-|cuda-|triton$)`).MatchString(name):
			others = append(others, pin)
		}
	}
	slices.Sort(wanted)
	w.record.Replaced = true
	in := w.newInstaller(env)
	if w.Driver != "" {
		in.variables = []string{"UV_CUDA_DRIVER_VERSION=" + w.Driver}
	}
	constraints, err := in.writeList("constraints", others)
	if err != nil {
		return err
	}
	if err := in.provideUV(); err != nil {
		return fmt.Errorf("install uv to get a PyTorch for the NVIDIA driver %s: %w", w.Driver, err)
	}
	err = in.pipInstall(in.log, w.local.withRole(packagelist.Editable), append(wanted, "--torch-backend", "auto", "--constraint", constraints)...)
	cuda := torchCUDA(env) // without a CUDA build, uv takes the one for CPUs
	switch e, _ := errors.AsType[*uvError](err); {
	case isSignal(err):
		return err
	case err != nil && (e == nil || e.temporary):
		return w.driverFailure(w.replaced, "The host could not download another build from download.pytorch.org; ask an operator about its network or driver.")
	case err != nil || cuda == 0 || cuda > majorOf(w.CUDA):
		return w.driverFailure(w.replaced, "PyTorch's index has no build of "+strings.Join(wanted, " ")+" for this driver.\nrc:   "+w.torchAdvice(w.replaced.installed, true))
	}
	return nil
}

func (p Plan) driverFailure(m *torchMismatch, advice string) *failure {
	return &failure{exitWrongPackage, fmt.Sprintf("torch %s is built for CUDA %d, but this host's NVIDIA driver %s supports only CUDA %s\n"+
		"rc:   %s\nrc:   To use a host with a newer driver, add: --select 'cuda>=%[2]d'\nrc:   To run without a GPU, add: --gpus 0",
		m.installed["torch"].version, m.cuda, cmp.Or(p.Driver, "version"), p.CUDA, advice)}
}

// torchAdvice says how the project can choose a build for the driver, of the installed version or an older one.
func (p Plan) torchAdvice(installed map[string]distribution, older bool) string {
	backend := cmp.Or(map[int]string{11: "cu118", 12: "cu126"}[majorOf(p.CUDA)], fmt.Sprintf("cu%d0", majorOf(p.CUDA)))
	if backend == "cu126" && majorOf(p.GPU) >= 10 {
		backend = "cu128" // the first with kernels for Blackwell
	}
	index := "https://download.pytorch.org/whl/" + backend
	var pins, sources string
	for _, name := range torchPackages {
		if version, _, _ := strings.Cut(installed[name].version, "+"); version != "" {
			pin := name + "==" + version + "+" + backend
			if older {
				pin = "'" + name + "<" + version + "'"
			}
			pins += " " + pin
			sources += "\n" + name + ` = { index = "pytorch-` + backend + `", marker = "sys_platform == 'linux'" }`
		}
	}
	const addLine = "To get a build for this driver, add this line at the end of setup:\nrc:   "
	switch {
	case strings.Contains(p.Text, "uv sync"): // uv run would undo a line in the setup
		return "To get a build for this driver, list these packages as dependencies in pyproject.toml, add this, and run uv lock:\n" +
			"[tool.uv.sources]" + sources + fmt.Sprintf("\n[[tool.uv.index]]\nname = \"pytorch-%s\"\nurl = %q\nexplicit = true", backend, index)
	case callsUV(p.Text):
		return addLine + "uv pip install --torch-backend " + backend + pins
	}
	return addLine + "pip install --index-url " + index + pins
}
