package project

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cli/config"
)

func findPlace(t *testing.T, dir string) *Place {
	t.Helper()
	place, err := FindPlace(dir)
	if err != nil {
		t.Fatal(err)
	}
	return place
}

func TestTheProposedSetupFitsTheFiles(t *testing.T) {
	deactivate(t)
	const (
		project = "[project]\nname = 'a'\ndependencies = ['torch']\n"
		extras  = "[project.optional-dependencies]\ndev = []\ntrain = []\n\"a\\nsetup: b\" = []\n"
		hatch   = "[build-system]\nbuild-backend = 'hatchling.build'\n"
		poetry  = "[build-system]\nbuild-backend = 'poetry.core.masonry.api'\n[tool.poetry]\nname = 'a'\n"
		groups  = "[dependency-groups]\ndev = []\ntrain = [{include-group = 'dev'}]\nviz = []\n"
		pdmLock = "extras = ['train']\ndependency-groups = ['default', 'gpu']\ndefault-groups = ['default']\n"
		script  = "from setuptools import setup\n"
	)
	for name, c := range map[string]struct {
		names, pyproject, script string // the other files are empty
		lock                     string
		want                     string // the end of the set-up
		note                     string
	}{
		"nothing":             {names: "train.c", note: "# setup: "},
		"only code":           {names: "train.py", want: "# uses the packages of the host"},
		"a README":            {names: "train.py README.md", want: "uv pip install jax tqdm", note: "jax[cuda"},
		"an extra in it":      {names: "README.md", pyproject: project, want: "uv pip install -e .", note: "suggests: pip install 'a[extra]'"},
		"an index":            {names: "requirements-gpu.txt", want: "pip install -r requirements-gpu.txt"},
		"a workspace":         {pyproject: "[tool.uv.workspace]", want: "uv sync --all-packages"},
		"pixi":                {names: "pixi.toml", want: "rm -r .pixi"},
		"a list":              {names: "requirements.txt dev-requirements.txt", want: "uv pip install -r requirements.txt", note: "dev-requirements.txt"},
		"a wanted list":       {names: "requirements.txt requirements_train.txt", want: "uv pip install -r requirements.txt -r requirements_train.txt"},
		"a directory":         {names: "requirements/requirements.txt requirements/requirements-s3.txt", want: "uv pip install -r requirements/requirements.txt"},
		"named lists":         {names: "requirements/docs.txt requirements/runtime.txt", want: "uv pip install -r requirements/runtime.txt"},
		"the top is first":    {names: "requirements/requirements.txt requirements.txt", want: "uv pip install -r requirements.txt"},
		"one for jobs":        {names: "requirements-cu12.txt requirements-dev.txt", want: "uv pip install -r requirements-cu12.txt"},
		"no clear list":       {names: "requirements-cu11.txt requirements-cu12.txt docs/requirements.txt", note: "requirements-cu11.txt, requirements-cu12.txt\n"},
		"extras":              {names: "a/b.py train.py tests/c.py", pyproject: project + extras, want: "uv pip install -e '.[train]'", note: ": dev\n"},
		"from Windows":        {pyproject: "\ufeff" + strings.ReplaceAll(project+extras, "\n", "\r\n"), want: "uv pip install -e '.[train]'"},
		"a back end":          {names: "a/b.py c/d.py", pyproject: hatch + project, want: "uv pip install -e ."},
		"src":                 {names: "configs/a.yaml src/a/b.py", pyproject: project, want: "uv pip install -e ."},
		"listed packages":     {names: "a/b.py c/d.py", pyproject: project + "[tool.setuptools.packages.find]\ninclude = ['a']", want: "uv pip install -e ."},
		"two directories":     {names: "a/b.py configs/c.yaml", pyproject: project + extras, want: "uv pip install -r pyproject.toml --extra train"},
		"two modules":         {names: "model.py train.py", pyproject: project, want: "uv pip install -r pyproject.toml"},
		"only tools":          {names: "requirements.txt", pyproject: "[tool.black]\nline-length = 100", want: "uv pip install -r requirements.txt"},
		"both":                {names: "requirements.txt", script: script, want: "uv pip install -r requirements.txt\nuv pip install -e ."},
		"another setup.py":    {script: "import urllib.request", want: "# uses the packages of the host"},
		"extras of script":    {script: script + `setup(extras_require={"training": [], "gpu": []})`, want: "uv pip install -e '.[training,gpu]'"},
		"an extension":        {script: script + "import torch\n", want: "uv pip install torch setuptools wheel\nuv pip install --no-build-isolation -e ."},
		"version from git":    {pyproject: project + "[tool.setuptools_scm]", want: "> .git_archival.txt\nuv pip install -e .\nrm .git_archival.txt", note: ".git"},
		"uv":                  {names: "uv.lock requirements.txt", pyproject: project + extras, want: "uv sync --extra train"},
		"a lock is ignored":   {names: "uv.lock .rcignore", pyproject: hatch + project, want: "uv sync", note: "!/uv.lock"},
		"Poetry":              {pyproject: poetry + "[tool.poetry.extras]\ntrain = []", want: "uv pip install -e '.[train]'"},
		"Poetry's lock":       {names: "poetry.lock", pyproject: poetry, want: "uvx poetry install"},
		"no package":          {pyproject: poetry + "package-mode = false", want: "uvx poetry install"},
		"conda":               {names: "environment.yaml", script: script, want: `conda) env create -y -p "$RC_ENV" -f environment.yaml`},
		"pylock":              {names: "pylock.toml requirements.txt environment.yml", want: "uv pip install -r pylock.toml", note: ": requirements.txt\n"},
		"named pylocks":       {names: "pylock.dev.toml pylock.linux.toml", want: "uv pip install -r pylock.linux.toml", note: ": pylock.dev.toml\n"},
		"pylock and uv.lock":  {names: "uv.lock pylock.toml", pyproject: project, want: "uv sync"},
		"pylock of a package": {names: "pylock.toml", pyproject: project + groups, want: "uv pip install -r pylock.toml\nuv pip install --group train\nuv pip install -e . --no-deps"},
		"pylock lists it":     {lock: "[[packages]]\ndirectory = {path = '.'}", pyproject: project + extras, want: "uv pip install -r pylock.toml\nuv pip install -r pyproject.toml --extra train", note: "editable"},
		"pylock with parts":   {names: "a.py b.py", lock: pdmLock, pyproject: project + extras, want: "uv pip install -r pylock.toml --extra train --group default --group gpu"},
		"groups":              {pyproject: project + groups, want: "uv pip install -e .\nuv pip install --group train", note: "groups that setup does not install: viz\n"},
		"groups with uv":      {names: "uv.lock", pyproject: project + groups, want: "uv sync --group train"},
		"default groups":      {names: "uv.lock", pyproject: project + groups + "[tool.uv]\ndefault-groups = ['train']", want: "uv sync"},
		"Poetry's groups":     {names: "poetry.lock", pyproject: poetry + "[tool.poetry.group.train]\noptional = true", want: "uvx poetry install --with train"},
		"conda or pip":        {names: "environment.yml requirements.txt", want: "uv pip install -r requirements.txt"},
	} {
		files := map[string]string{}
		for file, content := range map[string]string{"pyproject.toml": c.pyproject, "setup.py": c.script, "pylock.toml": c.lock} {
			if content != "" {
				files[file] = content
			}
		}
		for file := range strings.FieldsSeq(c.names) {
			files[file] = map[string]string{
				".rcignore": "uv.lock", "requirements-gpu.txt": "--extra-index-url https://example.org\ntorch",
				"README.md": "$ pip install jax tqdm\r\npip install 'a[extra]' # all\n", "environment.yaml": "dependencies: [python]",
			}[file]
		}
		r := Request{Dir: tree(t, files)}
		place := findPlace(t, r.Dir)
		text, err := place.Propose(t.Context())
		if err = errors.Join(err, place.Create(text)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		_, warnings, err := r.Apply(config.Config{})
		if err != nil || warnings != nil || r.Sync != r.Dir || !r.Fetch {
			t.Fatalf("%s: %+v, %q, %v from:\n%s", name, r, warnings, err, text)
		}
		wantsSuffix := !strings.HasPrefix(c.want, "pip") && !strings.HasPrefix(c.want, "uv") && c.want != ""
		wholeCommand := r.Setup == c.want || wantsSuffix
		if !strings.HasSuffix(r.Setup, c.want) || !wholeCommand || !strings.Contains(text, c.note) {
			t.Errorf("%s: want %q and the note %q in:\n%s", name, c.want, c.note, text)
		}
	}
}

func TestTheFileIsCreatedAtTheTopOfTheProject(t *testing.T) {
	top := tree(t, map[string]string{
		"repo/.git/": "", "repo/a/b/": "", "repo/own/pyproject.toml": "", "repo/own/c/": "", "plain/d/": "", "plain/train.py": "",
		"home/.git/": "", "home/work/train.py": "",
	})
	for _, name := range []string{"HOME", "USERPROFILE"} {
		t.Setenv(name, filepath.Join(top, "home"))
	}
	for dir, want := range map[string]Place{
		"repo/a/b": {dir: "repo", IsProject: true}, "repo/own/c": {dir: "repo/own", IsProject: true},
		"plain": {dir: "plain", IsProject: true}, "plain/d": {dir: "plain/d"},
		"home": {dir: "home", IsProject: true, Home: true}, "home/work": {dir: "home/work", IsProject: true},
	} {
		want.start, want.dir = filepath.Join(top, dir), filepath.Join(top, want.dir)
		if got := findPlace(t, want.start); !reflect.DeepEqual(*got, want) {
			t.Errorf("%s: got %+v, want %+v", dir, *got, want)
		}
	}
}

func TestNoFileIsOverwritten(t *testing.T) {
	for name, content := range map[string]string{FileName: "own", ".rc.yml": "own", "link/" + FileName: "->../absent"} {
		top := tree(t, map[string]string{name: content})
		dir := filepath.Dir(filepath.Join(top, name))
		err := findPlace(t, dir).Create("new")
		written, _ := os.ReadFile(filepath.Join(dir, FileName)) // two cases have no such file
		if !errors.Is(err, ErrExists) || string(written) == "new" {
			t.Errorf("%s: %v, and the file has %q", name, err, written)
		}
	}
}
