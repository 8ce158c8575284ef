package catalog

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/internal/text/gpumodel"
	"rcd/model"
	"rcd/model/selector"
)

// Key is the name of the label that holds a device's GPU model.
const Key = "model"

// keys are the device labels that tell GPU models apart, and that gpumodel.Labels reads. When
// termsFor builds a selector, it adds conditions on these labels in this order.
var keys = [...]string{Key, model.ProfileLabel, "vram", "vendor"}

// kind is one type of device. It maps each label in keys to the value that those devices share.
type kind map[string]string

func (k kind) label(key string) (string, bool) { return k[key], k[key] != "" }

// Catalog lists the distinct kinds of devices in a cluster, ignoring devices without a model label.
// The zero value is an empty catalog.
type Catalog struct {
	kinds []kind
	seen  map[[len(keys)]string]bool
}

// New builds a catalog of the given devices, ignoring those that their hosts no longer report.
func New(devices []*model.Device) *Catalog {
	c := &Catalog{}
	for _, d := range devices {
		if !d.Absent {
			c.add(d.Label)
		}
	}
	return c
}

// add adds a device's kind unless it is already listed. label looks up the device's labels.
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

// termPattern matches each comma-separated condition (term) of a valid selector, such as
// "vram>=40G" or "model in (A10,T4)".
var termPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\s*[^\s,(]+\s+in\s*\([^)]*\)\s*|[^,]+`)
})

// Resolve expands the short GPU model names in a selector's "model=", "model!=" and "model in"
// conditions. A name that exactly matches a model is not expanded. Other conditions and invalid
// selectors are returned unchanged. Resolve fails if the selector syntax cannot express the set of
// devices that a condition refers to, for example because a model name in a list would contain
// parentheses.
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

// namesIn returns the GPU model names in one condition of a selector, or nil if the condition does
// not name models. negated is true for "model!=".
func namesIn(term string) (names []string, negated bool) {
	parsed, _ := selector.Parse(term) // if term is invalid, parsed.String() is "" and matches no case below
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

// find reports, for each kind of device, whether one of the GPU model names refers to it. short is
// true if any name matched as an abbreviation rather than exactly.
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

// matches reports, for each kind of device, whether it matches a selector such as "vram>=40G". It
// returns nil if the selector is invalid.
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

// values returns the sorted values of a label among the kinds of devices for which chosen is true.
func (c *Catalog) values(key string, chosen []bool) (values []string) {
	for i, k := range c.kinds {
		if chosen[i] {
			values = append(values, k[key])
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// termsFor builds selector conditions that match a set of device kinds and no others. The set
// contains c.kinds[i] if named[i] is true; negated inverts the set. termsFor returns "" if no
// conditions can express the set.
func (c *Catalog) termsFor(named []bool, negated bool) string {
	wanted := make([]bool, len(named))
	for i := range named {
		wanted[i] = named[i] != negated
	}
	if negated { // prefer "model!=", which also matches GPU models that are added to the cluster later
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
