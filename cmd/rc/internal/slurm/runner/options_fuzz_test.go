package runner

import (
	"slices"
	"strings"
	"testing"
)

// FuzzExport checks that --export passes each variable once, and only those that it selects.
func FuzzExport(f *testing.F) {
	for _, spec := range []string{"", "ALL,A=2", "NONE", `B,C="x,y",,A='`, "=x", "nil,A", ","} {
		f.Add(spec)
	}
	environ := []string{"A=1", "B=secret", "SLURM_CONF=c", "=C:=d"}
	f.Fuzz(func(t *testing.T, spec string) {
		items := ExportItems(spec)
		if again := ExportItems(strings.Join(items, ",")); !slices.Equal(again, items) {
			t.Fatalf("%q has the items %q, which are read as %q", spec, items, again)
		}
		env, all, err := Exported(environ, spec)
		if err != nil {
			return
		}
		seen := map[string]bool{}
		for _, pair := range env {
			name, _, _ := strings.Cut(pair, "=")
			inherited := slices.Contains(environ, pair) && (all || name == "SLURM_CONF" || slices.Contains(items, name))
			if selected := inherited || slices.Contains(items, pair); name == "" || seen[name] || !selected {
				t.Fatalf("%q passes %q among %q", spec, pair, env)
			}
			seen[name] = true
		}
		if !seen["SLURM_CONF"] || (all && !seen["B"]) {
			t.Fatalf("%q passes only %q", spec, env)
		}
	})
}

// FuzzOutputPattern checks that a file name grows by a bounded factor, and that both ways to escape
// a pattern give it back.
func FuzzOutputPattern(f *testing.F) {
	for _, pattern := range []string{"slurm-%A_%4a.out", "%x/%J-%99999999999999999999t%", `a\%j\\`, "%3%%q"} {
		f.Add(pattern)
	}
	v := patternValues{job: "12", step: "0", name: "train", user: "ann", host: "box"}
	f.Fuzz(func(t *testing.T, pattern string) {
		if name := v.expand(pattern); len(name) > len(pattern)+strings.Count(pattern, "%")*maxPatternWidth {
			t.Fatalf("%q expands to %d bytes", pattern, len(name))
		}
		escaped := strings.ReplaceAll(pattern, "%", "%%")
		if strings.Contains(pattern, `\`) {
			escaped = strings.ReplaceAll(pattern, `\`, `\\`)
		}
		if name := v.expand(escaped); name != pattern {
			t.Fatalf("%q expands to %q, want %q", escaped, name, pattern)
		}
	})
}
