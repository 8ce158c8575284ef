package diff

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/filecopy"
	"rcd/internal/files/bundle/pack"
	"rcd/internal/testing/nonzero"
	"rcd/wire"
)

// withFiles returns a job with files. A name that ends in / is a directory, in @ a link, and in * a program.
func withFiles(t *testing.T, id string, files map[string]string) *subject {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, strings.TrimRight(name, "/@*"))
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if err != nil {
			t.Fatal(err)
		}
		switch name[len(name)-1] {
		case '/':
			err = os.Mkdir(path, 0o755)
		case '@':
			err = os.Symlink(text, path)
		default:
			if err = os.WriteFile(path, []byte(text), 0o600); err == nil && strings.HasSuffix(name, "*") {
				err = os.Chmod(path, 0o700)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	tree, err := pack.Tree(t.Context(), dir, pack.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return &subject{Side: Side{ID: id, State: "failed"}, job: &wire.Job{Bundle: &wire.Bundle{}}, code: sourceOf(tree)}
}

func compared(t *testing.T, before, after *subject, devices ...wire.DeviceView) *Report {
	t.Helper()
	c := &comparison{Request: Request{Progress: func(filecopy.Progress) {}}, old: before, new: after, report: newReport()}
	c.report.Old, c.report.New = before.Side, after.Side
	if err := c.compareCode(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.compareSettings(devices)
	return c.report
}

func printed(t *testing.T, r *Report, format string, colours bool) string {
	t.Helper()
	var out strings.Builder
	if err := r.Print(&table.Page{Writer: &out, Colours: colours}, format); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func wantChanges(t *testing.T, got []Change, want ...string) {
	t.Helper()
	var texts []string
	for _, c := range got {
		texts = append(texts, fmt.Sprintf("%s: %s > %s", c.Name, *orDash(c.Old), *orDash(c.New)))
	}
	if !slices.Equal(texts, want) {
		t.Errorf("got %q, want %q", texts, want)
	}
}

// orDash returns a dash for a value that is not set.
func orDash(value *string) *string {
	if value == nil {
		return new("-")
	}
	return value
}

func TestEachKindOfChangeOfAFileIsNamed(t *testing.T) {
	large := strings.Repeat("x", maxText)
	r := compared(t, withFiles(t, "j-1", map[string]string{
		"a.bin": "\x001", "best@": "a.bin", "gone/x": "x\n", "kept@": "a.bin", "large": large + "1", "large-same": large + "1", "now-dir": "1\n",
		"now-link": "", "out/": "", "run.sh": "true\n", "same": "1\n", "size": "1\n",
	}), withFiles(t, "j-2", map[string]string{
		"a.bin": "\x0012", "best@": "same", "empty/": "", "kept@": "a.bin", "large": large + "2", "large-same": large + "1", "now-dir/x": "",
		"now-link@": "same", "out/new": "1\n", "run.sh*": "true\n", "same": "1\n", "size": "2\n",
	}))
	var got []string
	for _, f := range r.Files {
		got = append(got, fmt.Sprint(f.title(), " ", f.Patch != ""))
	}
	want := []string{
		"changed a.bin: binary, 2 B -> 3 B false", "changed best: link to a.bin -> link to same false", "added empty: empty directory false",
		"removed gone/x true", "changed large: too large to show, 1.0 MB false", "removed now-dir true", "added now-dir/x: empty file false",
		"changed now-link: empty file -> link to same false", "added out/new true", "changed run.sh: mode 600 -> 700 false", "changed size true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestLargeFilesAreComparedWithoutADownload(t *testing.T) {
	large := strings.Repeat("x", 2*maxText)
	before := withFiles(t, "j-1", map[string]string{"edited": large + "1", "same": large, "train.py": "1\n"})
	var fetched atomic.Int64
	fetch := before.code.Fetch
	before.code.Fetch = func(ctx context.Context, sum string) ([]byte, error) {
		object, err := fetch(ctx, sum)
		fetched.Add(int64(len(object)))
		return object, err
	}
	r := compared(t, before, withFiles(t, "j-2", map[string]string{"edited": large + "2", "same": large, "train.py": "2\n"}))
	if len(r.Files) != 2 || fetched.Load() > 2000 {
		t.Errorf("%d files differ after a download of %d bytes, want 2 and only the lists and train.py", len(r.Files), fetched.Load())
	}
}

func TestAnEditIsShownAlsoAfterManyNewFiles(t *testing.T) {
	files := map[string]string{"train.py": "2\n"}
	for i := range maxTexts / maxText {
		files[fmt.Sprintf("data/%02d", i)] = strings.Repeat("\x00", maxText)
	}
	r := compared(t, withFiles(t, "j-1", map[string]string{"train.py": "1\n"}), withFiles(t, "j-2", files))
	if last := r.Files[len(r.Files)-2:]; last[0].Omitted != Many || last[1].Patch == "" {
		t.Errorf("got %+v, want a file that was not read, and the patch of train.py", last)
	}
}

func TestFilesCannotControlTheTerminal(t *testing.T) {
	r := compared(t, withFiles(t, "j-1", map[string]string{"a\x1b\n": "a\tb\n"}), withFiles(t, "j-2", map[string]string{"a\x1b\n": "a\tb\r\n\x1b[2J\u202e\x9b\n"}))
	for _, format := range []string{table.FormatTable, table.FormatName, table.FormatJSON, table.FormatYAML} {
		if out := printed(t, r, format, false); strings.ContainsAny(out, "\x1b\r\u202e") || strings.Contains(out, "\x9b") {
			t.Errorf("-o %s has control characters: %q", format, out)
		}
	}
	if out, want := printed(t, r, table.FormatTable, true), "\x1b[31m-a\tb\x1b[0m\n\x1b[32m+a\tb\\r\x1b[0m\n\x1b[32m+\\x1b[2J\\u202e\\x9b\x1b[0m\n"; !strings.Contains(out, want) {
		t.Errorf("got %q on a terminal, want %q in it", out, want)
	}
}

func TestWithoutTheCodeTheRestIsCompared(t *testing.T) {
	before, after := withFiles(t, "j-1", map[string]string{"a": "1"}), withFiles(t, "j-2", map[string]string{"a": "2"})
	before.code.Fetch = func(context.Context, string) ([]byte, error) { return nil, client.ErrBundleLost }
	before.Commit, after.Commit, after.job.Retries = "aaaa", "bbbb", 2
	r := compared(t, before, after)
	notes := strings.Join(r.Notes, "\n")
	if !r.Incomplete || !strings.Contains(notes, "j-1 is no longer stored") || !strings.Contains(notes, "git diff aaaa bbbb") {
		t.Errorf("incomplete: %v, with the notes %q", r.Incomplete, notes)
	}
	if out := printed(t, r, table.FormatTable, false); strings.Contains(out, "Same: code") {
		t.Errorf("the code counts as the same:\n%s", out)
	}
	wantChanges(t, r.Options, "retries: - > 2")
	after.code = before.code
	if compared(t, before, after).Incomplete {
		t.Error("two jobs with one bundle need its files")
	}
}

func TestEachOptionOfASubmitIsCompared(t *testing.T) {
	n := 0
	for option := range reflect.TypeFor[wire.SubmitRequest]().Fields() {
		var j wire.Job
		field := reflect.ValueOf(&j).Elem().FieldByName(option.Name)
		if !field.IsValid() || slices.Contains(notOptions, jsonName(option)) {
			continue
		}
		nonzero.Set(field)
		n++
		if len(changes((&subject{job: &wire.Job{}}).options(), (&subject{job: &j}).options())) != 1 {
			t.Errorf("%s makes no difference", option.Name)
		}
	}
	if n < 25 {
		t.Errorf("only %d options were found", n)
	}
	after := &wire.Job{MemoryBytes: 64 << 30, MaxRuntimeSeconds: 5400, Entrypoint: new(""), Env: map[string]string{"RC_GRACE_SIGNAL": "USR1@5m"}, State: "failed"}
	r := compared(t, &subject{job: &wire.Job{Requeue: true}}, &subject{job: after})
	wantChanges(t, r.Options, "entrypoint: - > ''", "grace-signal: - > USR1@5m", "max-runtime: - > 1h30m", "mem: - > 64G", "requeue: yes > -")
	wantChanges(t, r.Variables)
}

func TestNoValueOfASecretIsShown(t *testing.T) {
	before := withFiles(t, "j-1", map[string]string{"train.env": "export PASS=value-in-file-1\n"})
	after := withFiles(t, "j-2", map[string]string{"train.env": "export PASS=value-in-file-2\n"})
	before.job.Env, before.job.Secrets = map[string]string{"LOGIN": "value-of-login", "HF_TOKEN": "value-of-token-1", "SEED": ""}, []string{"PASS"}
	after.job.Env, after.job.Secrets = map[string]string{"HF_TOKEN": "value-of-token-2"}, []string{"LOGIN", "PASS"}
	r := compared(t, before, after)
	wantChanges(t, r.Variables, "HF_TOKEN: (not shown) > (not shown)", "LOGIN: (not shown) > (secret)", "SEED:  > -")
	if out := printed(t, r, table.FormatJSON, false); strings.Contains(out, "value-") || len(r.Files) != 1 {
		t.Errorf("want a changed file, and no value:\n%s", out)
	}
}

func TestCardsAreComparedWhileTheClusterKnowsThem(t *testing.T) {
	card := func(id, name string) wire.DeviceView {
		return wire.DeviceView{Device: wire.Device{ID: id, Labels: []wire.Label{{Key: "model", Value: name}, {Key: "driver", Value: "570"}, {Key: "uuid", Value: id}}}}
	}
	before := &subject{job: &wire.Job{ImageDigest: "sha256:1"}, devices: []string{"a:gpu0"}}
	after := &subject{job: &wire.Job{ImageDigest: "sha256:2"}, devices: []string{"b:gpu0", "b:gpu1"}}
	devices := []wire.DeviceView{card("a:gpu0", "A100"), card("b:gpu0", "H100"), card("b:gpu1", "H100")}
	wantChanges(t, compared(t, before, after, devices...).Card, "device: a:gpu0 > b:gpu0-1", "image digest: sha256:1 > sha256:2", "model: A100 > H100")
	r := compared(t, before, after, devices[1:]...)
	wantChanges(t, r.Card, "device: a:gpu0 > b:gpu0-1", "image digest: sha256:1 > sha256:2")
	if !strings.Contains(strings.Join(r.Notes, "\n"), "a:gpu0") {
		t.Errorf("no note names the retired device: %q", r.Notes)
	}
	after.devices = nil
	wantChanges(t, compared(t, before, after, devices...).Card)
}

func TestSecretsThatNoJobNamesAreHiddenToo(t *testing.T) {
	version := func(id string) *subject {
		s := withFiles(t, id, map[string]string{
			".env": "ANY=hidden\nLR=" + id, "deploy/.netrc": "password hidden " + id, "key.pem": "-----BEGIN PRIVATE KEY-----\nhidden" + id,
			"config.yaml": "api_key: hidden0123\nurl: https://ann:hidden@x.org\nlr: " + id + "\n",
			"train.py":    "login('hf_hiddenhiddenhiddenhidden')\nTOKEN = \"hiddenvalue\"\npad_token = tok.eos_token\nprint('" + id + "')\neos_token = '<|endoftext|>'\n",
		})
		s.job.Env = map[string]string{"PIP_INDEX_URL": "https://ann:hid@den-hidden" + id + "@pypi.example.org/simple"}
		return s
	}
	out := printed(t, compared(t, version("j-1"), version("j-2")), table.FormatTable, false)
	for _, want := range []string{"changed .env", "+lr: j-2", "tok.eos_token", "<|endoftext|>", "https://ann:***@pypi.example.org/simple"} {
		if !strings.Contains(out, want) || strings.Contains(out, "hidden") {
			t.Fatalf("want %q and no secret:\n%s", want, out)
		}
	}
}

// Tokens without a name can claim the submitter's name. Two withheld scripts would look the same.
func TestAJobWhoseSetupIsWithheldIsNotCompared(t *testing.T) {
	c := &comparison{owner: "ann"}
	for setup, wantRefusal := range map[string]bool{"": false, "make": false, wire.PrivateSetup: true} {
		err := c.checkOwner(t.Context(), &subject{job: &wire.Job{Submitter: "ann", Setup: setup}})
		if (err != nil) != wantRefusal {
			t.Errorf("setup %q: got the error %v, want a refusal: %t", setup, err, wantRefusal)
		}
	}
}
