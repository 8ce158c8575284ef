package docs

import (
	"bytes"
	"errors"
	"os"
	"regexp"
	"testing"
)

func TestTheTableOfFrameworksHasThePinnedVersions(t *testing.T) {
	page, pageErr := os.ReadFile("run/python.md")
	pins, err := os.ReadFile("../internal/testing/frameworks/requirements.txt")
	rows := regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| ([0-9.]+) \\|").FindAllStringSubmatch(string(page), -1)
	if err = errors.Join(pageErr, err); err != nil || len(rows) == 0 {
		t.Fatalf("the table has %d rows; error %v", len(rows), err)
	}
	for _, row := range rows {
		if pin := row[1] + "==" + row[2]; !bytes.Contains(pins, []byte("\n"+pin+"\n")) {
			t.Errorf("the tests do not use %s", pin)
		}
	}
}
