package venv

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

func TestReadTellsCondaPackagesFromThoseOfPip(t *testing.T) {
	const built = `{"dir_info": {}, "url": "file:///home/conda/feedstock_root/work"}`
	for _, layout := range []struct{ site, listed string }{
		{site, site}, {"Lib/site-packages/", "Lib/site-packages/"}, {"Lib/site-packages/", `Lib\\site-packages\\`},
	} {
		files := map[string]string{"conda-meta/python-3.12.1-h0_cpython.json": "{}", "lib/python3.11/site-packages/old-1.egg-info": "Name: old\nVersion: 1\n"}
		if layout.site != site {
			delete(files, "lib/python3.11/site-packages/old-1.egg-info")
		}
		// install adds a package. If manifest is not "", conda lists it, with "original" as its RECORD.
		install := func(manifest, name, version, installer, record, origin string) {
			info := name + "-" + version + ".dist-info"
			for file, text := range map[string]string{"METADATA": "Name: " + name + "\nVersion: " + version + "\n", "INSTALLER": installer, "RECORD": record, "direct_url.json": origin} {
				if text != "" {
					files[layout.site+info+"/"+file] = text
				}
			}
			if manifest != "" {
				files["conda-meta/"+manifest+".json"] = fmt.Sprintf(`{"files": ["%s%s/RECORD"], "sha256": "%x"}`, layout.listed, info, sha256.Sum256([]byte("original")))
			}
		}
		install("six-1.17.0-pyh_1", "six", "1.17.0", "conda\n", "original", built)
		install("wheel-0.48-pyh_0", "wheel", "0.48", "", "original", "")
		install("says-pip-1-0", "says_pip", "1", "pip\n", "original", built)
		install("", "unlisted", "1", "conda", "original", built)
		install("pytorch-2.5.1-cpu_0", "torch", "2.5.1.post103", "conda", "original", built)
		install("torchvision-0.20.1-cpu_0", "torchvision", "0.20.1a0+9f8010e", "conda", "original", built)
		install("scm-4.2-0", "scm", "0.0.0", "conda", "original", built)
		install("fork-1-0", "fork", "1", "pip\n", "changed", `{"url": "https://example.com/fork.git", "vcs_info": {}}`)
		install("", "tqdm", "4", "pip\n", "original", "")
		files[layout.site+"setuptools-84-py3.10.egg-info/PKG-INFO"] = "Name: setuptools\nVersion: 84\n"
		files["conda-meta/setuptools-84-pyh_0.json"] = `{"files": ["` + layout.listed + `setuptools-84-py3.10.egg-info/PKG-INFO", "` + layout.listed + `setuptools/_vendor/tqdm-4.dist-info/RECORD"]}`
		env := Read(tree(t, files))
		const want = "fork 1 direct; says-pip 1 conda; scm 4.2 conda; setuptools 84 conda; six 1.17.0 conda; torch 2.5.1 conda; " +
			"torchvision 0.20.1 conda; tqdm 4 index; unlisted 1 conda; wheel 0.48 conda"
		if got := summary(env); got != want || env.Warnings != nil {
			t.Errorf("%s:\ngot  %s\nwant %s\n%s", layout.listed, got, want, strings.Join(env.Warnings, "\n"))
		}
	}
}
