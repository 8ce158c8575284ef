package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
)

func TestContextUseKeepsTheLinkAndTheModeOfTheFile(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "dotfiles.yaml"), filepath.Join(dir, "config.yaml")
	if err := os.WriteFile(file, []byte("contexts:\n  lab:\n    token: s3cret\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(file, link); err != nil {
		t.Fatal(err)
	}
	env := func(name string) string { return map[string]string{"RC_CONFIG": link}[name] }
	a := &app{stdout: io.Discard, stderr: io.Discard, env: env}
	if err := (&contextUseCmd{Context: "lab"}).Run(a); err != nil {
		t.Fatal(err)
	}
	at, err := os.Lstat(link)
	if err != nil || at.Mode()&os.ModeSymlink == 0 {
		t.Errorf("the link is now %v, error %v", at.Mode(), err)
	}
	to, err := os.Stat(file)
	if err != nil || to.Mode().Perm() != 0o640 {
		t.Errorf("the file has mode %v, error %v", to.Mode(), err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 2 {
		t.Errorf("left behind: %v", left)
	}
	if c := config.Load("", env, io.Discard); c.Context != "lab" || c.Token != "s3cret" {
		t.Errorf("read back as %+v", c)
	}
}

// Names in the file could contain shell commands.
func TestCompletionOffersNoShellCommands(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	text := "contexts:\n  good: {}\n  \"$(touch x)\": {}\n  \"a b\": {}\n  \"a;b\": {}\n  \"`id`\": {}\n  \"'\": {}\n  \"a\\u001bb\": {}\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	a := &app{stdout: &out, env: func(name string) string { return map[string]string{"RC_CONFIG": path}[name] }, now: clock}
	if code := a.complete(grammar(t), []string{"context", "use", ""}); code != failure.ExitOK || out.String() != "good\t\n" {
		t.Fatalf("code %d, offered %q", code, out.String())
	}
}
