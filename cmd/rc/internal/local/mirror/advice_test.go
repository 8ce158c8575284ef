package mirror

import (
	"os"
	"strings"
	"testing"
)

func TestOnePastedCommandSendsAnIgnoredPath(t *testing.T) {
	for _, c := range []struct{ name, script, path, want string }{
		{"local trial", "put out/a/w; put out/log", "out/a/w", "out/a/w? out/log?"},
		{"partly sent", "put out/a; put out/b; put out/c; put .rcignore '!/out/a'", "out/b", "out/a? out/b? out/c?"},
		{"shared disk", `put "$SHARED/a"; ln -s "$SHARED" data`, "data/a", "data?"},
		{"link within the project", "put out/a; ln -s out data", "data/a", "data? out/a?"},
		{"ignored by type", "put runs/1/a.pt; put runs/2/a.pt", "runs/1/a.pt", "runs/1/a.pt? runs/2/a.pt?"},
		{"beside code", "put src/a.py; put src/a.pt; put src/b.pt; put src/data", "src/a.pt", "src/a.pt? src/a.py? src/b.pt?"},
		{"at the top", "put a.pt; put b.pt", "a.pt", "a.pt?"},
		{"beside secrets", "put out/a; put out/.env; put out/.ssh/id_rsa", "out/a", "out/a?"},
		{"a secret", "put out/a; put out/.env", "out/.env", "out/.env?"},
		{"excluded by type", "put set/a.bin; put .rcignore '*.bin'", "set/a.bin", "set/a.bin?"},
		{"sweep", "put a-1/.rc-fetched; put a-1/j-1/out/w.pt; put a-1/j-2/out/w.pt", "a-1/j-2/out", "a-1/j-2/out/w.pt?"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv("SHARED", t.TempDir())
			p := newSandbox(t)
			p.sh(c.script)
			p.sh(SendStep("Send", p.list(), c.path).Command())
			p.sends(c.want)
		})
	}
}

func TestAdviceAvoidsADirectoryThatIsTooLarge(t *testing.T) {
	p := newSandbox(t)
	p.sh("put data/huge; put data/small/a; put data/small/b")
	p.check(os.Truncate("data/huge", 3<<30))
	p.sh(SendStep("Send", p.list(), "data/small/a").Command())
	p.sends("data/small/a? data/small/b?")
}

func TestADatasetThatIsIgnoredFileByFileIsSentWhole(t *testing.T) {
	const images = "put data/1.jpg; put data/a/2.jpg; put data/b/3.jpg; "
	for _, c := range []struct{ rule, tracked, missing, want string }{
		{"data/*", "data/.keep", "data", "!/data/"},
		{"data/*", "data/.keep", "data/1.jpg", "!/data/"},
		{"data/**", "data/a/.keep", "data/a", "!/data/"},
		{"*.jpg", "data/README.md", "data", "!/data/"},
		{"*.jpg", "data/labels.csv", "data/a/2.jpg", "!/data/**/*.jpg"},
	} {
		t.Run(c.rule+" "+c.missing, func(t *testing.T) {
			p := newSandbox(t)
			p.sh(images + "git init -q; put .gitignore '" + c.rule + "'; put " + c.tracked + "; git add -f " + c.tracked)
			tree := p.list()
			if text := LeftText(LeftBehind(tree), 8); strings.Count(text, "!") != 1 || !strings.HasSuffix(text, " "+c.want+"\n") {
				t.Errorf("want only %s in: %s", c.want, text)
			}
			if !IsLeft(tree, c.missing) {
				t.Errorf("%s does not count as ignored", c.missing)
			}
			p.sh(SendStep("Send", tree, c.missing).Command())
			if left := p.list().Left; len(left) > 0 {
				t.Errorf("still not sent: %q", left)
			}
		})
	}
}

func TestPythonsByproductsAreNotOfferedForUpload(t *testing.T) {
	p := newSandbox(t)
	p.sh("put src/a.py; put src/net.egg-info/PKG-INFO; put .pytest_cache/v/a; put src/__pycache__/a.pyc")
	p.sh(`printf "*.pyc\n*.egg-info\n.pytest_cache\n" > .gitignore`)
	if left := LeftBehind(p.list()); len(left) > 0 {
		t.Errorf("got %+v, want nothing", left)
	}
}

func TestNoSharedLineIncludesASecretOrAnEnvironment(t *testing.T) {
	p := newSandbox(t)
	p.sh("put .gitignore 'conf/*'; put conf/.env; put conf/a; put conf/b; put tool/v/pyvenv.cfg; put tool/.gitignore '?.*'; put tool/a.x; put tool/b.y")
	tree := p.list()
	for _, left := range LeftBehind(tree) {
		if left.Line != "!/"+left.Path {
			t.Errorf("got %+v, want a line of its own", left)
		}
	}
}
