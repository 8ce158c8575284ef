package tidy

import (
	"os"
	"testing"

	"golang.org/x/tools/go/packages"
)

// A check of the types needs seconds, and a build half a minute for each system. scripts/test --long
// builds the archives. macOS on amd64 has the same code as on arm64.
func TestProgramsHaveNoErrorsOnOtherSystems(t *testing.T) {
	for _, c := range []struct{ system, processor, program string }{
		{"darwin", "arm64", "rc"}, {"windows", "amd64", "rc"}, {"linux", "arm64", "rcd"},
	} {
		loaded, err := packages.Load(&packages.Config{
			Mode: packages.LoadAllSyntax &^ packages.NeedTypesInfo,
			Env:  append(os.Environ(), "CGO_ENABLED=0", "GOOS="+c.system, "GOARCH="+c.processor),
		}, "rcd/cmd/"+c.program)
		if err != nil || len(loaded) != 1 {
			t.Fatalf("%v: %d packages, %v", c, len(loaded), err)
		}
		packages.Visit(loaded, nil, func(p *packages.Package) {
			for _, e := range p.Errors {
				t.Errorf("%v: %v", c, e)
			}
		})
	}
}
