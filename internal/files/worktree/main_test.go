package worktree

import (
	"os"
	"testing"

	"rcd/internal/testing/gitenv"
	"rcd/internal/testing/tiers"
)

func TestMain(m *testing.M) {
	gitenv.Isolate()
	os.Exit(tiers.Run(m))
}
