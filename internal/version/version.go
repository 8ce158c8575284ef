// Package version identifies the version of this build and of past releases. See
// docs/reference/upgrades.md for the full version table.
package version

import (
	"cmp"
	"fmt"
	"runtime/debug"
)

// next is the release that this source will become.
const next = "0.12.0"

// Previous is the oldest release whose programs work with this build.
const Previous = "0.11.0"

// PreviousLevel is the highest feature level of Previous.
const PreviousLevel = 11

// UpgradeStep tells an operator what to do about a controller that is older than Previous.
const UpgradeStep = "upgrade all controllers to " + Previous + " first, or stop all controllers and agents, " +
	"install the new version everywhere and start them again"

// First is the version whose data needs scripts/migrate.
const First = "0.1.0"

// firstWithLevel contains the first version with each feature level.
var firstWithLevel = map[uint32]string{1: "0.1.1", 2: "0.2.0", 3: "0.3.0", 4: "0.4.0", 5: "0.5.0", 6: "0.6.0", 7: "0.7.0", 8: "0.8.0", 9: "0.9.0", 10: "0.10.0", 11: "0.11.0"}

// OfLevel names a feature level that this build supports and its first version, for messages:
// "feature level 4 (version 0.4.0)".
func OfLevel(level uint32) string {
	return fmt.Sprintf("feature level %d (version %s)", level, cmp.Or(firstWithLevel[level], next))
}

// Build identifies a program.
type Build struct {
	Number   string // such as 0.11.0, or 0.12.0-dev
	Commit   string // complete; "" if Go has not recorded it, as outside of a clone
	Modified bool   // the clone had changes that were not committed
}

// Own returns the build of the running program. released is the number that scripts/release has
// given it, or "".
func Own(released string) Build {
	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}
	return newBuild(released, settings)
}

func newBuild(released string, settings []debug.BuildSetting) Build {
	b := Build{Number: cmp.Or(released, next+"-dev")}
	for _, s := range settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

// String returns the number with the commit, such as 0.12.0-dev+794d2ba1 or 0.12.0-dev+794d2ba1.modified.
func (b Build) String() string {
	if b.Commit == "" {
		return b.Number
	}
	text := fmt.Sprintf("%s+%.8s", b.Number, b.Commit)
	if b.Modified {
		text += ".modified"
	}
	return text
}
