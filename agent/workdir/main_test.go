package workdir

import (
	"os"
	"testing"

	"rcd/internal/testing/tiers"
)

func TestMain(m *testing.M) { os.Exit(tiers.Run(m)) }
