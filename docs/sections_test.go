package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A message names a section as "Title" in docs/PAGE.md, or by its anchor. A title without its page is found too,
// so that it fails.
var (
	namedSection = regexp.MustCompile(`"([A-Z][^"\\\n]*)\\?" (?:in|of) (the manual|the guide|the reference|[\w/-]+\.md)`)
	namedAnchor  = regexp.MustCompile(`\b(docs/[a-z/-]+\.md)#([\w-]+)`)
)

func TestSectionsNamedInMessagesExist(t *testing.T) {
	pages, err := Pages("..")
	if err != nil {
		t.Fatal(err)
	}
	root, found := os.DirFS(".."), 0
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "shared", "testdata", "docs"}, entry.Name()) {
			return fs.SkipDir
		}
		if !entry.Type().IsRegular() || path.Ext(name) == ".md" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for _, m := range namedSection.FindAllStringSubmatch(string(text), -1) {
			found++
			if !regexp.MustCompile(`(?m)^#+ ` + regexp.QuoteMeta(m[1]) + `$`).MatchString(pages[m[2]]) {
				t.Errorf("%s names %q in %s; want the path of a page with this heading", name, m[1], m[2])
			}
		}
		for _, m := range namedAnchor.FindAllStringSubmatch(string(text), -1) {
			if !anchors(pages[m[1]])[m[2]] {
				t.Errorf("%s names %s, which has no such heading", name, m[0])
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d sections: %v", found, err)
	}
}
