package config

import (
	"os"
	"testing"

	"rcd/internal/testing/tiers"
)

func TestMain(m *testing.M) {
	// A shell that uses a cluster, such as that of rcd dev, exports these.
	for _, name := range []string{"RC_TOKEN", "RC_CA_PIN"} {
		_ = os.Unsetenv(name) // it cannot fail on Unix
	}
	os.Exit(tiers.Run(m))
}
