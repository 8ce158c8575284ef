package setupenv

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/text/textfmt"
)

// recipe is what an environment depends on, besides the submitted files.
type recipe struct {
	Text      string            `json:"text"`
	Image     string            `json:"image,omitempty"`
	Python    string            `json:"python,omitempty"` // of the host; see identifyPython
	GPU       string            `json:"gpu,omitempty"`
	CUDA      string            `json:"cuda,omitempty"`
	Compat    bool              `json:"compat,omitempty"`    // see hasCompat
	Variables map[string]string `json:"variables,omitempty"` // the sums of their values
	Project   string            `json:"project,omitempty"`
	Packages  string            `json:"packages,omitempty"` // the hash of the list of local packages
}

const nameCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

func (j *job) recipe() recipe {
	r := recipe{Text: j.Text, Image: j.Image, GPU: j.GPU, Project: j.Project, Packages: j.local.sum, Variables: map[string]string{}}
	r.CUDA, r.Compat = j.CUDA, j.CUDA != "" && j.hasCompat()
	if j.Image == "" {
		r.Python = identifyPython(FindPython(os.Getenv("PATH")))
	}
	if version := j.preferredVersion(); version != "" {
		installed, _ := exec.LookPath("python" + version) // installing it ends a fallback
		r.Python += " " + version + " " + identifyPython(installed)
	}
	named := map[string]bool{}
	for _, after := range strings.Split(j.Text, "$")[1:] {
		after = strings.TrimPrefix(after, "{")
		named[strings.TrimSuffix(after, strings.TrimLeft(after, nameCharacters))] = true
	}
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		counts := strings.HasPrefix(name, "PIP_") || strings.HasPrefix(name, "UV_") || named[name] || isBuildVariable(name)
		if hostenv.LeaseDirOf(value) != "" { // such as TMPDIR, which differs in each job
			continue
		}
		if counts && !slices.Contains(j.Secrets, name) {
			r.Variables[name] = sumOf([]byte(value))
		}
	}
	return r
}

// buildVariables change what a compiler makes of a package. A name with _ at its end is a prefix.
const buildVariables = `CC CXX CFLAGS CXXFLAGS CPPFLAGS LDFLAGS CUDA_HOME CUDACXX CUDAARCHS FORCE_CUDA TORCH_CUDA_ARCH_LIST
	PYTORCH_ROCM_ARCH UV_TORCH_BACKEND UV_PYTHON CMAKE_ SKBUILD_ NVCC_ FLASH_ATTENTION_ FLASH_ATTN_ DS_BUILD_`

func isBuildVariable(name string) bool {
	if name == hostenv.MirrorHomeEnv { // a build can link to files in the home, such as uv's Python
		return true
	}
	for known := range strings.FieldsSeq(buildVariables) {
		matchesPrefix := strings.HasSuffix(known, "_") && strings.HasPrefix(name, known)
		if name == known || matchesPrefix {
			return true
		}
	}
	return false
}

// variant identifies the recipes whose builds can share packages. An installer would keep those that it has, also
// after a change of the variables or the index in the text.
func (r recipe) variant() string {
	v := recipe{Image: r.Image, GPU: r.GPU, CUDA: r.CUDA, Compat: r.Compat, Variables: maps.Clone(r.Variables)}
	maps.DeleteFunc(v.Variables, func(name, _ string) bool { return !isBuildVariable(name) && !strings.Contains(name, "_INDEX") })
	setting := regexp.MustCompile(`(?:(\w+)=|(?: -i|-index(?:-url)?|--torch-backend|--config-settings?)[ =]+| -C *)("[^"]*"|'[^']*'|\S+)`)
	for _, m := range setting.FindAllStringSubmatch(r.Text, -1) {
		if m[1] == "" || isBuildVariable(m[1]) || strings.Contains(m[1], "_INDEX") {
			v.Text += m[0] + os.Expand(m[2], func(name string) string { return r.Variables[name] })
		}
	}
	return v.key()
}

func sumOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// key is short, because it is in the first line of each script of the environment.
func (r recipe) key() string {
	data, _ := json.Marshal(r) // it has only texts
	return sumOf(data)[:16]
}

// built is the record of a build that has succeeded.
type built struct {
	recipe
	Submit   string    `json:"submit"` // see submitID
	At       time.Time `json:"at"`
	Virtual  bool      `json:"virtual,omitempty"`  // it has a Python
	Version  string    `json:"version,omitempty"`  // see wantedVersion
	Indexes  string    `json:"indexes,omitempty"`  // see indexesIn
	UV       bool      `json:"uv,omitempty"`       // the host provides uv
	Fallback bool      `json:"fallback,omitempty"` // it lacks the preferredVersion
	Replaced bool      `json:"replaced,omitempty"` // its PyTorch is from installTorch
	// KeepsTorch is set if an optional replacement of PyTorch has failed. Incremental builds repeat it
	// only for another version.
	KeepsTorch bool      `json:"keeps_torch,omitempty"`
	Inputs     []input   `json:"inputs,omitempty"`
	Products   []product `json:"products,omitempty"`

	Local localRecord `json:"local,omitzero"`

	name string // in the store
}

// builds returns the records of the environments whose names begin with a prefix, the newest first.
func (s *Store) builds(prefix string) (all []*built) {
	for _, e := range s.list(".") {
		b := &built{name: e.Name()}
		if e.IsDir() && strings.HasPrefix(b.name, prefix) && s.readJSON(path.Join(b.name, builtFile), b) == nil {
			all = append(all, b)
		}
	}
	slices.SortFunc(all, func(a, b *built) int { return b.At.Compare(a.At) })
	return all
}

// hasPython reports whether the interpreter of the environment, if any, still exists. Behind a
// launcher such as pyenv's, it can go without a change of the recipe.
func (b *built) hasPython(store string) bool {
	_, err := os.Stat(filepath.Join(store, b.name, envDir, "bin", "python"))
	return !b.Virtual || err == nil
}

// maxNamed limits the files and variables that a reason names.
const maxNamed = 3

func someOf(names []string) string {
	if more := len(names) - maxNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), more)
	}
	return strings.Join(names, ", ")
}

// why returns the reason for a build, and advice or "".
func (j *job) why() (reason, advice string) {
	if j.Rebuild {
		return "requested with --rebuild", ""
	}
	if j.damage != nil {
		return j.damage.Error() + " in the cached environment", ""
	}
	if same := j.store.builds(j.want.key()); len(same) > 0 {
		return j.whyFiles(same)
	}
	all := j.store.builds("")
	at := slices.IndexFunc(all, func(b *built) bool { return b.Text == j.Text && b.Project == j.Project })
	if at < 0 {
		return "not cached on this host", ""
	}
	switch last := all[at]; {
	case last.Image != j.want.Image:
		return "the image changed", ""
	// Check this before Python: a setup without commands selects a Python only if there are local
	// packages, so adding or removing them also changes Python.
	case last.Packages != j.want.Packages:
		return "the local packages changed", ""
	case last.Python != j.want.Python:
		return "the host's Python changed", ""
	case last.GPU != j.want.GPU:
		return "the GPU architecture is " + cmp.Or(j.want.GPU, "none") + ", previously " + cmp.Or(last.GPU, "none"), ""
	case last.CUDA == "" && j.want.CUDA != "":
		return "it was not built for CUDA " + j.want.CUDA, ""
	case last.CUDA != j.want.CUDA, last.Compat != j.want.Compat:
		return "the GPU driver changed", ""
	default:
		both := maps.Clone(j.want.Variables)
		maps.Copy(both, last.Variables)
		maps.DeleteFunc(both, func(name, _ string) bool { return last.Variables[name] == j.want.Variables[name] })
		return "changed: $" + strings.ReplaceAll(someOf(slices.Sorted(maps.Keys(both))), ", ", ", $"), ""
	}
}

// whyFiles is why for the build with the same recipe that comes nearest.
func (j *job) whyFiles(builds []*built) (reason, advice string) {
	changed := j.files.changedSince(builds[0])
	for _, b := range builds[1:] {
		if other := j.files.changedSince(b); len(other) < len(changed) {
			changed = other
		}
	}
	if len(changed) == 0 && builds[0].Local.Provisional {
		return "the cached environment lacks some local packages", ""
	}
	if len(changed) == 0 && builds[0].hasPython(j.Store) {
		return "the cached environment lacks uv", ""
	}
	if len(changed) == 0 {
		return "its Python interpreter no longer exists", ""
	}
	isCode := func(name string) bool { return path.Ext(name) == ".py" && path.Base(name) != "setup.py" }
	if slices.ContainsFunc(changed, isCode) && j.local.editables() == "" && !regexp.MustCompile(`\s(-e|--editable|sync)\b`).MatchString(j.Text) {
		advice = "setup reads your code, so every edit triggers a rebuild; use an editable install: pip install -e ."
	}
	for i, name := range changed {
		changed[i] = textfmt.Line(name)
	}
	return "changed: " + someOf(changed), advice
}
