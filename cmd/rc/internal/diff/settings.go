package diff

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Change is an option, a variable or a property of the card that differs. The values are text for people, and
// nil where it is not set.
type Change struct {
	Name string  `json:"name"`
	Old  *string `json:"old"`
	New  *string `json:"new"`
}

// values are texts by their names.
type values map[string]string

// set leaves out an empty text.
func (v values) set(name, text string) {
	if text != "" {
		v[name] = text
	}
}

func (v values) get(name string) *string {
	if text, ok := v[name]; ok {
		return &text
	}
	return nil
}

// changes returns the differences, sorted by name.
func changes(before, after values) []Change {
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(names)
	all := []Change{}
	for _, name := range slices.Compact(names) {
		if c := (Change{name, before.get(name), after.get(name)}); c.Old == nil || c.New == nil || *c.Old != *c.New {
			for _, value := range []*string{c.Old, c.New} {
				if value != nil {
					*value = hideSecrets(*value)
				}
			}
			all = append(all, c)
		}
	}
	return all
}

// compareSettings sets all of the report but the code. devices are those of the cluster.
func (c *comparison) compareSettings(devices []wire.DeviceView) {
	c.report.Options = changes(c.old.options(), c.new.options())
	c.compareVariables()
	c.compareCards(devices)
}

// notOptions are the fields of a submit that are compared in another way, or that only identify it.
var notOptions = []string{"bundle", "device_id", "env", "files", "idempotency_key", "secrets", "submitter", "volume_subdir"}

// flagNames has the fields whose flags have other names.
var flagNames = map[string]string{"selector": "select", "memory": "mem", "mounts": "mount", "volumes": "volume", "hold": "in", "resume_saved": "saved"}

// optionVariables are the variables in which rc passes an option.
var optionVariables = map[string]string{model.GraceSignalEnv: "grace-signal", model.DetachTimeoutEnv: "detach-timeout"}

func jsonName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return name
}

// options returns the fields that a job shares with its submit, so that a new option needs no code here.
func (s *subject) options() values {
	isOption := map[string]bool{}
	for field := range reflect.TypeFor[wire.SubmitRequest]().Fields() {
		isOption[jsonName(field)] = !slices.Contains(notOptions, jsonName(field))
	}
	all := values{}
	for field, value := range reflect.ValueOf(*s.job).Fields() {
		if isOption[jsonName(field)] && !value.IsZero() {
			all.set(optionText(jsonName(field), value))
		}
	}
	for variable, name := range optionVariables {
		all.set(name, s.job.Env[variable])
	}
	all.set("from", human.WholeCommand(s.job.NamedSources()))
	if s.job.Bundle != nil || s.job.Files {
		all["sync"] = "yes"
	}
	if s.array == nil {
		for name, value := range s.job.Each {
			all["each "+name] = textfmt.ShellWord(value)
		}
	} else {
		s.addArrayOptions(all)
	}
	return all
}

// optionText returns the name of the flag for a field, and its value in the flag's unit.
func optionText(field string, value reflect.Value) (name, text string) {
	name, isTime := strings.CutSuffix(field, "_seconds")
	name, isSize := strings.CutSuffix(name, "_bytes")
	name = cmp.Or(flagNames[name], strings.ReplaceAll(name, "_", "-"))
	switch value = reflect.Indirect(value); {
	case isTime && value.CanInt():
		return name, model.FormatDuration(time.Duration(value.Int()) * time.Second)
	case isSize && value.CanInt():
		return name, model.FormatMemory(value.Int())
	}
	switch v := value.Interface().(type) {
	case bool:
		return name, human.YesNo(v)
	case string:
		return name, cmp.Or(v, "''")
	case []string:
		return name, human.WholeCommand(v)
	default:
		return name, fmt.Sprintf("%+v", v)
	}
}

func (s *subject) addArrayOptions(all values) {
	a := &s.array.Array
	all.set("command", human.WholeCommand(a.Command))
	for name, limit := range map[string]int{"at-once": a.AtOnce, "max-fails": a.MaxFails, "jobs": a.Size} {
		if limit != 0 {
			all[name] = fmt.Sprint(limit)
		}
	}
	for i, axis := range a.Axes {
		var list []string
		seen := map[string]bool{}
		for _, m := range s.array.Members {
			if i < len(m.Values) && !seen[m.Values[i]] {
				list, seen[m.Values[i]] = append(list, m.Values[i]), true
			}
		}
		all["each "+axis] = human.WholeCommand(list)
	}
}

// The texts in place of the values of variables.
const (
	secretText = "(secret)"
	hiddenText = "(not shown)"
)

func (s *subject) variables() values {
	all := values{}
	for name, value := range s.job.Env {
		if optionVariables[name] == "" && name != model.TTYSizeEnv {
			all[name] = value
		}
	}
	for _, name := range s.job.Secrets {
		all[name] = secretText
	}
	return all
}

// compareVariables also hides a value that seems to be a secret, or that is one in the other job.
func (c *comparison) compareVariables() {
	c.report.Variables = changes(c.old.variables(), c.new.variables())
	secrets := c.secrets()
	for _, v := range c.report.Variables {
		for _, value := range []*string{v.Old, v.New} {
			if value != nil && *value != secretText && slices.Contains(secrets, v.Name) {
				*value = hiddenText
			}
		}
	}
	inBoth := slices.DeleteFunc(slices.Clone(c.old.job.Secrets), func(name string) bool { return !slices.Contains(c.new.job.Secrets, name) })
	if len(inBoth) > 0 {
		c.report.note("the values of secrets cannot be compared: %s", strings.Join(inBoth, ", "))
	}
}

// addDevices adds IDs that are separated by commas.
func (s *subject) addDevices(ids string) {
	for id := range strings.SplitSeq(ids, ",") {
		if id != "" && !slices.Contains(s.devices, id) {
			s.devices = append(s.devices, id)
		}
	}
}

// cardLabels are the labels that can change what a program does.
var cardLabels = []string{"model", "vram", "compute_cap", "gfx", "mig", "driver", "cuda"}

func (c *comparison) compareCards(devices []wire.DeviceView) {
	known := map[string]wire.Device{}
	for _, d := range devices {
		known[d.Device.ID] = d.Device
	}
	r, hasLabels := c.report, true
	r.hasCard = true
	for _, s := range []*subject{c.old, c.new} {
		gone := slices.DeleteFunc(slices.Clone(s.devices), func(id string) bool { return s.job.NoGPU || known[id].ID != "" })
		if len(s.devices) == 0 {
			r.hasCard = false
			r.note("%s has not started, so it has no GPU to compare", s.ID)
		} else if len(gone) > 0 {
			hasLabels = false
			r.note("the GPU details of %s are no longer stored, because %s has left the cluster", s.ID, textfmt.DeviceRanges(gone))
		}
	}
	if !hasLabels { // those of the other job would look like differences
		known = nil
	}
	if r.hasCard {
		r.Card = changes(c.old.card(known), c.new.card(known))
	}
}

// card describes where a job has run. The labels are those that its devices have now.
func (s *subject) card(known map[string]wire.Device) values {
	all := values{"device": textfmt.DeviceRanges(slices.Sorted(slices.Values(s.devices)))}
	all.set("image digest", s.job.ImageDigest)
	for _, key := range cardLabels {
		found := map[string]bool{}
		for _, id := range s.devices {
			if value := labelOf(known[id], key); value != "" {
				found[value] = true
			}
		}
		all.set(key, strings.Join(slices.Sorted(maps.Keys(found)), ", "))
	}
	return all
}

// labelOf returns the value of a label, or "". A detected value overrides a declared one.
func labelOf(d wire.Device, key string) (value string) {
	for _, l := range d.Labels {
		if l.Key == key && (value == "" || l.Source == model.Detected.String()) {
			value = l.Value
		}
	}
	return value
}
