package project

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestInitSendsAndInstallsWhatASubdirectoryNeeds(t *testing.T) {
	deactivate(t)
	const (
		own, list, code = "apps/a/pyproject.toml", "apps/a/requirements.txt", "apps/a/train.py"
		member, lib     = "[project]\nname = 'a'\n", "[project]\nname = 'my-net'\n[tool.setuptools]\n"
		members         = "[tool.uv.workspace]\nmembers = ['./apps/*/']\n"
		installList     = "uv pip install -r requirements.txt"
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		files      files
		sync, want string // want is the end of the setup
	}{
		"member":         {files{"pyproject.toml": members, own: member}, ".", "cd apps/a\nuv sync"},
		"recursive glob": {files{"pyproject.toml": "tool.uv.workspace.members = ['**/a']", own: member}, ".", "uv sync"},
		"excluded":       {files{"pyproject.toml": members + "exclude = ['apps/a']", own: member}, "apps/a", "-e ."},
		"pinned library": {
			files{"pyproject.toml": lib, "net/__init__.py": "__version__ = '0.1'", list: "My_Net[all]==0.1", code: "from net.nn import x"}, ".",
			`echo "my-net; os_name == 'skip'" | ` + installList + " --override -\nuv pip install -e '../..[all]'",
		},
		"outdated pins": {
			files{"pyproject.toml": lib, "net/__init__.py": "__version__ = '0.12'", list: "my-net==0.1", code: "import net"}, ".",
			"requirements.txt | uv pip install -r -\nuv pip install -e ../..",
		},
		"outdated list omits imports": {
			files{
				"pyproject.toml":  lib + "[project.optional-dependencies]\nx = ['my-text>1', 'unused', 'private @ file:///p']",
				"net/__init__.py": "", list: "my-net==0.1\nopencv_python==4\nPyYAML",
				code: "import net, os, cv2, yaml, my_text, private, unknown\nif x:\n  from google import protobuf",
			}, ".", "-r - protobuf my-text\nuv pip install -e ../..",
		},
		"submodule named after the library": {
			files{"pyproject.toml": lib, "net/__init__.py": "", "apps/a/configs/net.py": "", list: "", code: "import net"}, ".", "-e ../..",
		},
		"src layout":   {files{"pyproject.toml": lib, "src/net/a.py": "", list: "my-net-x", code: "import os, net.a as n"}, ".", installList + "\nuv pip install -e ../.."},
		"not imported": {files{"pyproject.toml": lib, "net/__init__.py": "", list: "", code: "import network"}, "apps/a", installList},
		"own module":   {files{"utils.py": "", "apps/a/utils.py": "", list: "", code: "import utils"}, "apps/a", installList},
		"no packaging": {files{"apps/common.py": "", list: "", code: "import common"}, "apps", `/repository.pth"`},
		"declared":     {files{"pyproject.toml": lib, "net/__init__.py": "", list: "-e ../..", code: "import net"}, ".", installList},
		"indirect path": {
			files{list: "b @ ../b", "apps/b/pyproject.toml": "[tool.uv.sources]\nc = {path = '../../c'}\na = {path = '../a'}"}, ".", installList,
		},
		"outside of the repository": {files{list: "-e ../../../b"}, "apps/a", installList},
	} {
		c.files[".git/"] = ""
		top := tree(t, c.files)
		if r := initialized(t, filepath.Join(top, "apps/a")); r.Sync != filepath.Join(top, c.sync) || !strings.HasSuffix(r.Setup, c.want) {
			t.Errorf("%s: got %s and %q, want %s and %q", name, r.Sync, r.Setup, c.sync, c.want)
		}
	}
}
