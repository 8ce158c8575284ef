package fetch

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/mirror"
)

func TestATrackedOrLinkedRecordIsNotTrusted(t *testing.T) {
	const git = "git init -q --template= "
	for name, script := range map[string]string{
		"tracked":           git + "; git add -f .rc",
		"in a subdirectory": git + "..; git add -f .rc/mirror",
		"submodule": git + "; " + git + "../other; cp .rc/mirror ../other; rm -r .rc; git -C ../other add .; " +
			"git -C ../other -c user.name=ann -c user.email=ann@example.org -c maintenance.auto=false commit -qm x; " +
			`git -c protocol.file.allow=always submodule -q add "$PWD/../other" .rc`,
		"linked directory": "mv .rc .other; ln -s .other .rc",
		"linked file":      "mv .rc/mirror .other; ln -s ../.other .rc/mirror",
		"linked lock":      "mv .rc/mirror .other; ln -sf ../created .rc/mirror.lock",
	} {
		t.Run(name, func(t *testing.T) {
			p := newProject(t)
			p.dir = filepath.Join(p.dir, "project")
			p.write(".gitignore", "private")
			p.start(1, "private", "secret").fetch()
			plain := p.start(2, "log", "2")
			plain.plain = true
			p.shell(script)

			use := func(*mirror.Record) error { return nil }
			viewErr, err := mirror.View(p.dir, use), mirror.Update(t.Context(), p.dir, nil, use)
			if !errors.Is(viewErr, mirror.ErrUntrusted) || !errors.Is(err, mirror.ErrUntrusted) {
				t.Fatalf("got %v and %v, want ErrUntrusted", viewErr, err)
			}
			plain.fetch()
			p.has("log:2 private:secret")

			_, advice, _ := strings.Cut(err.Error(), ": ")
			p.shell(advice)
			if p.start(3).given["private"] != "" {
				t.Errorf("after %q, the job receives the ignored file", advice)
			}
		})
	}
}

func TestOtherTrackedFilesBesideTheRecordAreHarmless(t *testing.T) {
	p := newMirror(t)
	p.shell("git init -q --template=; mkdir .rc; touch .rc/notes; git add .rc")
	p.start(1, "out/model", "1").fetch()
	if p.start(2).given["out/model"] == "" {
		t.Error("the next job lacks the output")
	}
}
