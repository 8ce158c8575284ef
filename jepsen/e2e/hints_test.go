package e2e

import (
	"strings"
	"testing"
)

func TestAVolumeIsSuggestedForAnArgumentOutsideTheProject(t *testing.T) {
	t.Parallel()
	if !canSeparate() {
		t.Skip("only root can give a host its own file system: run the tests as root")
	}
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.must(`mkdir -p ../datasets/pets ../models/base; echo cat >../datasets/pets/x; echo 1 >../models/base/x
		echo 'echo "ModuleNotFoundError: No module named apex"; cat "${1#*=}/x" 2>&- || { echo no samples; exit 1; }' >train`)
	const upload = `is outside the project.*\n +Keep data on the host: (rc volume add \S+)\n +Read it from a shared disk: `
	for run, want := range map[string]string{
		"rc run sh train --data-dir=../datasets/pets":                              "cat",
		"id=$(rc run --detach sh train ~/models/base); rc wait $id && rc logs $id": "1",
	} {
		u.must(u.says(1, run, upload))
		u.says(0, run, `\n`+want+`\n`)
	}
	if out := u.says(1, "rc run sh train ~", `(?s).*`); strings.Contains(out, "rc volume add") || strings.Contains(out, "has no module") {
		t.Errorf("want no hint for the home directory or for the optional module, got:\n%s", out)
	}
}
