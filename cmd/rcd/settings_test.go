package main

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"rcd/docs"
)

// examples returns three values that a setting can have, as on a command line. Only the last two of a
// boolean differ.
func examples(t *testing.T, s setting) [3]string {
	t.Helper()
	if s.Enum != "" {
		values := slices.DeleteFunc(s.EnumSlice(), func(v string) bool { return v == s.Default })
		return [3]string(append(values, s.Default, values[0]))
	}
	switch s.Target.Interface().(type) {
	case string:
		return [3]string{"/a", "/b", "/c"}
	case []string:
		return [3]string{"a=1:1", "b=2:2", "c=3:3"}
	case bool:
		return [3]string{"true", "false", "true"}
	case int, float64:
		return [3]string{"3", "4", "5"}
	}
	t.Fatalf("--%s has a type that this test does not know; check that plain and text support it, and add it here", s.Name)
	return [3]string{}
}

// valueOf parses a command line and returns a setting.
func valueOf(t *testing.T, name string, args ...string) setting {
	t.Helper()
	c, _, err := parse(args)
	if err != nil {
		t.Fatalf("%s: %q: %v", name, args, err)
	}
	return c.Serve.settings[slices.IndexFunc(c.Serve.settings, func(s setting) bool { return s.Name == name })]
}

// Every flag of rcd serve is a key and a variable, with the same values. A flag has priority over its
// variable, and the variable over the file.
func TestEveryFlagOfServeIsAKeyAndAVariable(t *testing.T) {
	app := grammar(t).Model
	all := settingsOf(app)
	if len(all) < 15 {
		t.Fatalf("only %d settings", len(all))
	}
	for _, s := range all {
		t.Run(s.Name, func(t *testing.T) {
			want := examples(t, s)
			path := filepath.Join(t.TempDir(), "controller.yaml")
			value := want[0]
			if _, list := s.Target.Interface().([]string); list {
				value = fmt.Sprintf("[%s]", value)
			}
			writeConfig(t, path, "%s: %s\n", s.key, value)
			args := []string{serveRun, "--config", path}
			check := func(from, want string, args ...string) {
				t.Helper()
				got := valueOf(t, s.Name, args...)
				if text := strings.Trim(fmt.Sprint(got.Target.Interface()), "[]"); text != want || got.origin.String() != from {
					t.Errorf("got %s from %s, want %s from %s", text, got.origin, want, from)
				}
			}
			check("line 1", want[0], args...)
			if !slices.ContainsFunc(s.Tag.Envs, func(name string) bool { return strings.HasPrefix(name, "RCD_") }) {
				t.Errorf("the variables are %q", s.Tag.Envs)
			}
			for _, name := range s.Tag.Envs {
				t.Setenv(name, want[1])
				check(name, want[1], args...)
				if !s.only() {
					check("--"+s.Name, want[2], append(args, "--"+s.Name+"="+want[2])...)
				} else if _, _, err := parse(append(args, "--"+s.Name+"="+want[2])); err == nil || !strings.Contains(err.Error(), s.Tag.Envs[0]) {
					t.Errorf("a secret on the command line: %v", err)
				}
				t.Setenv(name, "")
				check("line 1", want[0], args...)
			}
		})
	}
}

func TestListsAreTheSameInTheFileAndOnTheCommandLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "controller.yaml")
	writeConfig(t, path, "join:\n  - c1=gpu-1:7400\n  - c2=gpu-2:7400\n")
	inFile := valueOf(t, "join", serveRun, "--config", path).Target.Interface()
	asFlag := valueOf(t, "join", serveRun, "--config", os.DevNull, "--join", "c1=gpu-1:7400,c2=gpu-2:7400").Target.Interface()
	if want := []string{"c1=gpu-1:7400", "c2=gpu-2:7400"}; !reflect.DeepEqual(inFile, want) || !reflect.DeepEqual(asFlag, want) {
		t.Errorf("%q in the file, %q as a flag", inFile, asFlag)
	}
}

// Every example of controller.yaml in the documentation must be valid.
func TestDocumentedControllerFilesAreValid(t *testing.T) {
	pages, err := docs.Pages("../..")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("RCD_HTTP_CERT", "") // the example has no such files
	n := 0
	for name, text := range pages {
		for _, block := range docs.Blocks(text) {
			if block.Language != "yaml" || !strings.Contains(block.Text, controllerFile) {
				continue
			}
			n++
			path := filepath.Join(t.TempDir(), "controller.yaml")
			writeConfig(t, path, "%s", block.Text)
			if _, _, err := parse([]string{serveRun, "--config", path}); err != nil {
				t.Errorf("%s: %v in\n%s", name, err, block.Text)
			}
		}
	}
	if n < 3 {
		t.Errorf("only %d examples were found", n)
	}
}

// To update the page: scripts/reference.
func TestReferenceOfControllerFile(t *testing.T) {
	var rows strings.Builder
	keys := (&serveCmd{settings: settingsOf(grammar(t).Model)}).keys()
	for _, s := range settingsOf(grammar(t).Model) {
		variables := "`" + strings.Join(s.Tag.Envs, "`, `") + "`"
		help, applied := keys.Replace(s.Help), "restart"
		if s.HasDefault && s.Default != "" && s.Default != "0" && !strings.Contains(help, s.Default) && !strings.Contains(help, "efault") {
			help += fmt.Sprintf(" Default: `%s`.", s.Default)
		}
		if s.Tag.Has("reload") {
			applied = "reload"
		}
		fmt.Fprintf(&rows, "| `%s` | %s | %s | %s |\n", s.key, variables, applied, docs.Cell(help))
	}
	docs.Check(t, "../..", "controller-yaml.md", fmt.Sprintf(controllerFilePage, docs.Generated, &rows), *update)
}

const controllerFilePage = "# controller.yaml\n\n" +
	"A controller reads its configuration from `/etc/rc/controller.yaml`, or from the file passed to `rcd serve` with\n" +
	"`--config`. All keys are optional, and an empty value counts as unset. For example:\n\n" +
	"```yaml\n" +
	"# /etc/rc/controller.yaml\n" +
	"advertise: gpu-1.example.com:7400\n" +
	"http: :443\n" +
	"http_cert: /etc/rc/cert.pem\n" +
	"http_key: /etc/rc/key.pem\n" +
	"log_level: warn\n" +
	"```\n\n" +
	"%s\n" +
	"## Environment variables and flags\n\n" +
	"You can also set each key with an environment variable or a flag, such as `RCD_HTTP_CERT` or `--http-cert` for\n" +
	"`http_cert`. Flags override environment variables, which override the file. Secrets have no flags, because other users\n" +
	"can see command lines.\n\n" +
	"## Check and reload\n\n" +
	"After editing the file, validate it and reload the controller:\n\n" +
	"```\n" +
	"rcd config check\n" +
	"systemctl reload rcd-serve\n" +
	"```\n\n" +
	"`rcd config check` prints each value and its source, or the line that contains an error. If you reload an invalid file,\n" +
	"the controller logs the error and keeps its configuration.\n\n" +
	"Keys marked *restart* below keep their old values until the controller restarts. The controller log and\n" +
	"`systemctl status rcd-serve` list these pending changes.\n\n" +
	"## Keys\n\n" +
	"| key | variable | a change needs a | description |\n" +
	"|---|---|---|---|\n" +
	"%s"
