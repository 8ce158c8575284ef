package mirror

import (
	"os"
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
			p.sh(SendAdvice(p.list(), c.path))
			p.sends(c.want)
		})
	}
}

func TestAdviceAvoidsADirectoryThatIsTooLarge(t *testing.T) {
	p := newSandbox(t)
	p.sh("put data/huge; put data/small/a; put data/small/b")
	p.check(os.Truncate("data/huge", 3<<30))
	p.sh(SendAdvice(p.list(), "data/small/a"))
	p.sends("data/small/a? data/small/b?")
}
