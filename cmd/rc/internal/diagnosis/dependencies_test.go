package diagnosis

import (
	"strings"
	"testing"
)

func TestAMissingModuleIsTracedToItsGroupOrExtra(t *testing.T) {
	m := machine{files: []string{".rc.yaml"}, texts: map[string]string{
		"pyproject.toml": `
			[project.optional-dependencies]
			viz = ["opencv-python>=4", "PyYAML"]
			[dependency-groups]
			dev = ["pytest", "six", {include-group = "train"}]
			train = ["Six==1.17; os_name == 'posix'", "pytorch-lightning[extra]", "cupy-cuda12x", "pyarrow"]
			[tool.poetry.group.eval.dependencies]
			scikit-learn = "*"`,
		"pylock.toml":       "",
		"pylock.multi.toml": `dependency-groups = ["train"]`,
	}}
	for _, c := range []struct{ setup, module, want string }{
		{"uv sync", "six", `group "train", which the setup does not install, so edit setup in .rc.yaml: add --group train to uv sync`},
		{"uv sync", "pytorch_lightning", "--group train"},
		{"uv sync", "cupy", "--group train"},
		{"uv sync", "cv2", "add --extra viz to uv sync"},
		{"uv sync", "arrow", "uv add arrow"},
		{"uv sync --no-dev", "pytest", "remove --no-dev"},
		{"uv sync --group training", "six", "add --group train to"},
		{"uv sync --group train", "six", "uv add six"},
		{"uv pip install -e '.[gpu,viz]'", "yaml", "-r pylock.toml"},
		{"uv pip install -e .", "six", "&& uv pip install --group train"},
		{"uv pip install -e .", "yaml", "&& uv pip install -r pyproject.toml --extra viz"},
		{"pip install -e .", "six", "&& pip install 'pip>=25.1' && pip install --group train"},
		{"pip install -e .", "yaml", "&& pip install -e '.[viz]'"},
		{"uvx poetry install", "sklearn", "add --with eval to poetry install"},
		{"uv pip install -r pylock.toml --group train", "six", "&& uv pip install --group train"},
		{"uv pip install -r pylock.multi.toml", "six", "&& uv pip install -r pylock.multi.toml --group train"},
		{"uv pip install -r pylock.toml", "idna", "add idna to your dependencies, and regenerate pylock.toml"},
		{"# none", "idna", "uv pip install -r pylock.toml"},
	} {
		f := failed("python train.py", "ModuleNotFoundError: No module named '"+c.module+"'")
		f.Job.Setup = c.setup
		if got := m.diagnose(f).Advice.String(); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// The errors are those of uv 0.14 and pip 26.3.
func TestAFailedSetupIsTracedToItsFileAndLine(t *testing.T) {
	m := machine{files: []string{".rc.yaml"}, texts: map[string]string{
		"requirements.txt": "# six @ file:///build/six/work\nidna\nsix @ file:///build/six/work\n-r more/deps.txt\n",
		"more/deps.txt":    "-r ../requirements.txt\n-e /home/ann/lib\ntorch[x] @ file:///w/torch-2%2Bcpu.whl#sha256=00\n",
		"environment.yml":  "dependencies:\n  - pip:\n    - six @ file:///C:/b/six/work\n",
	}}
	const list = "uv pip install -r requirements.txt"
	for _, c := range []struct{ setup, log, want string }{
		{list, "error: Distribution not found at: file:///build/six/work", `line 3 of requirements.txt installs from a path that the host lacks: "six @ file:///build/six/work"`},
		{list, "error: Distribution not found at: file:///build/six/work", "2 more lines with an absolute path. In a conda"},
		{list, "ERROR: Could not install packages due to an OSError: [Errno 2] No such file or directory: '/w/torch-2+cpu.whl'", "line 3 of more/deps.txt"},
		{list, "ERROR: /home/ann/lib is not a valid editable requirement.", "line 2 of more/deps.txt"},
		{"conda env create -f environment.yml", "OSError: [Errno 2] No such file or directory: '/C:/b/six/work'", "line 3 of environment.yml"},
		{list, "Processing /home/ann/lib\nsh: /home/ann/library: not found", "edit setup"},
		{"uv pip install -r pylock.toml", "error: Package `x` can't be installed because it doesn't have a source distribution or wheel for the current platform", "pylock.toml does not cover"},
	} {
		f := failed("python train.py", c.log)
		f.Job.Setup, f.Job.SetupFailed = c.setup, true
		if got := m.diagnose(f).Advice.String(); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
