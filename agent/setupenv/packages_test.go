package setupenv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/jobenv/packagelist"
)

const (
	showPackages = `cat "$RC_ENV"/has/* 2>&- || :`
	forkOfSix    = "editable six==1 \"lib/six\"\n"
)

func newPythonHost(t *testing.T) *host {
	h := newHost(t)
	self, err := os.Executable()
	must(t, err)
	for name := range fakePrograms {
		must(t, os.Symlink(self, filepath.Join(h.dir, "bin", name)))
	}
	return h
}

func withList(list string) submitted {
	return submitted{packagelist.FileName: list, "lib/six/setup.py": ""}
}

// wantCached runs a job that must print a notice without building.
func (h *host) wantCached(p Plan, files submitted, notice string) {
	h.t.Helper()
	out, err := h.command(p, files, ":").CombinedOutput()
	if err != nil || !strings.Contains(string(out), notice) || strings.Contains(string(out), "building") {
		h.t.Errorf("got %v, want %q and no build:\n%s", err, notice, out)
	}
}

func TestLocalPackagesComeFirstAndArePartOfTheKey(t *testing.T) {
	for _, project := range []string{"", "mirrored"} {
		h := newPythonHost(t)
		p := Plan{Text: "cd lib\npip install numpy six; [ ! -e ../" + packagelist.FileName + " ]", Project: project}
		files := withList("install numpy==1\n" + forkOfSix)
		h.want(h.command(p, files, showPackages), "numpy=1 six=fork ", "not cached")
		h.want(h.command(p, files, showPackages), "numpy=1 six=fork ", "")
		h.want(h.command(p, withList("install numpy==2\n"+forkOfSix), showPackages), "numpy=2 six=fork ", "the local packages changed")
		// Cloning the earlier environment would keep packages that are no longer listed: first the
		// fork of six, and in the next job the local version of numpy.
		h.want(h.command(p, withList("install numpy==1\n"), showPackages), "numpy=1 six=2 ", "the local packages changed")
		h.want(h.command(p, submitted{"lib/a": ""}, showPackages), "numpy=2 six=2 ", "the local packages changed")
	}
}

func TestACloneNeverKeepsADroppedPackage(t *testing.T) {
	h := newPythonHost(t)
	p := Plan{Text: "true", Project: "p"}
	h.want(h.command(p, withList("install six==1\n"), showPackages), "six=1 ", "not cached")
	h.want(h.command(p, withList("install dateutil==1\nconstrain six==1\n"), showPackages), "dateutil=1 six=1 ", "starting from a clone")
	h.want(h.command(p, withList("install numpy==1\n"), showPackages), "numpy=1 ", "the local packages changed")
}

func TestEqualVersionsMatchInAnySpelling(t *testing.T) {
	for versions, want := range map[[2]string]bool{
		{"1.0.0", "1.0"}: true, {"1", "1.0"}: true, {"2.5.0+cu124", "2.5.0"}: true, {"2024.1", "2024.01"}: true,
		{"1.0rc1", "1.0.0-RC1"}: true, {"1.0.0.post1", "1.0.post1"}: true,
		{"1.10", "1.1"}: false, {"10", "1"}: false, {"1.0.1", "1.1"}: false, {"0.1", "1"}: false,
		{"1.0rc1", "1.0"}: false, {"1.0.post1", "1.0.1"}: false,
	} {
		if got := (distribution{version: versions[0]}).matches(packagelist.Package{Version: versions[1]}); got != want {
			t.Errorf("%q: got %v, want %v", versions, got, want)
		}
	}
}

func TestARecipeWithoutLocalPackagesKeepsItsKey(t *testing.T) {
	if got, want := (recipe{Text: "true"}).key(), sumOf([]byte(`{"text":"true"}`))[:16]; got != want {
		t.Errorf("the key is %s, want %s", got, want)
	}
}

func TestLocalPackagesReplaceThoseOfTheHost(t *testing.T) {
	h := newPythonHost(t)
	p := Plan{Text: "# nothing", Project: "p"}
	const script = showPackages + `; [ ! -e "$RC_ENV/` + fakeSite + `/zz_rc_image.pth" ] || echo host`
	h.want(h.command(p, nil, script), "host\n", "built")
	h.want(h.command(p, withList("install numpy==1\n"), script), "numpy=1 ", "built")
	h.want(h.command(p, withList("install numpy==2\n"), script), "numpy=2 ", "starting from a clone")
	p.Text = "# python: 3.11"
	if version := (&job{Plan: p, local: localPackages{sum: "any"}}).preferredVersion(); version != "3.11" {
		t.Errorf("the preferred Python is %q", version)
	}
}

func TestEveryJobLearnsHowItsPackagesDiffer(t *testing.T) {
	unbuildable := withList("install dateutil==1\n"+forkOfSix).with("lib/six/setup.py", "torch")
	for name, c := range map[string]struct {
		setup          string
		files          submitted
		stdout, notice string
	}{
		"macOS only":         {"", withList("install mlx==1\nconstrain numpy==1\n" + forkOfSix), "numpy=1 six=fork ", "not installed: mlx (unavailable for this host); see: rc logs j-1"},
		"missing version":    {"", withList("install numpy==3\ninstall six==1\n"), "six=1 ", "not installed: numpy (unavailable for this host)"},
		"missing dependency": {"", withList("install dateutil==1\nconstrain six==3\nkeep six==3\n"), "", "not installed: dateutil"},
		"accepted":           {"pip install numpy # accept: numpy", withList("keep numpy==1\n"), "numpy=2 ", "numpy==1 (the job has 2)"},
		"pin in setup":       {"pip install numpy==2", withList("install numpy==1\ncheck numpy==1 exempt\n"), "numpy=2 ", "numpy==1 (the job has 2)"},
		"unbuildable fork":   {"", unbuildable, "dateutil=1 ", "not installed: six (failed to build)"},
		"setup's variables":  {"BUILD_WITH=torch pip install six", unbuildable, "dateutil=1 six=fork ", ""},
		"invalid list":       {"pip install six", withList("install --pre\n"), "six=2 ", "their list is invalid"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPythonHost(t)
			p := Plan{Text: "# python: 3.11\n" + c.setup}
			h.want(h.command(p, c.files, showPackages), c.stdout, "built")
			h.wantCached(p, c.files, c.notice)
		})
	}
}

func TestAnEditableProjectWithABrokenRequirementKeepsTheOthers(t *testing.T) {
	h := newPythonHost(t)
	files := withList("constrain mlx==1\nconstrain numpy==1\nconstrain progressbar==1\n"+forkOfSix).
		with("lib/six/requirements.txt", "mlx numpy progressbar")
	h.want(h.command(Plan{Text: "true"}, files, showPackages), "numpy=1 progressbar=1 six=fork ", "built")
}

func TestLosingTheListIsNotBlamedOnTheHostsPython(t *testing.T) {
	h := newPythonHost(t)
	p := Plan{Text: "# python: 3.11"}
	h.want(h.command(p, withList("install numpy==1\n"), showPackages), "numpy=1 ", "built")
	h.want(h.command(p, nil, "true"), "", "the local packages changed")
}

func TestATemporaryFailureIsNotCached(t *testing.T) {
	for _, text := range []string{
		"No solution found when resolving\ncause: Failed to fetch: http://index/simple/numpy/",
		"No solution found\nhint: An index URL could not be queried due to a lack of valid authentication credentials",
		"Failed to build `numpy`\nNo space left on device (os error 28)",
		"an unknown error",
	} {
		h := newPythonHost(t)
		p, files := Plan{Text: "pip install six"}, withList("install numpy==1\n")
		h.want(h.command(p, files, showPackages, "FAKE_ERROR="+text), "six=2 ", "not installed")
		h.want(h.command(p, files, showPackages, submitEnv+"=j-1"), "six=2 ", "not installed") // a job in the same array does not rebuild
		h.want(h.command(p, files, showPackages), "numpy=1 six=2 ", "lacks some local packages")
	}
	h := newPythonHost(t)
	p, files := Plan{Text: "true"}, withList("install numpy==1\n")
	h.start(h.command(p, files, showPackages, "FAKE_ERROR=signal"), "terminated by").end(137, "")
	h.want(h.command(p, files, showPackages), "numpy=1 ", "not cached")
}

func TestOnlyLiteralAssignmentsReachLocalBuilds(t *testing.T) {
	got := literalAssignments(`# OLD=1
export A=1; B="-Dx=on -Dy=on" PATH=/bin C=$HOME D="$(id)" pip install 'x E=1' F==1.0 && G='a b' make`)
	if want := []string{"A=1", `B="-Dx=on -Dy=on"`, "G='a b'"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
