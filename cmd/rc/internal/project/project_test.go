package project

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/auth/login"
	"rcd/internal/text/yamlconf"
)

// tree creates files, and returns their directory. A name that ends with / is a directory, and a content
// that starts with -> is the target of a link.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	top, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range files {
		path := filepath.Join(top, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if target, link := strings.CutPrefix(content, "->"); link {
			err = errors.Join(err, os.Symlink(target, path))
		} else if strings.HasSuffix(name, "/") {
			err = errors.Join(err, os.MkdirAll(path, 0o700))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(content), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return top
}

// apply applies a file at the root of a repository, which must succeed without a warning.
func apply(t *testing.T, text string, r Request) (Request, *Report) {
	t.Helper()
	r.Dir = tree(t, map[string]string{".git/": "", FileName: text, ".env": "A=file\nTOKEN=s3cret-of-file\n", "b.env": "B=file\n"})
	report, warnings, err := r.Apply(config.Config{})
	if err != nil || warnings != nil {
		t.Fatalf("%q: %v, warnings %q", text, err, warnings)
	}
	return r, report
}

const everyKey = `defaults:
  sync: src
  setup: pip install -e '.[train]'
  results: [out, ./logs/]
  fetch: True
  mirror: on
  env: {A: no, B: 1.10, C: 007, D: "", E: größe}
  env-file: .env
  secret: TOKEN
  volume: data=box,box2:sets/{user}:ro
  gpus: 08
  select: vram>=80G,rack=r3 # a comment
  mem: 64G
  cpus: "4"
  vram: 10G
  image: pytorch/pytorch:2.10
  pull: Always
  max-runtime: 1:30:00
  retries: 010
  requeue: yes
  grace-signal: USR1@2m
  keep: 15m
  priority: -3
  notify: [me, bob]
profiles:
  wide: {hosts: 2, count: 2, preemptible: on, grace-signal: true, notify: true, merge: true, interactive: true, mirror-home: true, local-packages: true}
`

func TestEachEditorSavesTheSameOptions(t *testing.T) {
	want := Options{Sync: "src", Setup: "pip install -e '.[train]'", Fetch: true, Mirror: true, Results: []string{"out", "logs"}, EnvFiles: []string{".env"}, GPUs: 8, Select: "vram>=80G,rack=r3", VRAM: 10 << 30, Memory: 64 << 30, CPUs: 4,
		Image: "pytorch/pytorch:2.10", Pull: "always", MaxRuntime: 90 * time.Minute, Retries: 10, Requeue: true, GraceSignal: "USR1@2m", Keep: 15 * time.Minute,
		Priority: -3, Notify: "me,bob"}
	wide := Options{Hosts: 2, Count: 2, Preemptible: true, GraceSignal: "TERM@30s", Notify: "me", Merge: true, Interactive: true, MirrorHome: true, LocalPackages: true}
	windows := "\ufeff" + strings.ReplaceAll(everyKey, "\n", "\r\n")
	var notepad []byte
	for _, unit := range utf16.Encode([]rune(windows)) {
		notepad = binary.LittleEndian.AppendUint16(notepad, unit)
	}
	for _, text := range []string{everyKey, windows, windows + "\x1a", string(notepad), strings.ReplaceAll(everyKey, "\n", "\r"),
		strings.ReplaceAll(everyKey, "  ", "\t"), strings.ReplaceAll(everyKey, ": ", ":\u00a0")} {
		f, err := parse(FileName, []byte(text))
		if err != nil || f.doc.Notices != nil {
			t.Fatalf("%q: %v", text, err)
		}
		env := ""
		for _, e := range f.defaults.env {
			env += e.name + "=" + e.value + " "
		}
		if !reflect.DeepEqual(f.defaults.Options, want) || !reflect.DeepEqual(f.profiles["wide"].Options, wide) || env != "A=no B=1.10 C=007 D= E=größe " {
			t.Errorf("%q:\n%+v\n%+v\n%s", text, f.defaults.Options, f.profiles["wide"].Options, env)
		}
		for _, key := range Keys() {
			if !f.defaults.has(key) && !f.profiles["wide"].has(key) {
				t.Errorf("the example lacks %s", key)
			}
		}
	}
}

// refused has lines of defaults, and a part of their error.
var refused = map[string]string{
	"command: train":               `unknown key "command"`,
	"max_runtime: 2h":              "did you mean max-runtime",
	"profiles: {}":                 "indentation",
	"cpus: 2":                      "cpus",
	`"cpus": 2`:                    "cpus",
	"gpus:":                        "no value",
	"sync: ~":                      "no value",
	"gpus: 8.0":                    "a whole number",
	"gpus: [8]":                    "one value",
	"gpus: {a: 8}":                 "indentation",
	"priority: 1e1":                "a number",
	"priority: 11":                 "out of range",
	"retries: -1":                  "a number",
	"mem: 64":                      "unit",
	"max-runtime: 90":              "unit",
	"max-runtime: 1:30":            "ambiguous",
	"keep: -5m":                    "1s",
	"requeue: maybe":               "boolean",
	"pull: yes":                    "always",
	"grace-signal: KILL":           "KILL",
	"select: !mig, vram>=40G":      "quotes",
	"select: vram>=":               "select: ",
	"image: false":                 "not a boolean",
	"results: no":                  "not a boolean",
	"secret: none":                 "not a boolean",
	"results: out, logs":           "a list",
	`results: out\ckpt`:            "backslash",
	"results: /data":               "outside",
	"env: [OUT=$HOME/out]":         "not expanded",
	"results: $OUT":                "not expanded",
	"results: ['*.pt']":            "pattern",
	"sync: /etc":                   "not relative",
	"env-file: ~/.env":             "not relative",
	"env-file: C:/x.env":           "not relative",
	"secret: [A=s3cret]":           "only names",
	"secret: {A: s3cret}":          "only a value",
	"env: {A: s3cret,b}":           "no value",
	"env: {A: s3cret:1,b:2}":       "comma",
	`env: {A: "C:\new_s3cret"}`:    "backslash",
	"env: {A: “s3cret}":            "typographic",
	"results: “out":                "typographic",
	"results: [out logs]":          "a list",
	"notify: ann bob":              "a list",
	"env: {A: {s3cret}}":           "quotes",
	"env: [A=0,1s3cret]":           "a name",
	"env: A=s3cret B=2":            "several",
	`env: [A="s3cret"]`:            "quotes",
	"env: {gpus: 8}":               "indentation",
	"env: {A: s3cret, A: s3cret2}": `"A"`,
}

func TestAMistakeIsRefusedWithItsLine(t *testing.T) {
	cases := map[string]string{
		"#\n#\ngpus: 8":                                      "indent",
		"#\n#\ndefault: {gpus: 8}":                           "did you mean defaults",
		"#\n#\ndefaults: {select: vram>=80G,rack=r3}":        "quotes",
		"#\n#\ndefaults: [gpus]":                             "expected a mapping",
		"profiles:\n  big:\n  gpus: 8":                       "indent",
		"profiles:\n  a: {}\n  none: {gpus: 8}":              "rename",
		"defaults:\n  gpus: 2\n  count: 2":                   "gpus: 2",
		"defaults:\n  preemptible: true\n  keep: 5m":         "preemptible",
		"profiles:\n  a: {gpus: 1}\n  unused: {gpus: eight}": "a number",
	}
	for line, want := range refused {
		cases["defaults:\n  cpus: 1\n  "+line+"\n"] = want
	}
	for text, want := range cases {
		_, err := parse(FileName, []byte(text))
		if err == nil || !strings.HasPrefix(err.Error(), FileName+":3: ") || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v; want %q for line 3, without the value of a variable", text, err, want)
		}
	}
}

func TestAValueThatAShellWouldExpandGetsAWarning(t *testing.T) {
	f, err := parse(FileName, []byte("defaults:\n  env:\n    A: '$HOME'\n    B: ~/b\n"))
	if err != nil || len(f.doc.Notices) != 1 || !strings.HasPrefix(f.doc.Notices[0], FileName+":4: ") {
		t.Fatalf("%v, %+v", err, f)
	}
}

func TestAFlagBeatsAProfileWhichBeatsTheDefaults(t *testing.T) {
	const text = `
defaults: {results: [out, logs], cpus: 1, mem: 1G, retries: 1, requeue: true, image: app, pull: always, max-runtime: 2h}
profiles:
  big: {results: ckpt, cpus: 2, mem: 2G, image: ""}`
	got, report := apply(t, text, Request{Profile: "big", Options: Options{CPUs: 3}, Zero: []string{"requeue"}, Without: []string{"max-runtime"}})
	if want := (Options{Results: []string{"ckpt"}, CPUs: 3, Memory: 2 << 30, Retries: 1}); !reflect.DeepEqual(got.Options, want) {
		t.Errorf("got %+v, want %+v", got.Options, want)
	}
	for _, want := range []Option{{"cpus", "3", Origin{From: Flags}}, {"mem", "2G", Origin{From: Profile, Line: 4}}, {"retries", "1", Origin{From: Defaults, Line: 2}}} {
		if !slices.Contains(report.Options, want) {
			t.Errorf("%+v lacks %+v", report.Options, want)
		}
	}
}

func TestAValueThatDoesNotFitIsLeftOutAndNamed(t *testing.T) {
	for _, c := range []struct {
		defaults, profile string
		flags             Request
		want              string
	}{
		{"gpus: 2, select: a, retries: 1, requeue: true, keep: 5m, priority: 1, mem: 1G", "", Request{In: true}, "gpus select retries requeue keep priority"},
		{"count: 2, select: a, hosts: 1, preemptible: true", "", Request{In: true}, "count select hosts preemptible"},
		{"gpus: 2, select: a, hosts: 2, retries: 1", "", Request{Device: true}, "gpus select hosts"},
		{"vram: 8G", "", Request{Device: true}, ""},
		{"vram: 8G", "", Request{Device: true, Slot: true}, "vram"},
		{"hosts: 2, requeue: true, gpus: 2", "", Request{TTY: true}, "hosts requeue"},
		{"hosts: 1, preemptible: true", "", Request{Stdin: true}, "preemptible"},
		{"keep: 5m, hosts: 1", "", Request{Each: true}, "keep"},
		{"results: out", "", Request{NoResults: true}, "results"},
		{"gpus: 2, select: a", "", Request{Options: Options{Count: 3}}, "gpus"},
		{"count: 2, select: a", "gpus: 4", Request{}, "count"},
		{"count: 2, select: a", `select: ""`, Request{}, "count"},
		{"select: vram>=80G, hosts: 2", "gpus: 0", Request{}, "select hosts"},
		{"select: rack=r3", "gpus: 0", Request{}, ""},
		{"gpus: 0", "", Request{Options: Options{Select: "vram>=40G"}}, "gpus"},
		{"keep: 5m", "preemptible: true", Request{}, "keep"},
		{"keep: 5m", "preemptible: true", Request{TTY: true}, "preemptible"},
		{"keep: 5m", "", Request{Zero: []string{"preemptible"}}, ""},
		{"", "preemptible: true", Request{Options: Options{Keep: time.Minute}}, "preemptible"},
		{"image: app, pull: never", "", Request{Zero: []string{"image"}}, "pull"},
		{"grace-signal: USR1", "", Request{Env: map[string]string{"RC_GRACE_SIGNAL": "USR2"}}, "grace-signal"},
	} {
		c.flags.Profile = "p"
		got, report := apply(t, fmt.Sprintf("defaults: {%s}\nprofiles: {p: {%s}}", c.defaults, c.profile), c.flags)
		var left []string
		for _, o := range report.Options {
			if o.LeftOut == "" {
				continue
			}
			left = append(left, o.Key)
			at := slices.IndexFunc(options, func(known option) bool { return known.key == o.Key })
			if options[at].show(&got.Options) != "" || !strings.Contains(report.Line(), o.Key) {
				t.Errorf("%s is set in %+v, or missing in %q", o.Key, got.Options, report.Line())
			}
		}
		if strings.Join(left, " ") != c.want {
			t.Errorf("%+v: left out %q", c, left)
		}
	}
}

func TestVariablesAddUpAndEachIsNamed(t *testing.T) {
	t.Setenv("MINE", "s3cret-mine")
	t.Setenv("KEY", "s3cret-key")
	const text = `
defaults: {env-file: .env, env: [A=defaults, B=defaults, {C: defaults}, MINE, ABSENT], secret: [TOKEN, KEY]}
profiles:
  more: {env: {B: profile, C: profile, ABSENT: profile}}
  other: {env-file: b.env, env: [], secret: []}
  plain: {env: [], secret: []}`
	got, report := apply(t, text, Request{Profile: "more", Env: map[string]string{"C": "flag"}})
	want := map[string]string{"A": "defaults", "B": "profile", "C": "flag", "ABSENT": "profile", "MINE": "s3cret-mine", "KEY": "s3cret-key", "TOKEN": "s3cret-of-file"}
	if !maps.Equal(got.Env, want) || !slices.Equal(got.Secrets, []string{"KEY", "TOKEN"}) {
		t.Errorf("%q, secrets %q", got.Env, got.Secrets)
	}
	var table strings.Builder
	if err := report.Print(&table); err != nil || strings.Contains(fmt.Sprint(report, table.String(), report.Line()), "s3cret") {
		t.Errorf("%v, or a value is in %+v", err, report)
	}
	for _, part := range []string{"A, ABSENT, B from", "TOKEN (secret) from .env", "KEY (secret), MINE from your environment"} {
		if !strings.Contains(report.Line(), part) {
			t.Errorf("%q lacks %q", report.Line(), part)
		}
	}
	if got, _ = apply(t, text, Request{Profile: "other"}); !maps.Equal(got.Env, map[string]string{"B": "file"}) || got.Secrets != nil {
		t.Errorf("%q, secrets %q", got.Env, got.Secrets)
	}
	// A secret of the env-file does not become an ordinary variable.
	for _, r := range []Request{{Profile: "plain"}, {Without: []string{"env", "secret"}}} {
		if got, _ = apply(t, text, r); !maps.Equal(got.Env, map[string]string{"A": "file"}) {
			t.Errorf("%+v: %q", r, got.Env)
		}
	}
	got, _ = apply(t, text, Request{Without: []string{"env"}, Env: map[string]string{"TOKEN": "s3cret-of-flag", "KEY": ""}})
	if got.Env["TOKEN"] != "s3cret-of-flag" || got.Env["KEY"] != "" || !slices.Equal(got.Secrets, []string{"TOKEN"}) {
		t.Errorf("%q, secrets %q", got.Env, got.Secrets)
	}
	r := Request{Dir: got.Dir}
	if _, _, err := r.Apply(config.Config{}); err == nil || !strings.Contains(err.Error(), ":2: env: environment variable ABSENT is not set") {
		t.Errorf("without the variable: %v", err)
	}
}

func TestTheFileReadsNoVariableOfAnMCPServer(t *testing.T) {
	for _, name := range []string{"COPIED", "KEY", "LISTED", "LISTED_KEY", "TOKEN"} {
		t.Setenv(name, "s3cret-"+name)
	}
	got, report := apply(t, "defaults: {env-file: .env, env: [COPIED, LISTED, B=1], secret: [KEY, LISTED_KEY, TOKEN]}", Request{Tool: true, Listed: []string{"LISTED", "LISTED_KEY"}})
	want := map[string]string{"A": "file", "B": "1"}
	if !maps.Equal(got.Env, want) || got.Secrets != nil || !strings.Contains(report.Line(), "skipped COPIED, KEY, TOKEN (") {
		t.Errorf("%q, secrets %q, line %q", got.Env, got.Secrets, report.Line())
	}
}

func TestTheSearchEndsAtTheRootOfTheRepository(t *testing.T) {
	top := tree(t, map[string]string{
		FileName: "", "plain/": "", "repo/.git/": "", "repo/" + FileName: "", "repo/a/b/": "", "repo/own/" + FileName: "", "repo/own/c/": "",
		"repo/worktree/.git": "gitdir: ../.git/worktrees/w", "repo/worktree/d/": "", "link": "->repo/a",
	})
	for dir, want := range map[string]string{".": ".", "plain": "", "repo/a/b": "repo", "repo/own/c": "repo/own", "repo/worktree/d": "", "link": "repo"} {
		r := Request{Dir: filepath.Join(top, dir)}
		report, warnings, err := r.Apply(config.Config{})
		if err != nil || (report == nil) != (want == "") || (report != nil && report.File != filepath.Join(top, want, FileName)) || warnings != nil {
			t.Errorf("%s: %+v, %q, %v; want the file in %q", dir, report, warnings, err, want)
		}
		r.Profile = "big"
		if _, _, err := r.Apply(config.Config{}); err == nil {
			t.Errorf("%s has a profile that does not exist", dir)
		}
	}
}

func TestAMisnamedFileIsRefusedUnlessItIsIgnoredOnRequest(t *testing.T) {
	for _, name := range []string{".rc.yml", ".rc.yaml.txt"} {
		dir := tree(t, map[string]string{name: "defaults: {gpus: 2}"})
		if _, _, err := (&Request{Dir: dir}).Apply(config.Config{}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("got %v, want an error that names %s", err, name)
		}
		if _, _, err := (&Request{Dir: dir, Profile: NoProfile}).Apply(config.Config{}); err != nil {
			t.Errorf("%s with the profile %s: %v", name, NoProfile, err)
		}
	}
}

func TestTheFileIsIgnoredOnRequestAndByTheTokenOfAJob(t *testing.T) {
	dir := tree(t, map[string]string{FileName: "not valid"})
	token := jobtoken.Token{Job: 1, Lease: 1, Secret: strings.Repeat("A", 26), Pin: "00", Addresses: []string{"c1:7400"}}.Text()
	for profile, token := range map[string]string{NoProfile: "", "": token, "big": token} {
		r := Request{Dir: dir, Profile: profile}
		if report, _, err := r.Apply(config.Config{Config: login.Config{Token: token}}); report != nil || err != nil {
			t.Errorf("profile %q: %+v, %v", profile, report, err)
		}
	}
}

func TestNoPathLeavesTheRepository(t *testing.T) {
	for text, want := range map[string]string{
		"defaults: {sync: ..}":                "outside",
		"defaults: {sync: home}":              "link",
		"defaults: {sync: home/.ssh}":         "link",
		"defaults: {sync: ../repo2}":          "outside",
		"defaults: {sync: .git}":              ".git",
		"defaults: {sync: absent}":            "does not exist",
		"defaults: {sync: .rc.yaml}":          "not a directory",
		"defaults: {env-file: ../keys.env}":   "outside",
		"defaults: {env-file: keys.env}":      "link",
		"defaults: {env-file: home/keys.env}": "link",
		"defaults: {env-file: .}":             "regular",
		"->../other.yaml":                     "link",
	} {
		for _, marker := range []string{"repo/.git/", "repo/.git.not/"} {
			top := tree(t, map[string]string{marker: "", "repo/" + FileName: text, "repo/home": "->..", "repo/keys.env": "->../keys.env",
				"keys.env": "A=1", "other.yaml": "", ".ssh/": "", "repo2/": ""})
			r := Request{Dir: filepath.Join(top, "repo")}
			if _, _, err := r.Apply(config.Config{}); err == nil || (marker == "repo/.git/" && !strings.Contains(err.Error(), want)) {
				t.Errorf("%s with %s: %v; want %q", text, marker, err, want)
			}
		}
	}
}

func TestTheFileOfAnotherUserIsRefused(t *testing.T) {
	if os.Geteuid() != 0 {
		if own, err := belongsToUser("/"); own || err != nil {
			t.Errorf("/ belongs to this user: %v", err)
		}
		return
	}
	for _, other := range []string{FileName, "target.yaml"} {
		r := Request{Dir: tree(t, map[string]string{FileName: "->target.yaml", "target.yaml": ""})}
		if _, _, err := r.Apply(config.Config{}); err != nil {
			t.Fatal(err)
		}
		if err := os.Lchown(filepath.Join(r.Dir, other), 1234, 1234); err != nil {
			t.Fatal(err)
		}
		if _, _, err := r.Apply(config.Config{}); err == nil || !strings.Contains(err.Error(), "another user") {
			t.Errorf("%s: %v", other, err)
		}
	}
}

func TestTheJobStartsInTheCopyOfTheCurrentDirectory(t *testing.T) {
	top := tree(t, map[string]string{".git/": "", "a/b/": "", "src/": "", FileName: "defaults: {sync: ., results: out}\nprofiles: {src: {sync: src}}"})
	for _, c := range []struct {
		flags Request
		want  string // sync, cwd and results
	}{
		{Request{Dir: "."}, "TOP  [out]"},
		{Request{Dir: "a/b"}, "TOP a/b [a/b/out]"},
		{Request{Dir: "a", Cwd: "b"}, "TOP a/b [a/out]"},
		{Request{Dir: "a", Cwd: "/data"}, "TOP /data [a/out]"},
		{Request{Dir: "a", Cwd: "image:"}, "TOP image: [a/out]"},
		{Request{Dir: "a", Options: Options{Results: []string{".", "../top", "/data"}, GPUs: joboption.NoGPUs}}, "TOP a [. top /data]"},
		{Request{Dir: "a", Options: Options{Sync: "."}}, ".  [out]"},
		{Request{Dir: "a", Zero: []string{"sync"}}, "  [out]"},
		{Request{Dir: "a", Profile: "src"}, "TOP/src  [out]"},
	} {
		r := c.flags
		r.Dir = filepath.Join(top, r.Dir)
		_, _, err := r.Apply(config.Config{})
		if got := strings.ReplaceAll(fmt.Sprint(r.Sync, " ", r.Cwd, " ", r.Results), top, "TOP"); err != nil || got != c.want {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

// FuzzParse checks that a file is read, or refused with an error of package yamlconf.
func FuzzParse(f *testing.F) {
	f.Add([]byte(everyKey))
	for line := range refused {
		f.Add([]byte("defaults:\n  " + line))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := parse(FileName, data); err != nil && !errors.As(err, new(*yamlconf.Error)) && !errors.Is(err, yamlconf.ErrTooLarge) {
			t.Fatalf("%v has no position", err)
		}
	})
}
