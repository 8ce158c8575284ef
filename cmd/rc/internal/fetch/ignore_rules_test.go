package fetch

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAJobCannotUnignoreFiles(t *testing.T) {
	const ignore, git = "echo private >.gitignore", "git init -q --template=; "
	for _, c := range []struct{ name, setup, file, text string }{
		{"overwritten", ignore, ".gitignore", "checkpoint-*\n"},
		{"emptied", ignore, ".gitignore", ""},
		{"negated", ignore, ".gitignore", "private\n!private\n"},
		{"last line extended", "printf private >.gitignore", ".gitignore", "privateout\n"},
		{"negated below", git + ignore, "sub/.gitignore", "!*\n"},
		{"after a byte order mark", ignore, "sub/.gitignore", "\ufeff!private\n"},
		{"UTF-16", ignore, "sub/.gitignore", "#\x00\n\x00!\x00*\x00\n\x00"},
		{"another case", ignore, "sub/.GitIgnore", "!*\n"},
		{"replaced by a link", ignore, ".gitignore", "->missing"},
		{"allowed directory ignored", ignore + `; printf '/*\n!/sub\n!/.gitignore\n' >.rcignore`, ".gitignore", "private\nsub\n"},
		{"untracked directory ignored", git + ignore, ".gitignore", "private\nsub/\n"},
		{"rcignore", ignore, "sub/.rcignore", "!private\n"},
		{"link target", "echo private >.dockerignore; ln -s ../.dockerignore sub/.rcignore", ".dockerignore", "x\n"},
		{"excludes file", git + "echo private >skip; git config core.excludesFile skip", "skip", "x\n"},
		{"included configuration", git + "echo private >skip; git config -f shared core.excludesFile skip; git config include.path ../shared", "shared", "\n"},
	} {
		for mode, fetch := range map[string]func(*project){
			"plain":  func(p *project) { p.submit("j-1")(c.file, c.text) },
			"mirror": func(p *project) { p.start(1, c.file, c.text).fetch() },
		} {
			t.Run(c.name+"/"+mode, func(t *testing.T) {
				p := newProject(t)
				p.write("sub/private", "secret")
				p.shell(c.setup)
				fetch(p)
				if p.start(2).given["sub/private"] != "" {
					t.Error("the next job receives the ignored file")
				}
				if _, err := os.Lstat(filepath.Join(p.dir, c.file+".j-1")); err != nil {
					t.Errorf("the job's version was not saved: %v", err)
				}
			})
		}
	}
}

func TestTouchingALinkedIgnoreFileDoesNotAllowReplacingIt(t *testing.T) {
	p := newProject(t)
	p.write("rules", "private")
	p.write(".rcignore", "->rules")
	p.start(1, "rules", "private").fetch()
	p.start(2, "rules", "x").fetch()
	p.has("rules:private rules.j-2:x")
}

func TestHarmlessIgnoreFilesArriveSilently(t *testing.T) {
	report := newMirror(t).start(1, ".gitignore", "out/\n*.db*\nwandb/\n",
		".pytest_cache/.gitignore", "# Created by pytest automatically.\n*\n", "logs/.gitignore", "*\n!.gitignore\n").fetch()
	const want = ".gitignore .pytest_cache/.gitignore logs/.gitignore"
	if got := strings.Join(report.Written, " "); got != want || report.Notes() != nil {
		t.Errorf("wrote %s with the notes %q, want %s and no notes", got, report.Notes(), want)
	}
}

func TestARenamedIgnoreFileDoesNotHoldBackItsFolder(t *testing.T) {
	p := newMirror(t)
	r := p.start(1, "out/.gitignore", "!*", "out/weights", "111111111")
	r.fetch(tooLarge)
	r.fetch()
	p.has("out/weights:111111111")
	if again := r.fetch(); again.Unchanged != 2 {
		t.Errorf("the last fetch has %+v, want 2 unchanged files", again.Fetched)
	}
}

func TestAnIgnoreFileIsDeletedOnlyWithItsDirectory(t *testing.T) {
	p := newProject(t)
	p.start(1, "cache/.a", "1", "cache/.gitignore", "*", "data/.gitignore", "*").fetch()
	p.write("data/private", "secret")
	r := p.start(2)
	r.deleted = []string{"cache", "cache/.a", "cache/.gitignore", "data", "data/.gitignore"}
	r.fetch()
	if p.start(3).given["data/private"] != "" {
		t.Error("the next job receives the ignored file")
	}
	if _, err := os.Lstat(filepath.Join(p.dir, "cache")); err == nil {
		t.Error("cache/ was not deleted")
	}
}

func TestAJobCannotCreateTheClientConfiguration(t *testing.T) {
	p := newProject(t)
	t.Setenv("RC_CONFIG", filepath.Join(p.dir, "config.yaml"))
	p.start(1, "config.yaml", "job", "ssh/config", "job").fetch()
	p.has("config.j-1.yaml:job ssh/config.j-1:job")
}

func TestAJobCannotPointAnEnvFileAtAnIgnoredOne(t *testing.T) {
	p := newMirror(t)
	p.write("train.env", "LR=1")
	p.start(1, "train.env", "->out/keys").fetch()
	p.has("train.env:LR=1 train.j-1.env:->out/keys")
}

func TestRewritingTheSamePatternsIsSilent(t *testing.T) {
	for mine, jobs := range map[string]string{"a\r\n\r\nb\r\n": "a\n\nb\nc\n", "# caf\xe9\na\n": "# caf\xe9\na\n"} {
		p := newProject(t)
		p.write(".gitignore", mine)
		if notes := p.start(1, ".gitignore", jobs).fetch().Notes(); notes != nil {
			t.Errorf("%q: got %q, want no notes", mine, notes)
		}
	}
}

func TestMatchingSizeAndTimeDoNotMakeAFileAnOutput(t *testing.T) {
	for _, plain := range []bool{false, true} {
		p := newMirror(t)
		r := p.start(1, "copied.db", "result", "out/key", "xxxxxx")
		r.plain = plain
		for name, text := range map[string]string{"copied.db": "result", "out/key": "secret"} {
			p.write(name, text)
			must(t, os.Chtimes(filepath.Join(p.dir, name), time.Time{}, r.job.SubmittedAt))
		}
		r.fetch()
		if given := p.start(2).given; given["out/key"] != "" || given["copied.db"] == "" {
			t.Errorf("plain = %v: the next job receives %v, want only copied.db", plain, given)
		}
	}
}

func TestCancelingDuringTheRenamesDoesNotMixAFolder(t *testing.T) {
	p := newProject(t)
	p.write("model/weights", "mine")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p.start(1, "model/config", "1", "model/weights", "1").fetch(func(fetch *transfer) {
		fetch.to.ruleSources = newDestination(ctx, fetch.to.root, fetch.ledger).ruleSources
	})
	p.has("model/config:1 model/weights:1")
}
