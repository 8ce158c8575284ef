package catalog

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/internal/gpumodel"
	"rcd/model"
	"rcd/model/selector"
)

// Key is the label with the model of a device.
const Key = "model"

// keys are the labels that gpumodel.Labels reads, in the order in which a selector uses them.
var keys = [...]string{Key, model.ProfileLabel, "vram", "vendor"}

// kind contains the labels of keys that some devices have in common.
type kind map[string]string

func (k kind) label(key string) (string, bool) { return k[key], k[key] != "" }

// Catalog contains the different kinds of devices that have a model.
// The zero value is empty.
type Catalog struct {
	kinds []kind
	seen  map[[len(keys)]string]bool
}

// New returns the catalog of the devices that their hosts still declare.
func New(devices []*model.Device) *Catalog {
	c := &Catalog{}
	for _, d := range devices {
		if !d.Absent {
			c.add(d.Label)
		}
	}
	return c
}

// add adds a device, given by the function that returns its labels.
func (c *Catalog) add(label func(key string) (string, bool)) {
	var values [len(keys)]string
	for i, key := range keys {
		values[i], _ = label(key)
	}
	if values[0] == "" || c.seen[values] {
		return
	}
	if c.seen == nil {
		c.seen = map[[len(keys)]string]bool{}
	}
	c.seen[values] = true
	k := kind{}
	for i, key := range keys {
		k[key] = values[i]
	}
	c.kinds = append(c.kinds, k)
}

// termPattern matches each term of a valid selector.
var termPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\s*[^\s,(]+\s+in\s*\([^)]*\)\s*|[^,]+`)
})

// Resolve returns a selector with full names in its terms model=, model!= and model in. It looks up
// only names that equal no model. Other terms, and an invalid selector, stay as they are. It fails
// if no selector has exactly the devices that a term means.
func (c *Catalog) Resolve(text string) (string, error) {
	if _, err := selector.Parse(text); err != nil {
		return text, nil
	}
	terms := termPattern().FindAllString(text, -1)
	for i, term := range terms {
		names, negated := namesIn(term)
		named, short := c.find(names)
		if !short {
			continue
		}
		if terms[i] = c.termsFor(named, negated); terms[i] == "" {
			return "", fmt.Errorf("%.100q matches GPU models that cannot be listed in one selector; use one of the full names %q, or other labels",
				strings.TrimSpace(term), c.values(Key, named))
		}
	}
	return strings.Join(terms, ","), nil
}

// namesIn returns the models that a term requires or, if negated, excludes.
func namesIn(term string) (names []string, negated bool) {
	parsed, _ := selector.Parse(term) // an invalid term has an empty text
	if name, ok := strings.CutPrefix(parsed.String(), Key+"="); ok {
		return []string{name}, false
	}
	if name, ok := strings.CutPrefix(parsed.String(), Key+"!="); ok {
		return []string{name}, true
	}
	if list, ok := strings.CutPrefix(parsed.String(), Key+" in ("); ok {
		return strings.Split(strings.TrimSuffix(list, ")"), ","), false
	}
	return nil, false
}

// find returns for each kind whether it has one of the names, and whether a short name has found any.
func (c *Catalog) find(names []string) (named []bool, short bool) {
	named = make([]bool, len(c.kinds))
	for _, name := range names {
		equal := c.matches(Key + "=" + name)
		full := slices.Contains(equal, true)
		for i, k := range c.kinds {
			if full {
				named[i] = named[i] || equal[i]
			} else if gpumodel.Labels(k, name) != nil {
				named[i], short = true, true
			}
		}
	}
	return named, short
}

// matches returns for each kind whether it matches a selector; nil for an invalid one.
func (c *Catalog) matches(text string) (matched []bool) {
	parsed, err := selector.Parse(text)
	if err != nil {
		return nil
	}
	for _, k := range c.kinds {
		matched = append(matched, parsed.Match(k.label))
	}
	return matched
}

// values returns the sorted values of a label among the chosen kinds.
func (c *Catalog) values(key string, chosen []bool) (values []string) {
	for i, k := range c.kinds {
		if chosen[i] {
			values = append(values, k[key])
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// termsFor returns terms that match exactly the named kinds or, if negated, the others; or "".
func (c *Catalog) termsFor(named []bool, negated bool) string {
	wanted := make([]bool, len(named))
	for i := range named {
		wanted[i] = named[i] != negated
	}
	if negated { // this form also matches models that join later
		text := Key + "!=" + strings.Join(c.values(Key, named), ","+Key+"!=")
		if slices.Equal(c.matches(text), wanted) {
			return text
		}
	}
	var terms []string
	for _, key := range keys {
		switch values := c.values(key, wanted); {
		case slices.Contains(values, ""):
			continue
		case len(values) == 1:
			terms = append(terms, key+"="+values[0])
		default:
			terms = append(terms, key+" in ("+strings.Join(values, ",")+")")
		}
		if text := strings.Join(terms, ","); slices.Equal(c.matches(text), wanted) {
			return text
		}
	}
	return ""
}
