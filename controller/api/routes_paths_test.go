package api

import (
	"strings"
	"testing"
)

func TestEachParameterOfAPathIsDeclared(t *testing.T) {
	for path, operations := range new(server).document()["paths"].(object) {
		for method, operation := range operations.(object) {
			rest := path
			parameters, _ := operation.(object)["parameters"].([]any)
			for _, each := range parameters {
				if p := each.(object); p["in"] == "path" {
					rest = strings.Replace(rest, "{"+p["name"].(string)+"}", "x", 1)
				}
			}
			if strings.Contains(rest, "{") {
				t.Errorf("%s %s has an undeclared parameter: %s", method, path, rest)
			}
		}
	}
}
