package gpus

import (
	"fmt"
	"os"
	"testing"

	"rcd/internal/testing/tiers"
)

func TestMain(m *testing.M) {
	var err error
	if builds, err = os.MkdirTemp("", "rc-gpus"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := tiers.Run(m)
	_ = os.RemoveAll(builds)
	os.Exit(code)
}
