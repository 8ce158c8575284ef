package e2e

import "testing"

func TestAFeatureAboveTheHeldLevelIsRefused(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1, Env: []string{"RCD_MAX_FEATURE_LEVEL=6"}}).inProject("ann")
	u.says(125, "rc run sh step", `(?s)feature\s+level\s+8.*max_feature_level`)
	u.wants("rc jobs --all -o name", "")
	u.wants("rc run --no-mirror echo done", "done")
}
