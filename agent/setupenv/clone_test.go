package setupenv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// install stands for an installer, which adds the packages of a list and leaves the others alone.
const install = `: >"$RC_ENV/pyvenv.cfg"; mkdir -p "$RC_ENV/lib"
for p in $(cat list); do [ -e "$RC_ENV/lib/$p" ] || echo $p >"$RC_ENV/lib/$p"; done
[ ! -e "$RC_ENV/lib/a" ] || [ ! -e "$RC_ENV/lib/not-a" ]`

const listPackages = "echo $(ls .venv/lib)"

func TestAJobChangesOnlyItsOwnClone(t *testing.T) {
	h := newHost(t)
	p, files := Plan{Text: install + `; echo "$RC_ENV $PWD" >"$RC_ENV/bin/tool"`, Project: "p"}, submitted{"list": "a"}
	h.want(h.command(p, files, `mv .venv/lib/a .venv/lib/b; [ "$(cat .venv/bin/tool)" = "$PWD/.venv $PWD" ] && `+listPackages), "b\n", "built")
	h.want(h.command(p, files, "/bin/sleep 0.02; chmod +w .venv/lib/a; echo edited >.venv/lib/a; "+listPackages), "a\n", "")
	h.want(h.command(p, files, "cat .venv/lib/a"), "a\n", "a job overwrote lib/a")

	store, err := Open(h.store)
	must(t, err)
	defer store.Close()
	var unused []string
	for _, e := range store.Unused(func(job string) bool { return job == "j-3" }) {
		if e.Built == e.IsCache() {
			unused = append(unused, e.Name)
		}
	}
	if !slices.Contains(unused, store.UseOf("j-2").Clone) || !slices.Contains(unused, cacheDir) || slices.Contains(unused, store.UseOf("j-3").Clone) {
		t.Errorf("the agent may delete %q, want the cache and the clones of ended jobs", unused)
	}
}

func TestABuildBeginsWithTheProjectsLastEnvironment(t *testing.T) {
	for name, c := range map[string]struct {
		next            Plan
		list, env, want string
	}{
		"one more package": {Plan{Project: "p"}, "b", "A=1", "a b"},
		"another text":     {Plan{Project: "p", Text: ":; "}, "b", "A=1", "a b"},
		"a failure":        {Plan{Project: "p"}, "not-a", "A=1", "not-a"},
		"--rebuild":        {Plan{Project: "p", Rebuild: true}, "b", "A=1", "b"},
		"another project":  {Plan{Project: "q"}, "b", "A=1", "b"},
		"another GPU":      {Plan{Project: "p", GPU: "9.0"}, "b", "A=1", "b"},
		"a build variable": {Plan{Project: "p"}, "b", "CMAKE_ARGS=1", "b"},
		"one in the text":  {Plan{Project: "p", Text: "CMAKE_ARGS='-a -b'; "}, "b", "A=1", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.want(h.command(Plan{Text: install, Project: "p"}, submitted{"list": "a"}, listPackages), "a\n", "built")
			c.next.Text += install
			h.want(h.command(c.next, submitted{"list": c.list}, listPackages, c.env), c.want+"\n", "built")
		})
	}
}

func TestOnlyDownloadsAreCachedAcrossKindsOfGPUs(t *testing.T) {
	h := newHost(t)
	text := `cat list; cd "$PIP_CACHE_DIR"; echo $(ls) >"$RC_ENV/found"; mkdir -p http-v2 wheels`
	for i, c := range []struct {
		plan Plan
		want string
	}{{Plan{}, ""}, {Plan{}, "http-v2 wheels"}, {Plan{GPU: "9.0"}, "http-v2"}, {Plan{Rebuild: true}, "http-v2"}} {
		c.plan.Text = text
		h.want(h.command(c.plan, submitted{"list": strings.Repeat("a", i)}, `cat "$RC_ENV/found"`), c.want+"\n", "built")
	}
}

func TestUVGetsTheIndexOfPip(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pip.conf")
	must(t, os.WriteFile(file, []byte("[global]\r\nindex_url: http://a\r\n[install]\n  extra-index-url =\n    http://b\n# no\n    http://c\n[list]\nindex-url=x"), 0o600))
	t.Setenv("PIP_CONFIG_FILE", file)
	for _, name := range []string{"PIP_INDEX_URL", "PIP_EXTRA_INDEX_URL", "PIP_NO_INDEX", "UV_INDEX_URL", "UV_DEFAULT_INDEX"} {
		t.Setenv(name, "")
	}
	for _, c := range [][3]string{
		{"A", "", "UV_INDEX_URL=http://a"}, {"A", "", "UV_EXTRA_INDEX_URL=http://b http://c"},
		{"PIP_INDEX_URL", "http://d", "UV_INDEX_URL=http://d"}, {"PIP_NO_INDEX", "1", "UV_INDEX_URL=file:///no-index"},
	} {
		t.Setenv(c[0], c[1])
		if got := (Plan{}).indexVariables(false); !slices.Contains(got, c[2]) {
			t.Errorf("got %q, want %s", got, c[2])
		}
	}
}

func TestEachAttemptGetsAFreshCloneInItsDirectory(t *testing.T) {
	h := newHost(t)
	p, mounted := Plan{Text: install, Project: "p", Files: filepath.Join(h.dir, "j-1")}, filepath.Join(h.dir, "mounted")
	must(t, os.Symlink(p.Files, mounted))
	for _, reason := range []string{"built", ""} {
		const script = "[ ! -L .venv ] && mkdir .venv/lib/new && " + listPackages
		h.want(h.command(p, submitted{"list": "a"}, script, "RC_MIRROR="+mounted), "a new\n", reason)
	}
}
