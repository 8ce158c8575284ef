package tidy

import (
	"maps"
	"os"
	"path"
	"regexp"
	"strconv"
	"testing"
)

// layerRow matches a row of the table of layers, with the layer and the package.
var layerRow = regexp.MustCompile("(?m)^\\| (\\d+) \\| `([^`]+)` \\|")

func TestTheDesignPageHasTheLayerOfEachTopLevelPackage(t *testing.T) {
	page, err := os.ReadFile("../../DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	got, want := map[string]string{}, map[string]string{}
	for _, row := range layerRow.FindAllStringSubmatch(string(page), -1) {
		got[row[2]] = row[1]
	}
	for name, layer := range layers {
		parent := path.Dir(name)
		if parent == "." || parent == "cmd" || got[name] != "" {
			want[name] = strconv.Itoa(layer)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("DESIGN.md has the layers\n%v, want\n%v", got, want)
	}
}
