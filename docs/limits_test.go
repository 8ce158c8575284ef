package docs

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// In reference/limits.md, each row of limits ends with a comment that names the constant of each figure
// of its second column, in order: <!-- fsm.maxInside fsm.maxInsideBytes -->. Several constants for one
// figure are joined by "=". A fraction 1/N stands for N. A constant for a time is a time.Duration, or
// its name ends with S or MS.

var (
	limitRow  = regexp.MustCompile(`^\| (.*?) \| (.*?) \| .*?(?:<!-- (.*) -->)? \|$`)
	figure    = regexp.MustCompile(`(?:1/)?(-?\d(?:[\d,]*\d)?)(?: (KiB|MiB|GiB|s|min|hours|hour|years)\b)?`)
	reference = regexp.MustCompile(`[a-z/]+\.\w+`)
	comment   = regexp.MustCompile(`(?s)<!--.*?-->`)
	units     = map[string]int64{
		"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
		"s": int64(time.Second), "min": int64(time.Minute), "hour": int64(time.Hour), "hours": int64(time.Hour), "years": int64(365 * 24 * time.Hour),
	}
	durations = map[string]time.Duration{"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour}
)

func limitsPage(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestEachFigureOfTheLimitsIsThatOfTheCode(t *testing.T) {
	code, rows := constants{}, 0
	for line := range strings.Lines(limitsPage(t)) {
		row := limitRow.FindStringSubmatch(strings.TrimSpace(line))
		if row == nil || row[1] == "Item" {
			continue
		}
		rows++
		figures, names := figure.FindAllStringSubmatch(row[2], -1), strings.Fields(row[3])
		if len(figures) == 0 || len(figures) != len(names) {
			t.Errorf("%s: %d figures and %d constants; name one for each in the comment of the row", row[1], len(figures), len(names))
			continue
		}
		for i, f := range figures {
			n, _ := strconv.ParseInt(strings.ReplaceAll(f[1], ",", ""), 10, 64)
			for name := range strings.SplitSeq(names[i], "=") {
				if got, err := code.limit(name); err != nil {
					t.Errorf("%s: %v", row[1], err)
				} else if want := n * units[f[2]]; got != want {
					t.Errorf("%s: the page has %s (%d), but %s is %d", row[1], f[0], want, name, got)
				}
			}
		}
	}
	if rows == 0 {
		t.Error("the page has no limits")
	}
}

// The packages below check what users send. Their constants max… are limits, unless the last comment of
// the page lists them.
func TestTheLimitsOfInputAreOnThePage(t *testing.T) {
	named := map[string]bool{}
	for _, text := range comment.FindAllString(limitsPage(t), -1) {
		for _, name := range reference.FindAllString(text, -1) {
			named[name] = true
		}
	}
	code := constants{}
	for _, dir := range []string{"model", "model/selector", "fsm", "controller/api", "agent/facts", "internal/text/yamlconf"} {
		all, err := code.of(dir)
		if err != nil {
			t.Fatal(err)
		}
		for name := range all {
			if strings.HasPrefix(strings.ToLower(name), "max") && !named[dir+"."+name] {
				t.Errorf("reference/limits.md lacks %s.%s; add a row, or list it in the last comment", dir, name)
			}
		}
	}
}

// constants contains the constants of packages by directory and name. They are read from the source,
// because most are not exported.
type constants map[string]map[string]declaration

type declaration struct {
	value ast.Expr
	file  *ast.File
}

func (c constants) of(dir string) (map[string]declaration, error) {
	if c[dir] != nil {
		return c[dir], nil
	}
	names, err := filepath.Glob(filepath.Join("..", dir, "*.go"))
	if err != nil {
		return nil, err
	}
	c[dir] = map[string]declaration{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range file.Decls {
			if d, ok := d.(*ast.GenDecl); ok && d.Tok == token.CONST {
				for _, spec := range d.Specs {
					spec := spec.(*ast.ValueSpec)
					for i, value := range spec.Values {
						c[dir][spec.Names[i].Name] = declaration{value, file}
					}
				}
			}
		}
	}
	return c[dir], nil
}

// limit returns the value of a constant such as fsm/command.MaxRequestID; a time in nanoseconds.
func (c constants) limit(reference string) (int64, error) {
	dir, name, _ := strings.Cut(reference, ".")
	value, err := c.value(dir, name)
	if err != nil {
		return 0, err
	}
	n, _ := constant.Int64Val(constant.ToInt(value))
	switch {
	case strings.HasSuffix(name, "MS"):
		n *= int64(time.Millisecond)
	case strings.HasSuffix(name, "S"):
		n *= int64(time.Second)
	}
	return n, nil
}

func (c constants) value(dir, name string) (constant.Value, error) {
	all, err := c.of(dir)
	if d, ok := all[name]; ok {
		return c.evaluate(dir, d.file, d.value)
	}
	return constant.MakeUnknown(), errors.Join(err, fmt.Errorf("no constant %s.%s", dir, name))
}

func (c constants) evaluate(dir string, file *ast.File, e ast.Expr) (constant.Value, error) {
	switch e := ast.Unparen(e).(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0), nil
	case *ast.Ident:
		return c.value(dir, e.Name)
	case *ast.CallExpr: // a conversion
		return c.evaluate(dir, file, e.Args[0])
	case *ast.UnaryExpr:
		x, err := c.evaluate(dir, file, e.X)
		return constant.UnaryOp(e.Op, x, 0), err
	case *ast.BinaryExpr:
		x, errX := c.evaluate(dir, file, e.X)
		y, errY := c.evaluate(dir, file, e.Y)
		by, _ := constant.Uint64Val(y)
		if e.Op == token.SHL {
			return constant.Shift(x, e.Op, uint(by)), errors.Join(errX, errY)
		}
		return constant.BinaryOp(x, e.Op, y), errors.Join(errX, errY)
	case *ast.SelectorExpr:
		pkg := fmt.Sprint(e.X)
		if pkg == "time" {
			return constant.MakeInt64(int64(durations[e.Sel.Name])), nil
		}
		for _, spec := range file.Imports {
			if imported := strings.Trim(spec.Path.Value, `"`); path.Base(imported) == pkg {
				return c.value(strings.TrimPrefix(imported, "rcd/"), e.Sel.Name)
			}
		}
	}
	return constant.MakeUnknown(), fmt.Errorf("cannot evaluate a constant of %s; simplify it", dir)
}
