package tiers

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestVirtualTimeIsFoundBehindHelpers(t *testing.T) {
	dir := filepath.Dir(writeFile(t, "a_test.go", `package a
import "testing/synctest"
func TestDirect(t *testing.T) { synctest.Test(t, nil) }
func TestHelper(t *testing.T) { outer(t) }
func TestMethod(t *testing.T) { new(rig).start(t) }
func TestTable(t *testing.T)  { t.Run("", cases[0]) }
func TestReal(t *testing.T)   { endless(t) }`))
	if err := os.WriteFile(filepath.Join(dir, "rig_test.go"), []byte(`package a
import "testing/synctest"
var cases = []func(*testing.T){outer}
func (*rig) start(t *testing.T) { outer(t) }
func outer(t *testing.T)   { inner(t) }
func inner(t *testing.T)   { synctest.Test(t, outer) }
func endless(t *testing.T) { endless(t) }`), 0o600); err != nil {
		t.Fatal(err)
	}
	tests, err := testsInDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, test := range tests {
		if test.virtual {
			got = append(got, test.name)
		}
	}
	if want := []string{"TestDirect", "TestHelper", "TestMethod", "TestTable"}; !slices.Equal(got, want) || len(tests) != 5 {
		t.Errorf("of %d tests, %q use virtual time; want %q of 5", len(tests), got, want)
	}
}
