package fsm

import (
	"os"
	"testing"

	"rcd/internal/tiers"
)

func TestMain(m *testing.M) { os.Exit(tiers.Run(m)) }
