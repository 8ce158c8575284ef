package setupenv

import (
	"path/filepath"
	"testing"

	"rcd/internal/testing/exe"
)

// mockUV cannot download. Its environments contain the requested version, or "default".
const mockUV = `#!/bin/sh
[ $1 = venv ] || exit 0
version=default
if [ "$3" = --python ]; then version=$4; command -v python$4 >/dev/null || exit 2; fi
mkdir -p "$RC_ENV"; echo $version >"$RC_ENV/pyvenv.cfg"`

func TestFallbackPythonWarnsUntilTheVersionIsInstalled(t *testing.T) {
	h := newHost(t)
	must(t, exe.Write(filepath.Join(h.dir, "bin/uv"), mockUV))
	const show, warning = "cat .venv/pyvenv.cfg", "Python 3.12 is not installed"
	p := Plan{Text: "uv sync; cat list\n# python: 3.12", Project: "p"}
	for _, list := range []string{"a", "a", "b"} { // built, cached, and built from a clone
		h.want(h.command(p, submitted{"list": list}, show), "default\n", warning)
	}
	files := submitted{"list": "b"}
	must(t, exe.Write(filepath.Join(h.dir, "bin/python3.12"), ""))
	h.want(h.command(p, files, show), "3.12\n", "built")
	h.want(h.command(p, files, show), "3.12\n", "")
	// uv reads these two itself.
	h.want(h.command(p, files.with(versionFile, "3.13"), show), "default\n", "built")
	h.want(h.command(p, files, show, "UV_PYTHON=3.13"), "default\n", "built")
}
