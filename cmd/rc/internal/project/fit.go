package project

import (
	"slices"

	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/model"
	"rcd/model/selector"
)

// trait is a property of a job that excludes others: a key that has a value, or one of the constants.
type trait string

// The traits that only some values of a key have.
const (
	noGPU       trait = "no GPU"
	manyHosts   trait = "several hosts"
	gpuSelector trait = "labels of a GPU"
)

// stdin is the trait of a job that reads the stdin of rc.
const stdin trait = "stdin"

// service is the trait of the job of a service.
const service trait = "service"

// excludes lists the traits that a submit refuses together, each pair once.
var excludes = map[trait][]trait{
	"in":          {keySelect, keyGPUs, keyCount, keyVRAM, keyHosts, "retries", "requeue", "preemptible", "keep", "priority"},
	"device":      {keySelect, keyGPUs, keyCount, keyHosts},
	"tty":         {manyHosts, "requeue", "preemptible"},
	stdin:         {"requeue", "preemptible"},
	service:       {keyHosts, "retries", "requeue", "keep", keyResults, keyFetch, "merge"},
	"detach":      {keyFetch},
	"yield-after": {"preemptible"},
	"each":        {manyHosts, "keep"},
	"no-results":  {keyResults},
	keyGPUs:       {keyCount},
	noGPU:         {manyHosts, gpuSelector, keyVRAM},
	"keep":        {"preemptible", manyHosts},
}

// traitsOf returns the traits of the value of one key.
func traitsOf(o option, values *Options) []trait {
	switch {
	case o.show(values) == "":
		return nil
	case o.key == keyGPUs && values.GPUs == joboption.NoGPUs:
		return []trait{keyGPUs, noGPU}
	case o.key == keyHosts && values.Hosts > 1:
		return []trait{keyHosts, manyHosts}
	case o.key == keySelect && needsGPU(values.Select):
		return []trait{keySelect, gpuSelector}
	}
	return []trait{trait(o.key)}
}

func needsGPU(text string) bool {
	parsed, err := selector.Parse(text)
	return err == nil && slices.ContainsFunc(parsed.Keys(), func(key string) bool { return slices.Contains(model.GPULabels(), key) })
}

// claim is a trait that the job has.
type claim struct {
	trait trait
	by    string // the flag or the key, for messages
}

// claims are the traits of a job so far.
type claims []claim

func (c *claims) add(by string, traits ...trait) {
	for _, t := range traits {
		*c = append(*c, claim{t, by})
	}
}

// against returns the first flag or key that excludes one of the traits, or "".
func (c claims) against(traits []trait) string {
	for _, have := range c {
		for _, t := range traits {
			if slices.Contains(excludes[have.trait], t) || slices.Contains(excludes[t], have.trait) {
				return have.by
			}
		}
	}
	return ""
}

// checkFit returns an error if two keys of one section exclude each other, because neither beats the other.
func (f *file) checkFit(s *section) error {
	var have claims
	for _, o := range options {
		traits := traitsOf(o, &s.Options)
		if other := have.against(traits); other != "" {
			return f.doc.Errorf(s.lines[o.key], "%s: %s cannot be combined with %s; remove one, or move it to a profile", o.key, o.show(&s.Options), other)
		}
		have.add(o.key+": "+o.show(&s.Options), traits...)
	}
	return nil
}
