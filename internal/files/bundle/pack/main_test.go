package pack

import (
	"os"
	"testing"

	"rcd/internal/testing/gitenv"
)

func TestMain(m *testing.M) {
	gitenv.Isolate()
	os.Exit(m.Run())
}
