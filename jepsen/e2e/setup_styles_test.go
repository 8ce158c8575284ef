package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"rcd/internal/testing/frameworks"
)

// makeChannel writes a channel of conda, whose packages only set a variable at their activation.
const makeChannel = `import hashlib, io, json, os, tarfile
os.mkdir("noarch")
packages = {}
for name in "six", "einops":
    about = dict(name=name, version="1", build="0", build_number=0, depends=[], noarch="generic", subdir="noarch")
    script, file = f"etc/conda/activate.d/{name}.sh", f"{name}-1-0.tar.bz2"
    with tarfile.open("noarch/" + file, "w:bz2") as archive:
        for path, text in {"info/index.json": json.dumps(about), "info/files": script, script: f"export {name}=1"}.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))
    data = open("noarch/" + file, "rb").read()
    packages[file] = dict(about, size=len(data), md5=hashlib.md5(data).hexdigest(), sha256=hashlib.sha256(data).hexdigest())
json.dump({"packages": packages}, open("noarch/repodata.json", "w"))`

// serveIndex serves wheels as a package index below /simple, and a channel below /channel.
func serveIndex(t *testing.T, wheels string) (url string) {
	channel := exec.Command(systemPython, "-c", makeChannel)
	channel.Dir = t.TempDir()
	if out, err := channel.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(wheels)))
	mux.Handle("/channel/", http.StripPrefix("/channel", http.FileServer(http.Dir(channel.Dir))))
	mux.HandleFunc("/simple/{name}/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		files, _ := os.ReadDir(wheels) // an installer reports a missing package
		for _, f := range files {
			name, _, _ := strings.Cut(strings.ToLower(f.Name()), "-")
			if strings.NewReplacer("_", "-", ".", "-").Replace(name) == r.PathValue("name") {
				_, _ = fmt.Fprintf(w, `<a href="/%s">%[1]s</a>`, f.Name())
			}
		}
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// style is a project of testdata/styles.txtar.
type style struct {
	*desk
	name, url string
	files     []txtar.File
}

func (s style) sh(script string) string {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "sh", "-exc", script)
	cmd.Dir, cmd.Env = s.dir, s.env
	out, err := cmd.CombinedOutput()
	s.t.Logf("%s", out)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(out)
}

// need writes the project with these packages, and runs rc init unless it has its file.
func (s style) need(value string, packages ...string) {
	fill := strings.NewReplacer("DEPS", `["`+strings.Join(packages, `", "`)+`"]`, "LINES", strings.Join(packages, "\n"), "WORDS", strings.Join(packages, " "),
		"INDEX", s.url+"/simple", "CHANNEL", s.url+"/channel", `"first"`, `"`+value+`"`)
	for _, f := range s.files {
		if dir, name, _ := strings.Cut(f.Name, "/"); dir == s.name || dir == "common" {
			s.write(name, fill.Replace(string(f.Data)))
		}
	}
	s.sh(`git init -q; [ ! -e prepare ] || . ./prepare
		[ -e .rc.yaml ] || { rc init; echo '  env: {PATH: "/tmp/bin/` + s.name + `:/usr/bin:/bin"}' >>.rc.yaml; }`)
}

// runs requires an output, and reports whether the job has built its environment.
func (s style) runs(want string) (built bool) {
	s.t.Helper()
	program := "python"
	if strings.HasPrefix(s.name, "uv-") {
		program = "uv run"
	} else if slices.Contains(condaTools, s.name) {
		program = "python3 -S"
	}
	out := s.sh("rc run " + program + " train.py")
	if !strings.Contains(out, "\n"+want+"\n") || strings.Contains(out, "incremental build failed") {
		s.t.Fatalf("want %q at the first attempt", want)
	}
	return strings.Contains(out, "building the environment")
}

var condaTools = []string{"conda", "micromamba", "pixi"}

func TestEachStyleOfProjectRunsAfterInit(t *testing.T) {
	cache := filepath.Dir(frameworks.Dir(t))
	url := serveIndex(t, filepath.Join(cache, "index"))
	c := startPerUser(t, `printf '[global]\nindex-url = `+url+`/simple\n' >/etc/pip.conf`)
	c.awaitAccounts("per-user")
	noConda := c.Agent.mounts.bind(filepath.Join(cache, "conda"), "/tmp/conda", true)
	c.onHost(c.Agent, `mkdir /tmp/bin; cd /tmp/bin; mkdir conda micromamba pixi; ln -s /tmp/conda/bin/pixi pixi; ln -s /tmp/conda/bin/micromamba micromamba
		printf '#!/bin/sh\nexec /tmp/conda/bin/python -m conda "$@"' >conda/conda; chmod +x conda/conda`)
	u := c.colleague("ann")
	archive, err := txtar.ParseFile("testdata/styles.txtar")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range archive.Files {
		names = append(names, strings.Split(f.Name, "/")[0])
	}
	for _, name := range slices.Compact(names)[1:] {
		t.Run(name, func(t *testing.T) {
			if noConda != nil && slices.Contains(condaTools, name) {
				t.Skip("scripts/frameworks installs these tools only with micromamba")
			}
			s := style{c.desk(t), name, url, archive.Files}
			s.env = append([]string{"UV_INDEX_URL=" + url + "/simple"}, u.env...)
			s.need("first", "six")
			s.sh("git add .; git -c user.name=ann -c user.email=ann@example.org commit -qm start")
			s.runs("first six")
			if s.runs("first six") {
				t.Error("the unchanged project is built again")
			}
			s.need("edited", "six")
			if _, err := os.Stat(filepath.Join(s.dir, "reads-code")); s.runs("edited six") && err != nil {
				t.Error("an edit causes a build")
			}
			s.need("edited", "six", "einops")
			s.runs("edited six einops")
			s.sh("[ ! -e then ] || . ./then")
		})
	}
}
