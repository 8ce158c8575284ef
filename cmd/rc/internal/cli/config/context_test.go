package config

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The token at the top of the file belongs to the cluster at the top of the file.
func TestATokenIsNotSentToAnotherContextsCluster(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	text := "controller: a:1\ntoken: of-a\ncontexts:\n  b:\n    controllers: [b:1]\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	env := func(name string) string { return map[string]string{"RC_CONFIG": path}[name] }
	if c := Load("b", env, io.Discard); c.Token != "" || strings.Join(c.Controllers, ",") != "b:1" {
		t.Errorf("%+v", c)
	}
	if c := Load("", env, io.Discard); c.Token != "of-a" || strings.Join(c.Controllers, ",") != "a:1" {
		t.Errorf("%+v", c)
	}
}

// The parser reads an address in a list inside braces as a map.
func TestAddressesInAllYAMLFormats(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	env := func(name string) string { return map[string]string{"RC_CONFIG": path}[name] }
	for text, want := range map[string]string{
		"[a:1, http://b:2]":               "a:1,http://b:2",
		"a:1, b:2":                        "a:1,b:2",
		"\n    - a:1\n    - http://b:2\n": "a:1,http://b:2",
		"{a: {b: 1}}":                     "",
		"[{a: [1]}]":                      "",
		"[5]":                             "",
	} {
		forms := []string{"controllers: " + text + "\n", "contexts:\n  x:\n    controllers: " + text + "\ncurrent-context: x\n"}
		if !strings.Contains(text, "\n") && !strings.Contains(text, ", b") && text != "" {
			forms = append(forms, "contexts: {x: {token: t, controllers: "+text+"}}\ncurrent-context: x\n",
				"contexts:\n  x: {controllers: "+text+", token: t}\ncurrent-context: x\n")
		}
		for _, form := range forms {
			if err := os.WriteFile(path, []byte(form), 0o600); err != nil {
				t.Fatal(err)
			}
			var said strings.Builder
			got := strings.Join(Load("", env, &said).Controllers, ",")
			switch {
			case want == "" && !strings.Contains(said.String(), "controllers must be a list of addresses"):
				t.Errorf("%s: read as %s, stderr %q", form, got, said.String())
			case want != "" && (got != want || said.String() != ""):
				t.Errorf("%s: read as %s, want %s, stderr %q", form, got, want, said.String())
			}
		}
	}
}
