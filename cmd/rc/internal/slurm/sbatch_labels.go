package slurm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/gpumodel"
	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/model/selector"
	"rcd/wire"
)

// deviceLabels are the labels of a GPU or a slot, including host.
type deviceLabels map[string]string

func (d deviceLabels) isGPU() bool { return d[describe.GPULabel] != "" && d[model.SlotLabel] == "" }

// inventory is a list of devices.
type inventory []deviceLabels

// readInventory returns the GPUs and the slots of the cluster. It omits the parts of divided
// GPUs, which no batch job can get.
func readInventory(ctx context.Context, api *client.Client) (all inventory, err error) {
	for _, slots := range []bool{false, true} {
		views, _, err := api.SelectDevices(ctx, wire.DeviceQuery{Slots: slots}, client.Since{})
		if err != nil {
			return nil, err
		}
		for _, v := range views {
			d := deviceLabels{}
			for _, l := range v.Device.Labels {
				if _, known := d[l.Key]; !known || l.Source == "detected" {
					d[l.Key] = l.Value
				}
			}
			d["host"] = v.Device.Host
			if slots {
				d[model.SlotLabel] = "true"
			}
			if !v.NotDeclared && v.PartOf == "" {
				all = append(all, d)
			}
		}
	}
	return all, nil
}

func (all inventory) where(wanted func(deviceLabels) bool) inventory {
	return slices.DeleteFunc(slices.Clone(all), func(d deviceLabels) bool { return !wanted(d) })
}

// values returns the sorted values that a label has.
func (all inventory) values(key string) []string {
	seen := map[string]bool{}
	for _, d := range all {
		if value := d[key]; value != "" {
			seen[value] = true
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// gpusOfHosts counts the whole GPUs of each host. A job with several GPUs gets no slices.
func (all inventory) gpusOfHosts() map[string]int {
	count := map[string]int{}
	for _, d := range all {
		if d.isGPU() && d[model.MIGLabel] != "on" {
			count[d["host"]]++
		}
	}
	return count
}

// selectorMatch returns whether a device matches a selector, whether it is a slot or not. It is nil for an invalid one.
func selectorMatch(text string) func(deviceLabels) bool {
	parsed, err := selector.Parse(text)
	if err != nil {
		return nil
	}
	return func(d deviceLabels) bool {
		return parsed.Match(func(key string) (string, bool) {
			value, ok := d[key]
			return value, ok && key != model.SlotLabel
		})
	}
}

// termMatch is selectorMatch for one term. Like the controllers, it looks up a model that no device has
// exactly. key is a label by which the matching devices can be selected.
func (all inventory) termMatch(term string) (match func(deviceLabels) bool, key string) {
	left, name, _ := strings.Cut(term, "=")
	key, negated := strings.CutSuffix(left, "!")
	if key != "model" || slices.Contains(all.values(key), name) {
		return selectorMatch(term), "host"
	}
	return func(d deviceLabels) bool { return d[key] != "" && (gpumodel.Labels(d, name) == nil) == negated }, key
}

// oneOfTerm returns the term of a selector for a label with one of some values.
func oneOfTerm(key string, values []string) string {
	if len(values) == 1 {
		return key + "=" + values[0]
	}
	return key + " in (" + strings.Join(values, ",") + ")"
}

// shortList returns the first of some values, for a message.
func shortList(values []string) string {
	const most = 12
	switch {
	case len(values) == 0:
		return "none"
	case len(values) > most:
		return fmt.Sprintf("%s and %d more", strings.Join(values[:most], ", "), len(values)-most)
	}
	return strings.Join(values, ", ")
}

// deviceChoice builds the selector of a job.
type deviceChoice struct {
	s      *sbatchSettings
	all    inventory
	gpus   bool      // the job uses GPUs, not a slot
	pool   inventory // all of that kind
	left   inventory // those that match terms
	terms  []string
	listed []string // the hosts of --nodelist
}

// chooseDevices translates the options that select by labels. --exclusive alone takes the GPUs of a host, as in
// Slurm, unless the other options allow only hosts without any.
func chooseDevices(s *sbatchSettings, all inventory, z *sizeRequest) *deviceChoice {
	choose := func(s *sbatchSettings, gpus bool) *deviceChoice {
		c := &deviceChoice{s: s, all: all, gpus: gpus}
		c.pool = all.where(func(d deviceLabels) bool {
			if gpus {
				return d.isGPU()
			}
			return d[model.SlotLabel] != ""
		})
		c.left = c.pool
		c.partition()
		for _, long := range slices.Sorted(maps.Keys(z.kinds)) {
			c.gpuType(long, z.kinds[long])
		}
		c.constraint()
		c.hosts()
		return c
	}
	gpus := z.wantsGPUs()
	if !gpus && z.exclusive && !z.noGPU {
		trial := &sbatchSettings{subset: s.subset, list: s.list}
		gpus = len(choose(trial, true).left.gpusOfHosts()) > 0 && trial.problems == nil
	}
	return choose(s, gpus)
}

// add adds the terms for an option.
func (c *deviceChoice) add(long, terms string) {
	match := selectorMatch(terms)
	if match == nil {
		c.s.reject(long, fmt.Errorf("%.100q is not a valid selector; choose hosts with --nodelist, or fewer of them", terms))
		return
	}
	before := len(c.left)
	if c.left = c.left.where(match); before > 0 && len(c.left) == 0 {
		what, others := "CPU slot", ""
		if c.gpus {
			what = "GPU"
		}
		if c.terms != nil {
			others = " together with " + strings.Join(c.terms, ",")
		}
		c.s.reject(long, fmt.Errorf("no %s matches %s%s; see the labels with rc devices -o wide", what, terms, others))
	}
	if !slices.Contains(c.terms, terms) {
		c.terms = append(c.terms, terms)
	}
}

// require adds the simplest terms that select the devices for which matches returns labels. It reports whether there
// is such a device. A slot also matches by the GPUs of its host. literal is tried as a selector first.
func (c *deviceChoice) require(long, literal string, matches func(deviceLabels) (keys []string)) bool {
	used, hosts := map[string]bool{}, map[string]bool{}
	for _, d := range c.all {
		for _, key := range matches(d) {
			used[key], hosts[d["host"]] = true, true
		}
	}
	wanted := func(d deviceLabels) bool {
		slotOnMatchingHost := !c.gpus && hosts[d["host"]]
		return matches(d) != nil || slotOnMatchingHost
	}
	chosen := c.pool.where(wanted)
	switch {
	case len(hosts) == 0:
		return false
	case len(chosen) == 0:
		c.add(long, oneOfTerm("host", slices.Sorted(maps.Keys(hosts)))) // which reports that none is left, or the controllers do
		return true
	}
	var each []string
	for _, key := range slices.Sorted(maps.Keys(used)) {
		each = append(each, oneOfTerm(key, chosen.values(key)))
	}
	byHost := oneOfTerm("host", chosen.values("host"))
	for _, terms := range slices.Concat([]string{literal}, each, []string{strings.Join(each, ","), byHost, byHost + "," + strings.Join(each, ",")}) {
		if match := selectorMatch(terms); match != nil && !slices.ContainsFunc(c.pool, func(d deviceLabels) bool { return match(d) != wanted(d) }) {
			c.add(long, terms)
			return true
		}
	}
	c.s.reject(long, errors.New("no selector matches exactly these devices; use alternative values of one label, such as two models"))
	return true
}

func (c *deviceChoice) partition() {
	const key = "partition"
	text, known := c.s.text(key), c.all.values(key)
	if text == "" {
		return
	}
	names := strings.Split(text, ",")
	if len(known) == 0 {
		c.s.ignore("--partition")
	} else if !c.require(key, "", func(d deviceLabels) []string {
		if d[key] != "" && slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, d[key]) }) {
			return []string{key}
		}
		return nil
	}) {
		c.s.reject(key, fmt.Errorf("no device is in this partition; use one of: %s", shortList(known)))
	}
}

// simulated reports whether the cluster is one for trying rc, whose GPUs have no model.
func (c *deviceChoice) simulated() bool {
	gpus := c.all.where(deviceLabels.isGPU)
	return len(gpus) > 0 && !slices.ContainsFunc(gpus, func(d deviceLabels) bool { return d["simulated"] != "true" || d["model"] != "" })
}

// models lists the GPUs that exist, for a message.
func (c *deviceChoice) models() string {
	gpus := c.all.where(deviceLabels.isGPU)
	return shortList(slices.Concat(gpus.values("model"), gpus.values("profile")))
}

func (c *deviceChoice) gpuType(long, kind string) {
	switch {
	case c.require(long, "", func(d deviceLabels) []string { return featureLabels(d, kind, "gpu", "gpu_type", "type") }):
	case c.simulated():
		c.s.ignore("the GPU type %s (the GPUs are simulated)", kind)
	default:
		c.s.reject(long, fmt.Errorf("no GPU has the type %.40q; omit it, or use part of one of these model names: %s", kind, c.models()))
	}
}

// constraint translates features with & or commas between them, each of which can have alternatives.
func (c *deviceChoice) constraint() {
	const long = "constraint"
	text := c.s.text(long)
	for group := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '&' || r == ',' }) {
		group = strings.TrimSpace(group)
		inner := strings.Trim(group, "[]()")
		enclosed := len(group)-len(inner) >= 2 || group == text
		bareAlternatives := strings.Contains(inner, "|") && !enclosed
		if strings.ContainsAny(inner, "*[]()") || bareAlternatives {
			c.s.reject(long, errors.New("counts and nested features are not supported; write a&b, a|b or (a|b)&c"))
			return
		}
		features := strings.Split(inner, "|")
		terms := make([]func(deviceLabels) bool, len(features))
		termKeys := make([]string, len(features))
		for i, feature := range features {
			if strings.ContainsAny(feature, "=!") {
				terms[i], termKeys[i] = c.all.termMatch(feature)
			}
		}
		switch {
		case c.require(long, inner, func(d deviceLabels) (keys []string) {
			for i, feature := range features {
				if terms[i] == nil {
					keys = append(keys, featureLabels(d, strings.TrimSpace(feature), slices.Collect(maps.Keys(d))...)...)
				} else if terms[i](d) && (!c.gpus || d.isGPU()) {
					keys = append(keys, termKeys[i])
				}
			}
			return keys
		}):
		case c.simulated() && !strings.ContainsAny(inner, "=!"):
			c.s.ignore("the feature %s (the GPUs are simulated)", inner)
		default:
			c.s.reject(long, fmt.Errorf("no device has the feature %.60q; use a label that rc devices -o wide shows, or part of one of these model names: %s", inner, c.models()))
		}
	}
}

// featureLabels returns the labels by which a device has a feature, or nil. The feature can describe its model, or be
// the name or the value of one of the labels in keys.
func featureLabels(d deviceLabels, feature string, keys ...string) (found []string) {
	if found = gpumodel.Labels(d, feature); found != nil {
		return found
	}
	for _, key := range keys {
		on, err := typed.Bool(d[key])
		enabled := on || err != nil || d[key] == "0" // 0 can be an NVLink group
		named := d[key] != "" && strings.EqualFold(key, feature) && enabled
		matchesValue := strings.ContainsFunc(feature, unicode.IsLetter) && strings.EqualFold(d[key], feature)
		if named || matchesValue {
			found = append(found, key)
		}
	}
	return found
}

// hosts translates --nodelist and --exclude.
func (c *deviceChoice) hosts() {
	const mostExcluded = 16 // each is a term, and a selector has at most 64
	known := c.all.values("host")
	unknown := func(host string) bool { return !slices.Contains(known, host) }
	c.listed = parsedSetting(c.s, "nodelist", readHostList)
	if i := slices.IndexFunc(c.listed, unknown); i >= 0 {
		c.s.reject("nodelist", fmt.Errorf("there is no host %.60q; choose from: %s", c.listed[i], shortList(known)))
	} else if c.listed != nil {
		c.add("nodelist", oneOfTerm("host", c.listed))
	}
	given := parsedSetting(c.s, "exclude", readHostList)
	excluded := slices.DeleteFunc(slices.Clone(given), unknown)
	if len(excluded) < len(given) {
		c.s.ignore("%s in --exclude that the cluster does not have", textfmt.Count(len(given)-len(excluded), "host"))
	}
	switch others := slices.DeleteFunc(slices.Clone(known), func(host string) bool { return slices.Contains(excluded, host) }); {
	case len(excluded) > mostExcluded && len(others) > 0:
		c.add("exclude", oneOfTerm("host", others))
	case len(excluded) > 0:
		c.add("exclude", "host!="+strings.Join(excluded, ",host!="))
	}
}

// maxHostFile limits a file that lists hosts, in bytes. It fits 50,000 names of 20 characters.
const maxHostFile = 1 << 20

// readHostList returns the sorted hosts of a list, each once. As in Slurm, a text with a slash names a file with the list.
func readHostList(text string) ([]string, error) {
	if strings.Contains(text, "/") {
		data, err := textfile.ReadFile(text, maxHostFile)
		if err != nil {
			return nil, fmt.Errorf("%w; specify hostnames, or a file that lists them", err)
		}
		list, err := textfile.Text(data)
		if err != nil {
			return nil, err
		}
		text = strings.Join(strings.FieldsFunc(list, textfile.Blank), ",")
	}
	if text == "" {
		return nil, nil
	}
	hosts, err := expandHosts(text)
	slices.Sort(hosts)
	return slices.Compact(hosts), err
}

// wholeHosts returns the number of GPUs for --exclusive, and keeps the job from hosts that have more. All hosts of a job
// have the same number, so it takes the lowest one that enough hosts have.
func (c *deviceChoice) wholeHosts(shape jobShape) (gpus int, err error) {
	total, matching := c.all.gpusOfHosts(), c.left.gpusOfHosts()
	if enough := len(hostsWith(matching, func(n int) bool { return n >= shape.gpus })); enough < shape.hosts {
		return 0, fmt.Errorf("the job needs %s with at least %s, and the cluster has %d; request less, see rc hosts",
			textfmt.Count(shape.hosts, "host"), textfmt.Count(max(shape.gpus, 1), "matching GPU"), enough)
	}
	whole := maps.Clone(matching)
	maps.DeleteFunc(whole, func(host string, n int) bool { return n < total[host] })
	for _, n := range slices.Compact(slices.Sorted(maps.Values(whole))) {
		hosts := hostsWith(whole, func(has int) bool { return has == n })
		if n < shape.gpus || len(hosts) < shape.hosts {
			continue
		}
		if len(hosts) < len(hostsWith(matching, func(has int) bool { return has >= n })) {
			c.add("exclusive", oneOfTerm("host", hosts))
		}
		return n, nil
	}
	return 0, fmt.Errorf("--exclusive needs %s whose GPUs all match, with equal GPU counts of at least %d; remove it, or see rc hosts", textfmt.Count(shape.hosts, "host"), max(shape.gpus, 1))
}
