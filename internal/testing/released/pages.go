package released

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
)

// The first cells of the headings of generated tables in docs. Their rows exist only while a program
// runs. TestReferenceOfControllerFile in cmd/rcd and TestReferenceOfSettings in fsm prove that they
// are equal to the code.
const (
	controllerKeysTable = "| key | variable | a change needs a |"
	settingsTable       = "| setting | default | range |"
)

var quoted = regexp.MustCompile("`([^`]+)`")

// column returns the quoted names in a column of the table with a heading, on whichever page it is.
func column(heading string, index int) func(*tree) ([]string, error) {
	return func(t *tree) (names []string, err error) {
		files := os.DirFS(t.dir)
		err = fs.WalkDir(files, "docs", func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".md") {
				return err
			}
			page, err := fs.ReadFile(files, path)
			_, rest, _ := strings.Cut(string(page), "\n"+heading)
			table, _, _ := strings.Cut(rest, "\n\n")
			for row := range strings.Lines(table) {
				if cells := strings.Split(row, "|")[1:]; index < len(cells) {
					for _, match := range quoted.FindAllStringSubmatch(cells[index], -1) {
						names = append(names, match[1])
					}
				}
			}
			return err
		})
		return names, err
	}
}
