package main

import (
	"debug/buildinfo"
	"os"
	"slices"
	"testing"
)

// Each job pays for the size and the initialisation of what the shim imports.
func TestTheShimImportsFewModules(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	info, err := buildinfo.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	var modules []string
	for _, m := range info.Deps {
		modules = append(modules, m.Path)
	}
	if want := []string{"github.com/fxamacker/cbor/v2", "github.com/x448/float16", "golang.org/x/sys"}; !slices.Equal(modules, want) {
		t.Errorf("the shim contains %v, want %v", modules, want)
	}
}
