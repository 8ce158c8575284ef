package setupenv

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/jobenv/packagelist"
)

// record returns a command that leaves the metadata of a package, with further files given as name and text.
func record(entry, name, version string, files ...string) string {
	dir := `"$RC_ENV"/` + fakeSite + "/" + entry
	script := fmt.Sprintf(`mkdir -p %s; printf 'Name: %s\nVersion: %s\n' >%[1]s/METADATA; cp %[1]s/METADATA %[1]s/PKG-INFO`, dir, name, version)
	for i := 0; i < len(files); i += 2 {
		script += fmt.Sprintf("; echo '%s' >%s/%s", files[i+1], dir, files[i])
	}
	return script
}

// condaOwns returns a command that lists an entry of site-packages in the manifest of a conda package.
func condaOwns(release, entry string) string {
	return fmt.Sprintf(`; mkdir -p "$RC_ENV/conda-meta"; echo '"%s/%s/x"' >"$RC_ENV/conda-meta/%s-0.json"`, fakeSite, entry, release)
}

var (
	sixFromURL      = record("six.dist-info", "six", "1", "direct_url.json", `{"url": "https://example.com/six", "vcs_info": {"commit_id": "b2"}}`)
	sixFromPipClone = `mkdir -p "$RC_ENV/src/six"; ` +
		record("six.dist-info", "six", "1", "direct_url.json", `{"url": "file://'"$RC_ENV"'/src/six", "dir_info": {}}`)
)

func TestABuildFailsRatherThanUseAnotherPackage(t *testing.T) {
	const notOwn, notKept = packagelist.NotOwnCopy + "six, but ", "cannot have your local numpy=="
	const onBranch = `{"vcs_info": {"commit_id": "b2", "requested_revision": "main"}}`
	unbuildable := withList(forkOfSix).with("lib/six/setup.py", "torch")
	for name, c := range map[string]struct {
		setup, image string
		files        submitted
		want         string
	}{
		"published copy":       {"pip install six", "", withList("own six==2\n"), notOwn + "installed the published six 2"},
		"published dependency": {"pip install dateutil", "", withList("own six==2+lab1\n"), notOwn + "installed"},
		"in an image":          {"pip install six", "sha256:1", withList("own six==2\n"), notOwn + "installed"},
		"replaced fork":        {"pip install six==2", "", withList(forkOfSix), notOwn + "installed"},
		"unbuildable fork":     {"pip install six", "", unbuildable, notOwn + "installed"},
		"stranger's package":   {"pip install six", "", withList("keep six==0.3\nown six==0.3\n"), notOwn + "requests that name"},
		"old pip":              {record("six.egg-info", "six", "1", "installed-files.txt", ""), "", withList("keep six==1\nown six==1\n"), notOwn},
		"conda's copy":         {record("six.dist-info", "six", "1", "direct_url.json", "{}", "INSTALLER", "conda"), "", withList("own six==1\n"), notOwn},
		"conda's egg-info":     {record("six.egg-info", "six", "1+g0a") + condaOwns("six-1", "six.egg-info"), "", withList("own six==1\n"), notOwn + "installed"},
		"upstream's URL":       {sixFromURL, "", withList("own six==1 directory\n"), notOwn + "one from a URL"},
		"URL over a fork":      {sixFromURL, "", withList(forkOfSix), notOwn + "one from a URL"},
		"pip's clone":          {sixFromPipClone, "", withList("own six==1 directory\n"), notOwn + "one from a URL"},
		"other commit":         {record("six.dist-info", "six", "1", "direct_url.json", onBranch), "", withList("own six==1 a1\n"), notOwn + "commit b2 instead of a1"},
		"missing version":      {"pip install numpy", "", withList("install numpy==3\nkeep numpy==3\n"), notKept + "3,"},
		"ignored constraint":   {"PIP_CONSTRAINT= pip install numpy", "", withList("keep numpy==1\n"), notKept + "1 (the job has 2)"},
		"conda's version":      {`: rm -r "$RC_ENV"; ` + record("setuptools.dist-info", "setuptools", "84"), "", withList("keep setuptools==79\n"), "pip install setuptools==79\n"},
		"failing setup":        {`[ ! -e "$RC_ENV/has/numpy" ] || ls absent`, "", withList("install numpy==1\n"), "absent"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPythonHost(t)
			out, err := h.command(Plan{Text: c.setup, Image: c.image}, c.files, "echo started").CombinedOutput()
			if err == nil || !strings.Contains(string(out), c.want) || strings.Contains(string(out), "started") {
				t.Errorf("got %v, want a failure with %q:\n%s", err, c.want, out)
			}
			if strings.Contains(c.want, notOwn) && strings.Contains(string(out), "pin ") {
				t.Errorf("the advice is to pin a private name:\n%s", out)
			}
		})
	}
}

func TestASetupMayInstallOwnCopiesAndLocalVersions(t *testing.T) {
	const pinnedCommit = `{"vcs_info": {"commit_id": "b2", "requested_revision": "b2"}}`
	for name, c := range map[string]struct{ setup, list, stdout, notice string }{
		"pip":           {"pip install numpy dateutil", "keep numpy==1\nkeep six==1\n", "dateutil=1 numpy=1 six=1 ", "built"},
		"uv":            {"uv pip install numpy", "keep numpy==1\nkeep six==1\n", "numpy=1 ", "built"},
		"uv's option":   {"echo six==1 >c; uv pip install --constraint c numpy six", "keep numpy==1\n", "numpy=1 six=1 ", "built"},
		"conda's":       {"true", "install dateutil==1\nkeep numpy==1\nkeep six==1\n", "dateutil=1 six=1 ", "built"},
		"declared fork": {"pip install --editable lib/six; pip install six", "keep six==1\nown six==1\n", "six=fork ", "built"},
		"accepted":      {"pip install six\n# published: six", "keep six==0.3\nown six==0.3\n", "six=2 ", "built"},
		"seeded":        {record("setuptools.dist-info", "setuptools", "66"), "keep setuptools==79\n", "", "built"},
		"private build": {record("six.dist-info", "six", "1+lab1"), "keep six==1+lab1\nown six==1+lab1\n", "", "built"},
		"old pip":       {record("six.egg-info", "six", "1", "installed-files.txt", ""), "own six==1\n", "", "built"},
		"directory":     {"pip install --editable lib/six", "own six==1 directory\n", "six=fork ", "built"},
		"accepted URL":  {sixFromURL + " # published: six", "own six==1 directory\n", "", "built"},
		"older build":   {record("six.dist-info", "six", "1+lab1"), "own six==1+lab2\n", "", "six==1+lab2 (the job has 1+lab1)"},
		"upgraded":      {"pip install numpy", "check numpy==1 exempt\n", "numpy=2 ", "numpy==1 (the job has 2)"},
		"upgrade":       {`read -r pin <"$PIP_CONSTRAINT"; [ "$pin" = numpy==1 ]`, "install numpy==1\nkeep numpy always\n", "numpy=1 ", "built"},
		"conda's build": {record("torch.dist-info", "torch", "2.5.1.post303") + condaOwns("pytorch-2.5.1", "torch.dist-info"),
			"keep torch==2.5.1\n", "", "built"},
		"pinned commit": {record("six.dist-info", "six", "1", "direct_url.json", pinnedCommit), "own six==1 a1\n", "", "six at commit a1 (the job has b2)"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPythonHost(t)
			h.want(h.command(Plan{Text: c.setup}, withList(c.list), showPackages), c.stdout, c.notice)
		})
	}
}

func TestConstraintsAddToTheUsersOwnAndEndWithTheSetup(t *testing.T) {
	h := newPythonHost(t)
	own, config := filepath.Join(h.dir, "own.txt"), filepath.Join(h.dir, "pip.conf")
	must(t, os.WriteFile(own, []byte("six==1\n"), 0o644))
	must(t, os.WriteFile(config, []byte("[install]\nconstraint = "+own+"\n"), 0o644))
	const script = showPackages + `; echo "$PIP_CONSTRAINT$UV_CONSTRAINT"; [ ! -e "$RC_ENV/` + fakeSite + "/" + constraintsHook + `" ]`
	for _, c := range [][3]string{{"pip", "PIP_CONSTRAINT=" + own, own}, {"uv pip", "UV_CONSTRAINT=" + own, own}, {"pip", "PIP_CONFIG_FILE=" + config, ""}} {
		h.want(h.command(Plan{Text: c[0] + " install numpy six"}, withList("keep numpy==1\n"), script, c[1]), "numpy=1 six=1 "+c[2]+"\n", "built")
	}
}

func TestACloneNeverKeepsAFormerOwnCopy(t *testing.T) {
	h := newPythonHost(t)
	h.want(h.command(Plan{Text: "pip install --editable lib/six", Project: "p"}, withList("own six==1\n"), showPackages), "six=fork ", "built")
	h.want(h.command(Plan{Text: "pip install six", Project: "p"}, withList("keep six==1\n"), showPackages), "six=1 ", "built")
}

func TestAnEnvironmentOfAReleaseWithoutTheChecksIsNotReused(t *testing.T) {
	h := newPythonHost(t)
	const list = "keep six==1\n"
	h.want(h.command(Plan{Text: "true"}, withList(list), ":"), "", "built")
	store, err := Open(h.store)
	must(t, err)
	defer store.Close()
	if sum := store.builds("")[0].Packages; sum == sumOf([]byte(list)) {
		t.Error("the key has the plain hash of the list, as in 0.10.0")
	}
}
