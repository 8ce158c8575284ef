package yamlconf

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"rcd/internal/text/textfile"
)

// Limits of a document. Without them, a small file could need gigabytes.
const (
	// MaxDepth limits the levels of lists and mappings. The files of rc have four.
	MaxDepth = 64
	// MaxKeys limits the keys of one mapping, for which the parser needs quadratic time.
	MaxKeys = 10_000
	// maxValues limits the values after aliases are expanded. A file without aliases cannot reach it.
	maxValues = MaxSize
	// maxPaths limits the bytes of the paths of all values, such as devices[1].labels, which the parser
	// stores.
	maxPaths = 64 * MaxSize
)

// kind is the form of a node, in the words of messages.
type kind string

const (
	null    kind = "no value"
	text    kind = "a string"
	integer kind = "an integer"
	decimal kind = "a decimal number"
	boolean kind = "a boolean"
	list    kind = "a list"
	mapping kind = "a mapping"
)

// node is a value of a document. An alias is the node of its anchor.
type node struct {
	kind  kind
	line  int
	text  string  // of a scalar, as it was typed
	value any     // of a scalar, by the rules of YAML
	keys  []*node // of a mapping
	items []*node // of a list, or the values of the keys
	size  int     // number of nodes within it
	quote rune    // that encloses a scalar, or 0
	block bool    // the scalar follows | or >
}

// Document is a parsed file.
type Document struct {
	// Notices are about values that are accepted, but may not mean what the author wanted.
	Notices []string

	path    string
	text    string // that was parsed
	root    *node
	anchors map[string]*node
	lines   []string // of text; set by FollowsComma
	tagLine int      // of the first tag that YAML does not define, or 0
}

// Parse parses the only document in data, by the rules of package textfile. Tabs and no-break spaces
// between values count as spaces. Errors are an *Error or ErrTooLarge; path is used only for them.
func Parse(path string, data []byte) (*Document, error) {
	if len(data) > MaxSize {
		return nil, fmt.Errorf("%s: %w: %d bytes, at most %d", path, ErrTooLarge, len(data), MaxSize)
	}
	source := textfile.Decode(data)
	var err error
	var found *Document
	// The width of a tab is unknown. The document is clear if all widths that are valid give the same values.
	for _, tab := range []int{2, 4, 8} {
		s := respace(source, tab)
		if at, ok := errors.AsType[*textfile.Error](s.damage); ok {
			return nil, &Error{Path: path, Line: at.Line, What: at.What}
		}
		d := &Document{path: path, text: s.out.String(), root: &node{kind: null}, anchors: map[string]*node{}}
		switch err = d.parse(); {
		case s.tabbed == 0 && err != nil:
			return nil, err
		case s.tabbed == 0:
			return d, nil
		case err != nil:
			if at := (*Error)(nil); errors.As(err, &at) && at.Line >= s.tabbed {
				at.What += fmt.Sprintf("; line %d is indented with a tab, use spaces", s.tabbed)
			}
		case found != nil && !reflect.DeepEqual(found.root, d.root):
			return nil, d.errorf(s.tabbed, "the meaning of the indentation depends on the width of a tab; indent with spaces")
		default:
			found = d
		}
	}
	if found == nil {
		return nil, err
	}
	return found, nil
}

// parse sets the root from the text.
func (d *Document) parse() error {
	tokens := lexer.Tokenize(d.text)
	if err := d.checkShape(tokens); err != nil {
		return err
	}
	if i := slices.IndexFunc(tokens, func(t *token.Token) bool { return t.Type == token.TagType && !strings.HasPrefix(t.Value, "!!") }); i >= 0 {
		d.tagLine = lineOf(tokens[i])
	}
	file, err := parser.Parse(tokens, 0)
	if parsed := yaml.Error(nil); errors.As(err, &parsed) {
		at := lineOf(parsed.GetToken())
		if err := d.mistakeIn(d.text, at); err != nil {
			return err
		}
		return d.errorf(at, "%s", strings.TrimSpace(parsed.GetMessage()))
	}
	if err != nil {
		return d.errorf(0, "%v", err)
	}
	for _, doc := range file.Docs {
		switch {
		case doc.Body == nil || doc.Body.Type() == ast.NullType || doc.Body.Type() == ast.DirectiveType:
		case d.root.kind != null:
			return d.errorf(lineOf(doc.Body.GetToken()), "the file contains a second document; remove it and the --- line")
		default:
			if d.root, err = d.convert(doc.Body); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkShape checks the limits that protect the parser.
func (d *Document) checkShape(tokens token.Tokens) error {
	type level struct{ column, path, keys int } // column is 0 for brackets and braces
	open := []level{{}}
	flow, paths, prefixes := 0, 0, 0
	var first *token.Token // of the current key
	for _, t := range tokens {
		if first == nil || first.Position.Line != t.Position.Line {
			first = t
		}
		top, key := &open[len(open)-1], 0
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			flow, open = flow+1, append(open, level{path: top.path})
		case token.SequenceEndType, token.MappingEndType:
			for closed := flow == 0; !closed; open = open[:len(open)-1] {
				closed = open[len(open)-1].column == 0
			}
			flow = max(0, flow-1)
		case token.CollectEntryType:
			for flow > 0 && open[len(open)-1].column > 0 {
				open = open[:len(open)-1]
			}
		case token.MappingValueType:
			if t.Prev != nil {
				key = len(t.Prev.Value)
			}
			fallthrough
		case token.SequenceEntryType, token.MappingKeyType:
			column := max(1, first.Position.Column)
			for open[len(open)-1].column > column {
				open = open[:len(open)-1]
			}
			if open[len(open)-1].column < column {
				open = append(open, level{column: column})
			}
			top = &open[len(open)-1]
			if t.Type == token.MappingValueType {
				top.path, top.keys = open[len(open)-2].path+key, top.keys+1
			} else {
				top.path = max(top.path, open[len(open)-2].path)
			}
		}
		switch t.Type {
		case token.MappingValueType, token.SequenceEntryType, token.MappingKeyType:
			first, prefixes = nil, 0
		case token.CollectEntryType:
			prefixes = 0
		case token.AnchorType, token.TagType:
			prefixes++ // the parser nests each one
		}
		switch paths += open[len(open)-1].path; {
		case len(open)-1 > MaxDepth || prefixes > MaxDepth:
			return d.errorf(lineOf(t), "the values are nested more than %d levels deep; check the brackets and the indentation", MaxDepth)
		case open[len(open)-1].keys > MaxKeys:
			return d.errorf(lineOf(t), "a mapping has more than %d keys; remove some", MaxKeys)
		case paths > maxPaths:
			return d.errorf(lineOf(t), "the keys are too long for so many values; shorten them")
		}
	}
	return nil
}

// curly matches a value in the quotation marks of a word processor.
var curly = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[“„‘]([^“”‘’]*)[”“’]$`) })

// convert returns the node for a node of the parser.
func (d *Document) convert(from ast.Node) (*node, error) {
	if from == nil {
		return &node{kind: null}, nil
	}
	n := &node{kind: null, line: lineOf(from.GetToken())}
	var err error
	switch from := from.(type) {
	case *ast.NullNode:
	case *ast.AnchorNode:
		n, err = d.convert(from.Value)
		d.anchors[from.Name.GetToken().Value] = n
	case *ast.AliasNode:
		name := from.Value.GetToken().Value
		if d.anchors[name] == nil {
			return nil, d.errorf(n.line, "no anchor for the alias %.40q; quote strings that start with *", name)
		}
		return d.anchors[name], nil
	case *ast.TagNode:
		if from.Start.Value != string(token.NullTag) {
			n, err = d.convert(from.Value)
		}
		if binary := ""; err == nil && n.kind == text && from.Start.Value == string(token.BinaryTag) && yaml.NodeToValue(from, &binary) == nil {
			n = &node{kind: text, line: n.line, text: binary, value: binary}
		}
	case *ast.MappingKeyNode:
		return d.convert(from.Value)
	case *ast.LiteralNode:
		n.kind, n.text, n.value = text, from.Value.Value, from.Value.Value
		n.block = true
	case *ast.StringNode:
		n.kind, n.text = text, from.Value
		switch from.Token.Type {
		case token.SingleQuoteType:
			n.quote = '\''
		case token.DoubleQuoteType:
			n.quote = '"'
		}
		if inner := curly().FindStringSubmatch(n.text); inner != nil && from.Token.Type == token.StringType {
			n.text = inner[1]
			d.Noticef(n.line, `curly quotation marks are read as plain ones; write "`)
		}
		n.value = n.text
	case *ast.SequenceNode:
		n.kind = list
		for _, value := range from.Values {
			item, err := d.convert(value)
			if err != nil {
				return nil, err
			}
			n.items, n.size = append(n.items, item), n.size+1+item.size
		}
	case ast.MapNode:
		err = d.convertMapping(n, from)
	case ast.ScalarNode:
		n.kind, n.text, n.value = decimal, from.GetToken().Value, from.GetValue()
		switch n.value.(type) {
		case bool:
			n.kind = boolean
		case int64, uint64:
			n.kind = integer
		}
	}
	if err == nil && n.size > maxValues {
		err = d.errorf(n.line, "the aliases expand to more than %d values; use fewer", maxValues)
	}
	return n, err
}

// convertMapping adds the keys of a mapping to n, and then those of the mappings that it merges with <<.
func (d *Document) convertMapping(n *node, from ast.MapNode) error {
	n.kind = mapping
	seen := map[string]bool{}
	var merged []*node
	for each := from.MapRange(); each.Next(); {
		key, keyErr := d.convert(each.Key())
		value, err := d.convert(each.Value())
		if err = cmp.Or(keyErr, err); err != nil {
			return err
		}
		if n.size += 1 + value.size; n.size > maxValues {
			return nil // convert reports it
		}
		if each.Key().IsMergeKey() {
			merged = append(merged, value)
			if value.kind == list {
				merged = slices.Concat(merged[:len(merged)-1], value.items)
			}
			continue
		}
		switch key.kind {
		case list, mapping:
			return d.errorf(key.line, "found %s, expected a key", key.kind)
		case null:
			key = &node{kind: text, line: key.line, text: "null", value: "null"}
		}
		seen[key.text], n.keys, n.items = true, append(n.keys, key), append(n.items, value)
	}
	for _, other := range merged {
		if other.kind != mapping {
			return d.errorf(other.line, "found %s, expected a mapping after <<", other.kind)
		}
		for i, key := range other.keys {
			if !seen[key.text] {
				seen[key.text], n.keys, n.items = true, append(n.keys, key), append(n.items, other.items[i])
			}
		}
	}
	return nil
}

func lineOf(t *token.Token) int {
	if t == nil || t.Position == nil {
		return 0
	}
	return t.Position.Line
}

// Noticef adds a notice about a line, unless it is already there.
func (d *Document) Noticef(line int, format string, args ...any) {
	if notice := d.errorf(line, format, args...).Error(); len(d.Notices) < maxNotices && !slices.Contains(d.Notices, notice) {
		d.Notices = append(d.Notices, notice)
	}
}

// maxNotices keeps a generated file from filling the log.
const maxNotices = 100

func (d *Document) errorf(line int, format string, args ...any) error {
	return &Error{Path: d.path, Line: line, What: fmt.Sprintf(format, args...)}
}
