package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"rcd/internal/testing/frameworks"
)

// playBoth plays two scenarios of package same in the working directory, with $HOSTS in turn. The packages are in
// $PYTHONPATH, because other accounts cannot reach the cache.
const playBoth = `here() { shift; /usr/bin/python3 "$@"; }
run() { shift; HOSTS="${HOSTS#* } ${HOSTS%% *}"; rc run -d ${HOSTS%% *}:gpu0 --env PYTHONPATH /usr/bin/python3 "$@"; }
for name in lightning-resume mlflow-runs; do (cd $name; git init -q; rc init; . ./steps.sh); done`

const factsOfBoth = `= starts at epoch 0
= best: epoch=1.ckpt
= starts at epoch 2
= best: epoch=3.ckpt
= starts at epoch 4
= best: epoch=3.ckpt
= checkpoints/epoch=3.ckpt checkpoints/last.ckpt
= runs: [('run-1', {'loss': 1.0}), ('run-2', {'loss': 0.5})]
= model: {'weight': 1}
= model: {'weight': 2}`

func copyScenarios(t *testing.T, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS("../internal/same/testdata")); err != nil {
		t.Fatal(err)
	}
}

func wantFactsOfBoth(t *testing.T, output string) {
	t.Helper()
	if facts := regexp.MustCompile(`(?m)^= .*`).FindAllString(output, -1); strings.Join(facts, "\n") != factsOfBoth {
		t.Errorf("got\n%s\nwant\n%s", output, factsOfBoth)
	}
}

func TestFrameworksContinueOnAlternatingHostsWithTheirOwnAccounts(t *testing.T) {
	packages, link := frameworks.Packages(t), filepath.Join(t.TempDir(), "packages")
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	for _, host := range c.Hosts {
		if err := host.mounts.bind(packages, link, true); err != nil {
			t.Fatal(err)
		}
	}
	u := c.colleague("ann")
	copyScenarios(t, u.home)
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `ln -s "$0" $PYTHONPATH; `+playBoth, packages)
	cmd.Dir, cmd.Stderr = u.home, t.Output()
	cmd.Env = append([]string{"PYTHONPATH=" + link, "HOSTS=box far"}, u.env...)
	out, _ := cmd.Output() // the facts show a failure
	wantFactsOfBoth(t, string(out))
}

func TestFrameworksContinueOnADevClusterWithoutRoot(t *testing.T) {
	packages, home := frameworks.Packages(t), t.TempDir()
	if !canSeparate() {
		t.Skip("only root can change the account: run the tests as root")
	}
	copyScenarios(t, home)
	const asNobody = `cp "$1"/rc "$1"/rcd .; mkdir packages; chown -R 65534:65534 ..; mount --bind -r "$0" packages
		exec setpriv --reuid 65534 --regid 65534 --clear-groups sh -ec "$2"`
	const withDev = `rcd dev --controllers 1 --data dev >variables & trap "kill $!; wait" EXIT
		until grep -q RC_TOKEN variables; do kill -0 $!; sleep 0.1; done; eval "$(grep ^export variables)"; `
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", asNobody, packages, filepath.Dir(bin.RC), withDev+playBoth)
	cmd.Dir, cmd.Stderr = home, t.Output()
	cmd.Env = []string{"HOME=" + home, "PATH=" + home + ":" + os.Getenv("PATH"), "PYTHONPATH=" + home + "/packages", "HOSTS=dev dev"}
	out, _ := cmd.Output() // the facts show a failure
	wantFactsOfBoth(t, string(out))
}
